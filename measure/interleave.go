package measure

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Job is processes that have a fixed amount of work before them.
type Job struct {
	Processes []*Server
	Wait      func(context.Context) error // returns when the work is done, or the context ends
}

// slice is how long one job has the machine: long beside a task, and short beside the moods of a shared host, whose
// speed changes by a tenth from one second to the next.
const slice = 25 * time.Millisecond

// Interleave gives the machine to one job after the other, a slice at a time, and says how long each has had it when
// its work is done. All others stand still meanwhile, so that what a job does in the background, collecting garbage or
// sending a batch, is done in its own time. Their clocks do not: a timer fires more often for the same work.
//
// Processes may be paused when it is called; all of them run when it returns.
func Interleave(ctx context.Context, jobs []Job) (took []time.Duration, err error) {
	ctx, cancel := context.WithCancel(ctx)
	var waiting sync.WaitGroup
	defer func() {
		cancel()
		for _, j := range jobs {
			err = errors.Join(err, j.each((*Server).Resume))
		}
		waiting.Wait()
	}()
	ended, left := make([]chan error, len(jobs)), make([]int, len(jobs))
	for i, j := range jobs {
		if err := j.each((*Server).Pause); err != nil {
			return nil, err
		}
		ended[i], left[i] = make(chan error, 1), i
		waiting.Go(func() { ended[i] <- j.Wait(ctx) })
	}
	took = make([]time.Duration, len(jobs))
	for len(left) > 0 {
		// By chance, so that nothing periodic meets the same job every time.
		rand.Shuffle(len(left), func(a, b int) { left[a], left[b] = left[b], left[a] })
		for _, i := range slices.Clone(left) {
			had, done, err := jobs[i].turn(ended[i])
			if err != nil {
				return nil, err
			}
			if took[i] += had; done {
				left = slices.DeleteFunc(left, func(other int) bool { return other == i })
			}
		}
	}
	return took, nil
}

// turn lets a job run for a slice, or until it has ended.
func (j Job) turn(ended <-chan error) (had time.Duration, done bool, err error) {
	began := time.Now()
	if err := j.each((*Server).Resume); err != nil {
		return 0, false, err
	}
	over := time.NewTimer(slice)
	defer over.Stop()
	select {
	case err = <-ended:
		done = true
	case <-over.C:
	}
	err = errors.Join(err, j.each((*Server).Pause))
	return time.Since(began), done, err
}

func (j Job) each(do func(*Server) error) (err error) {
	for _, p := range j.Processes {
		err = errors.Join(err, do(p))
	}
	return err
}

// Pause has the process stand still until Resume.
func (s *Server) Pause() error { return s.signal("pause", syscall.SIGSTOP) }

// Resume has a paused process go on, and does nothing to another.
func (s *Server) Resume() error { return s.signal("resume", syscall.SIGCONT) }

func (s *Server) signal(verb string, signal syscall.Signal) error {
	if err := s.process.Signal(signal); err != nil {
		return fmt.Errorf("%s %s: %w: %s", verb, s.program, err, s.stderr.String())
	}
	return nil
}
