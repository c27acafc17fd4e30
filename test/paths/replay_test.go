package paths

import "time"

// replaySettle is how long after a failure an operator must wait to assert that nothing was applied.
const replaySettle = 21 * time.Minute

// replayScenarios test the advice on whether a failed task is safe to replay, by following it and by ignoring it.
var replayScenarios = []scenario{
	{
		name: "none after the key window", handler: steps(charge), want: done("charge"),
		play: func(s *system) {
			replies("charge", status(400), ok)(s)
			s.await("a")
			s.downtime(2 * keyWindow)
			s.expect("a", rejectedOnce)
			s.must(s.replay("a", replay{}))
		},
	},
	{
		name: "partial after the key window", handler: steps(charge, ship, mail), want: done("charge ship mail"),
		play: func(s *system) {
			replies("ship", status(400), ok)(s)
			s.await("a")
			s.downtime(2 * keyWindow)
			s.expect("a", outcome{failed, "DownstreamRejected", partial, safe, "charge"})
			s.must(s.replay("a", replay{}))
		},
	},
	{
		name: "none after notAfter", handler: steps(charge),
		play: func(s *system) {
			replies("charge", status(400), ok)(s)
			s.await("a")
			s.downtime(notAfter + time.Minute)
			s.rejected("a replay", s.replay("a", replay{}))
		},
		want: outcome{failed, "DownstreamRejected", none, tooOld, ""},
	},
	{
		name: "stored rejection", handler: steps(charge), want: done("charge"),
		play: func(s *system) {
			replies("charge", status(402, "Idempotent-Replayed", "true"), ok)(s)
			s.expect("a", outcome{failed, "DownstreamRejected", none, needsNewKey, ""})
			s.must(s.replay("a", replay{newKey: true}))
			s.await("a")
			calls := s.wantCalls("charge", 2)
			s.require(calls[0].key != calls[1].key, "the replay used the old key")
		},
	},
	{
		name: "unknown within the key window", handler: handler{steps: []step{charge}, attempts: 1}, want: done("charge"),
		play: func(s *system) {
			replies("charge", applyThen(500), ok)(s)
			s.expect("a", outcome{failed, "AttemptsExhausted", unknown, safe, "charge"})
			s.rejected("a new key", s.replay("a", replay{newKey: true}))
			s.must(s.replay("a", replay{}))
			s.await("a")
			s.wantOneKey("charge", 2)
		},
	},
	{
		name: "unknown with a stored rejection", handler: steps(charge),
		play: func(s *system) {
			replies("charge", applyThen(500), status(402, "Idempotent-Replayed", "true"))(s)
			s.await("a")
			s.rejected("a new key", s.replay("a", replay{newKey: true}))
		},
		want: outcome{failed, "DownstreamRejected", unknown, needsCheck, "charge"},
	},
	{
		name: "stored server error", handler: steps(charge, mail), want: done("charge mail"),
		play: func(s *system) {
			replies("charge", status(500), status(500, "Idempotent-Replayed", "true"), ok)(s)
			s.expect("a", outcome{failed, "DownstreamRejected", unknown, needsCheck, ""})
			s.rejected("an early assertion", s.replay("a", replay{asserted: true, newKey: true}))
			s.downtime(replaySettle + time.Minute)
			s.rejected("a replay", s.replay("a", replay{}))
			s.rejected("a new key without an assertion", s.replay("a", replay{newKey: true}))
			s.must(s.replay("a", replay{asserted: true, newKey: true}))
			s.await("a")
			calls := s.wantCalls("charge", 3)
			s.require(calls[1].key != calls[2].key, "the replay used the old key")
		},
	},
	{
		name: "unknown after the key window", handler: handler{steps: []step{charge}, attempts: 1},
		play: func(s *system) {
			replies("charge", applyThen(500), ok)(s)
			s.await("a")
			s.downtime(keyWindow)
			s.rejected("a replay", s.replay("a", replay{}))
		},
		want: outcome{failed, "AttemptsExhausted", unknown, needsCheck, "charge"},
	},
	{
		name: "safe replay is delivered after the key window", handler: handler{steps: []step{charge}, attempts: 1},
		play: func(s *system) {
			replies("charge", applyThen(500), ok)(s)
			s.await("a")
			s.stopWorker()
			s.must(s.replay("a", replay{}))
			s.downtime(keyWindow)
		},
		want: outcome{failed, "KeyWindowPassed", unknown, needsCheck, "charge"},
	},
	{
		name: "repeated assertion", handler: steps(ship),
		play: func(s *system) {
			replies("ship", loseRequest, loseResponse, ok)(s)
			s.await("a")
			s.downtime(replaySettle + time.Minute)
			repeat := s.interruptReplay(replay{asserted: true})
			s.rejected("an assertion about the earlier run", repeat())
		},
		want: outcome{failed, "OutcomeUnknown", unknown, needsCheck, "ship"},
	},
	{
		name: "repeated request for a new key", handler: steps(charge), want: done("charge"),
		play: func(s *system) {
			stored := status(402, "Idempotent-Replayed", "true")
			replies("charge", stored, stored, ok)(s)
			s.await("a")
			repeat := s.interruptReplay(replay{newKey: true})
			s.rejected("a new key for the earlier run", repeat())
			// On an existing queue, a replay with a new key requires the dead letter of the latest run, run 2. Only
			// that of run 1 is left. Replaying it without a new key makes no call, and produces a dead letter of run 2.
			if s.path.queue {
				s.must(s.replay("a", replay{}))
				time.Sleep(time.Minute)
			}
			s.wantCalls("charge", 2)
			s.must(s.replay("a", replay{newKey: true}))
		},
	},
	{name: "asserted", handler: steps(ship), play: assertedAfter(replaySettle), want: done("ship")},
	{
		name: "asserted after a long call", handler: steps(step{name: "ship", timeout: 10 * time.Minute}),
		play: assertedAfter(replaySettle + 10*time.Minute), want: done("ship"),
	},
	{
		name: "key window restarts while nothing was applied", handler: steps(charge), want: done("charge"),
		play: func(s *system) {
			replies("charge", status(429), applyThen(500), ok)(s)
			s.awaitCalls("charge", 1)
			s.downtime(keyWindow * 3 / 4)
			s.awaitCalls("charge", 2)
			s.downtime(keyWindow / 2)
		},
	},
}

