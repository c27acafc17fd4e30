package dashboard

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/ui/api"
)

const (
	maxActions = 32  // limits the bulk actions that are running, or retained in case their form is resubmitted
	maxListed  = 200 // the most results that a page lists per outcome, such as failed or skipped
)

// result is the outcome of an action for one dead letter or execution.
type result struct {
	letterRow
	Outcome    deadletter.Outcome
	Detail     string
	NeedsCheck bool // the task may have had an effect, so an operator must check the downstream
}

// tally holds the results so far of a bulk action or its preview.
type tally struct {
	deadletter.Progress
	Listed     map[deadletter.Outcome][]result
	Unknown    deadletter.Progress // counts the tasks that may have had an effect
	Unverified deadletter.Progress // the tasks in which a compensation used a step result that an operator supplied
	Inherited  deadletter.Progress // the dead letters that another consumer may have applied
	planned    []string            // in a preview, the IDs of the items that would be changed, except HalfDone
	HalfDone   []string            // in the preview of a discard, the IDs that need a separate confirmation
	err        error               // what stopped the action
}

// action is a preview or bulk change that runs in the background.
type action struct {
	form     [sha256.Size]byte // the digest of the form that started it
	preview  bool
	discards bool
	finished chan struct{}

	// An action on one task sets these before it finishes, for the page that follows it.
	key          string // of the task, if the form's address lacks it
	confirmation string // selects the success message
	done         string // replaces that message
	warnings     []string

	mu    sync.Mutex
	tally tally
}

// add counts a result. total is the expected number of results, or 0 if it is unknown.
func (a *action) add(r result, total int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := &a.tally
	t.Add(r.Outcome)
	t.Total = max(total, t.Handled())
	if r.NeedsCheck {
		t.Unknown.Add(r.Outcome)
	}
	if r.Inherited {
		t.Inherited.Add(r.Outcome)
	}
	if r.Compensation.NeedsCheck() {
		t.Unverified.Add(r.Outcome)
	}
	switch {
	case r.Outcome != deadletter.Done || !a.preview:
	case a.discards && deadletter.NeedsConfirmation(r.Effect):
		if t.HalfDone = append(t.HalfDone, r.ID); len(t.HalfDone) <= maxListed { // list them first, so that the others cannot hide them
			t.Listed[r.Outcome] = slices.Insert(t.Listed[r.Outcome], len(t.HalfDone)-1, r)
		}
		return
	default:
		t.planned = append(t.planned, r.ID)
	}
	if len(t.Listed[r.Outcome]) < maxListed {
		t.Listed[r.Outcome] = append(t.Listed[r.Outcome], r)
	}
}

func (a *action) progress() deadletter.Progress {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.tally.Progress
}

func (a *action) hasFinished() bool { return isClosed(a.finished) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// actions runs the bulk changes. A change continues after its HTTP request has ended. If a double click or a
// reload submits a form again, the user sees the action that the first submission started.
type actions struct {
	mu      sync.Mutex
	recent  []*action
	stopped context.Context //nolint:containedctx // the lifetime of the server
	stop    context.CancelFunc
	running sync.WaitGroup
}

func newActions() *actions {
	all := &actions{}
	all.stopped, all.stop = context.WithCancel(context.Background())
	return all
}

// start runs the action that r's form requests. If the same form has already started an action, start returns
// that one instead. A preview is cancelled when its HTTP request ends.
func (all *actions) start(r *http.Request, preview bool, run func(*http.Request, *action) error) (*action, error) {
	a := &action{preview: preview, finished: make(chan struct{}), tally: tally{Listed: map[deadletter.Outcome][]result{}}}
	a.form = sha256.Sum256(fmt.Appendf(nil, "%q %q %s", api.PrincipalOf(r.Context()).Name, r.URL, r.PostForm.Encode()))
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.stopped.Err() != nil {
		return nil, unavailable("the process is shutting down, and nothing was changed")
	}
	ctx := r.Context()
	if !preview {
		if i := slices.IndexFunc(all.recent, func(b *action) bool { return b.form == a.form }); i >= 0 && r.PostForm.Has("nonce") {
			return all.recent[i], nil
		}
		if len(all.recent) == maxActions {
			oldest := slices.IndexFunc(all.recent, (*action).hasFinished)
			if oldest < 0 {
				return nil, unavailable(fmt.Sprintf("%d actions are running: try again when one has finished", maxActions))
			}
			all.recent = slices.Delete(all.recent, oldest, oldest+1)
		}
		all.recent, ctx = append(all.recent, a), context.WithoutCancel(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	detach := context.AfterFunc(all.stopped, cancel)
	r = r.WithContext(ctx)
	all.running.Go(func() {
		defer close(a.finished)
		defer cancel()
		defer detach()
		if a.tally.err = run(r, a); a.tally.err != nil && all.stopped.Err() != nil {
			a.tally.err = unavailable("the process is shutting down")
		}
	})
	return a, nil
}

// id identifies the action in a URL.
func (a *action) id() string { return hex.EncodeToString(a.form[:]) }

// finished returns the recent action with the given id, or nil unless it has finished.
func (all *actions) finished(id string) *action {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, a := range slices.Backward(all.recent) {
		if a.id() == id && a.hasFinished() {
			return a
		}
	}
	return nil
}

// await runs the action on one task that r's form requests, and waits for it.
func (all *actions) await(w http.ResponseWriter, r *http.Request, run func(*http.Request, *action) error) (*action, error) {
	a, err := all.start(r, false, run)
	if err != nil {
		return nil, err
	}
	// Lift the response's deadline, because removing a dead letter from a long queue takes a while.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
	<-a.finished
	return a, a.tally.err
}

// shutDown cancels the operator actions that are running, and waits for them. Cancelling loses no dead letter, because
// a dead letter is removed only after its action has been applied.
func (all *actions) shutDown() {
	all.mu.Lock()
	all.stop()
	all.mu.Unlock()
	all.running.Wait()
}

func unavailable(detail string) *problem {
	return &problem{Status: http.StatusServiceUnavailable, Title: "Unavailable", Detail: detail}
}
