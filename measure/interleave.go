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

// Job is a group of processes with a fixed amount of work.
type Job struct {
	Processes []*Server
	Wait      func(context.Context) error // returns when the work is done or the context is cancelled
}

// slice is how long a job runs before the next one does. It is much longer than one task, and much shorter
// than the fluctuations of a shared host, whose speed can change by 10% from one second to the next.
const slice = 25 * time.Millisecond

// Interleave runs jobs in round-robin time slices and returns the running time that each needed to finish. The
// other jobs are paused during a slice, so background work such as garbage collection is charged to the job that
// caused it. Clocks keep running while a job is paused, so timers fire more often for the same work.
//
// Processes may be paused on entry. All are running on return.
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
		// Shuffle, so that periodic background load does not always hit the same job.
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

// turn resumes the job for one time slice, or until it finishes, and then pauses it. It returns how long the job ran.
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

// Pause suspends the process until Resume.
func (s *Server) Pause() error { return s.signal("pause", syscall.SIGSTOP) }

// Resume continues a paused process. It has no effect on a running one.
func (s *Server) Resume() error { return s.signal("resume", syscall.SIGCONT) }

func (s *Server) signal(verb string, signal syscall.Signal) error {
	if err := s.process.Signal(signal); err != nil {
		return fmt.Errorf("%s %s: %w: %s", verb, s.program, err, s.stderr.String())
	}
	return nil
}