// assertedAfter checks that a non-idempotent call is repeated only if an operator asserts that nothing was
// applied, and only once the first call can no longer arrive.
func assertedAfter(wait time.Duration) func(*system) {
	return func(s *system) {
		replies("ship", loseRequest, ok)(s)
		s.expect("a", outcome{failed, "OutcomeUnknown", unknown, needsCheck, ""})
		s.downtime(wait - time.Minute)
		s.rejected("an early assertion", s.replay("a", replay{asserted: true}))
		time.Sleep(time.Minute + 2*time.Second)
		s.rejected("a replay without an assertion", s.replay("a", replay{}))
		s.must(s.replay("a", replay{asserted: true}))
	}
}

// interruptReplay replays task "a" as if the operator never saw the command's result. It waits until the new run
// has failed and no call can still reach the downstream. The returned function repeats the replay command.
func (s *system) interruptReplay(o replay) (repeat func() error) {
	if s.path.queue {
		s.must(s.operator.(queueOperator).interruptedReplay("a", o))
		time.Sleep(time.Minute)
		// The interrupted replay has left the original dead letter, and the new run has failed and added another.
		// Discard the new one, so that the repeated command finds the original.
		s.must(s.operator.(queueOperator).discard("a"))
		repeat = func() error { return s.replay("a", o) }
	} else {
		repeat = s.orchestrator().replayIfUnchanged("a", o)
		s.must(repeat())
		s.await("a")
	}
	s.downtime(replaySettle + time.Minute)
	return repeat
}
