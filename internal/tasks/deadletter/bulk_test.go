package deadletter

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"oneeffect/internal/core/delivery"
)

var errWrite = errors.New("write failed")

// recordingBulk returns a Bulk and a log of its calls. The Bulk skips item 2, fails on item 3 and cannot remove item 4.
func recordingBulk(stop bool) (*Bulk[int64], *[]string) {
	var mu sync.Mutex
	var events []string
	log := func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		events = append(events, fmt.Sprintf(format, args...))
	}
	return &Bulk[int64]{
		Plan: func(item int64) (func() error, error) {
			return func() error {
				log("apply")
				return map[int64]error{3: errWrite}[item]
			}, map[int64]error{2: errors.New("must stay")}[item]
		},
		Fatal: func(r Result[int64]) error {
			if stop && r.Outcome == Failed {
				return r.Err
			}
			return nil
		},
		Report: func(r Result[int64], _ Progress) error {
			log("%d %s%s", r.Item, r.Outcome, map[bool]string{true: " and remains"}[r.Remains])
			return nil
		},
		Ref: func(item int64) delivery.Ref { return delivery.Ref{Sequence: item} },
		Remove: func(done []delivery.Ref) (left []delivery.Ref, err error) {
			for _, ref := range done {
				if log("remove %d", ref.Sequence); ref.Sequence == 4 {
					left, err = append(left, ref), errors.New("locked")
				}
			}
			return left, err
		},
		RemovalDue: func(int) bool { return false },
	}, &events
}

func TestBulk_RemovesOnlyWhatWasApplied(t *testing.T) {
	for name, test := range map[string]struct {
		dryRun, stop, discard, parallel, due bool
		want                                 string
	}{
		"continues after a failure": {want: "apply, 1 done, 2 skipped, apply, 3 failed, apply, 4 done, remove 1, remove 4"},
		"stops at a failure":        {stop: true, want: "apply, 1 done, 2 skipped, apply, remove 1"},
		"dry run":                   {dryRun: true, stop: true, want: "1 done, 2 skipped, 3 done, 4 done"},
		"removes when it is due":    {due: true, want: "apply, 1 done, remove 1, 2 skipped, apply, 3 failed, apply, 4 done, remove 4"},
		"discard":                   {discard: true, want: "apply, apply, apply, remove 1, remove 4, 1 done, 2 skipped, 3 failed, 4 failed and remains"},
		"parallel":                  {parallel: true, want: "apply, apply, apply, remove 1, remove 4, 1 done, 2 skipped, 3 failed, 4 done and remains"},
	} {
		t.Run(name, func(t *testing.T) {
			b, events := recordingBulk(test.stop)
			b.DryRun, b.Discard, b.RemovalDue = test.dryRun, test.discard, func(int) bool { return test.due }
			var at int64
			var err error
			if items := []int64{1, 2, 3, 4}; test.parallel {
				err = b.RunParallel(items)
			} else {
				at, err = b.Run(t.Context(), Each(items))
			}
			if got := strings.Join(*events, ", "); got != test.want {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
			if want := test.stop && !test.dryRun; errors.Is(err, errWrite) != want || want && at != 3 {
				t.Errorf("Run returned %d, %v; want a stop at 3: %v", at, err, want)
			}
		})
	}
}

func TestBulk_InterruptStopsBeforeTheNextItem(t *testing.T) {
	b, events := recordingBulk(false)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	b.Fatal = func(Result[int64]) error { interrupt(); return nil }
	at, err := b.Run(ctx, Each([]int64{1, 5}))
	if got := strings.Join(*events, ", "); got != "apply, 1 done, remove 1" || at != 5 || !errors.Is(err, context.Canceled) {
		t.Errorf("%s; stopped at %d with %v", got, at, err)
	}
}
