package measure

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
)

// greeter starts a test server, and checks at the end of the test that it stops cleanly.
func greeter(t *testing.T) *Server {
	t.Helper()
	s, err := LaunchSelf(context.WithoutCancel(t.Context()), greet)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// stopped reports whether /proc shows the process as stopped by a signal.
func stopped(t *testing.T, s *Server) bool {
	t.Helper()
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(s.process.Pid) + "/stat")
	if err != nil {
		t.Error(err)
	}
	return strings.Contains(string(stat), ") T ")
}

// Each job polls its own server until it sees the other job's server paused. Without pauses, the test would time out.
func TestInterleave_PausesOtherJobs(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	job := func(own, other *Server) Job {
		return Job{Processes: []*Server{own}, Wait: func(ctx context.Context) error {
			for {
				if _, err := own.Ask(ctx, http.MethodGet, "/greeting", ""); err != nil || stopped(t, other) {
					return err
				}
			}
		}}
	}
	a, b := greeter(t), greeter(t)
	took, err := Interleave(ctx, []Job{job(a, b), job(b, a)})
	if err != nil || len(took) != 2 || took[0] <= 0 || took[1] <= 0 {
		t.Errorf("they took %v, %v", took, err)
	}
	if stopped(t, a) || stopped(t, b) {
		t.Error("a process is left paused")
	}
}

func TestInterleave_ResumesAllAfterFailure(t *testing.T) {
	a, b, broken := greeter(t), greeter(t), errors.New("broken")
	_, err := Interleave(t.Context(), []Job{
		{Processes: []*Server{a}, Wait: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }},
		{Processes: []*Server{b}, Wait: func(context.Context) error { return broken }},
	})
	if !errors.Is(err, broken) || stopped(t, a) || stopped(t, b) {
		t.Errorf("%v; paused: %v, %v", err, stopped(t, a), stopped(t, b))
	}
}

func TestStop_StopsPausedProcessCleanly(t *testing.T) {
	s, err := LaunchSelf(t.Context(), greet)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Pause(), s.Stop()); err != nil {
		t.Error(err)
	}
}
