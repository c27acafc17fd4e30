package disk

// commit is the goroutine that writes pending records to the log, in groups that share one fsync.
func (s *Store) commit() {
	defer close(s.over)
	for closing := false; !closing; {
		select {
		case <-s.wake:
		case <-s.quit:
			closing = true
		}
		g := s.take()
		if g == nil {
			continue
		}
		if len(g.records) > 0 {
			if err := s.log.write(g.records); err != nil {
				s.Fail(err)
				return
			}
		}
		s.done(g)
	}
}

// take waits until no caller is between Begin and End. It then removes and returns the group of records that are
// waiting to be written, or nil if the group is empty.
func (s *Store) take() *group {
	s.gate.Lock()
	defer s.gate.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.pending
	if len(g.records) == 0 && len(g.answers) == 0 {
		return nil
	}
	s.pending = group{records: s.spare}
	s.spare = nil
	s.writing = &g
	s.inFlight++
	s.room.Broadcast()
	return &g
}

// done passes the callbacks of a persisted group of records to the callback goroutine, in order.
func (s *Store) done(g *group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writing = nil
	if cap(g.records) <= maxSpare {
		s.spare = g.records[:0]
	}
	s.answers = append(s.answers, g.answers...)
	s.written++
	signal(s.tell)
}

// answer runs the callbacks that wait for a write to finish. It has its own goroutine, so that the callbacks do
// not delay the next write.
func (s *Store) answer() {
	for {
		select {
		case <-s.tell:
			s.answerAll()
		case <-s.over:
			s.answerAll()
			return
		}
	}
}

func (s *Store) answerAll() {
	s.mu.Lock()
	answers, groups := s.answers, s.written
	s.answers, s.written = nil, 0
	s.mu.Unlock()
	for _, answer := range answers {
		answer()
	}
	s.mu.Lock()
	s.inFlight -= groups
	s.mu.Unlock()
}
