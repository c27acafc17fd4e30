package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// What the operator of the feature "accounts" does.
const (
	replaysChange  = "an exclusive task is replayed"
	resolvesChange = "an exclusive task is resolved"
	repairsChange  = "an exclusive task is repaired to another key"
	restartsChange = "an exclusive task with a stale read starts again"
	cancelsChange  = "an exclusive task is cancelled"
	erasesChange   = "an exclusive task is erased"
	discardsHolder = "the discard of a holder is tried"
)

var changeRemedies = []string{replaysChange, resolvesChange, repairsChange, cancelsChange, erasesChange}

// maxChangeTries is how often the operator tries to continue a task before cancelling it. Some cannot continue, such as a
// workflow that has compensated.
const maxChangeTries = 4

// accountsOperator is what the operator remembers about each failed task, by claim id.
type accountsOperator struct{ failures map[string]*changeFailure }

type changeFailure struct {
	since time.Time // when the operator first saw the task failed
	tries int
}

func (s *simulation) accountsOperator() *queues.Source {
	return s.queueOperator(decoder.Source{Queue: accounts})
}

// attendChanges acts as the operator of the queue "accounts". After an error, its next call tries again. It reports whether a
// change is unfinished.
func (s *simulation) attendChanges() (pending bool) {
	unfinished := s.unfinishedChanges()
	if len(unfinished) == 0 {
		return false
	}
	for _, name := range unfinished {
		if c := s.h.claim(s.change(name).ClaimID); c != nil && c.doc.CancelRequested {
			s.cancelChange(c.id) // the first try was interrupted
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	letters, _ := firstLetters(ctx, s.accountsOperator(), deadletter.Filter{}, 100)
	var attended []string
	for _, l := range letters {
		s.noteExpiry(l)
		switch {
		case l.Inherited && s.change(l.OriginalID) != nil: // it has expired after a delivery that created no claim
			s.sendChange(l.OriginalID, 0)
		case l.Claim == nil, l.Claim.Status == claim.StatusInProgress && l.Verdict == deadletter.Safe: // Service Bus has given the message up
			s.replayChange(ctx, l, deadletter.ReplayOptions{})
		case l.Claim.Status == claim.StatusFailed && !slices.Contains(attended, l.Claim.ID) && (!l.OfAnotherRun() || !hasCurrentLetter(letters, l.Claim.ID)):
			attended = append(attended, l.Claim.ID)
			s.attendChange(ctx, l)
		}
	}
	return true
}

func hasCurrentLetter(letters []deadletter.Message, id string) bool {
	return slices.ContainsFunc(letters, func(l deadletter.Message) bool { return l.Claim != nil && l.Claim.ID == id && !l.OfAnotherRun() })
}

// attendChange handles the dead letter of a failed change, or of its child.
func (s *simulation) attendChange(ctx context.Context, l deadletter.Message) {
	c, o := l.Claim, stateOf[accountsOperator](s)
	name, isChild := s.changeOf(c)
	s.tryDiscard(l)
	if o.failures == nil {
		o.failures = map[string]*changeFailure{}
	}
	o.failures[c.ID] = cmp.Or(o.failures[c.ID], &changeFailure{since: time.Now()})
	change, f := s.change(name), o.failures[c.ID]
	step := cmp.Or(c.StepToResolve(), stepPost)
	if isChild {
		step = stepEntry
	}
	applied, quiet := stateOf[accountLedger](s).investigate(name, step, s.pace.replaySettle)
	continues := change.Remedy == replaysChange || change.Remedy == repairsChange || isChild
	if time.Since(f.since) < change.Patience || continues && c.InDoubt() && !quiet {
		return
	}
	selected := tasks.Action{Selection: tasks.Selection{IDs: []string{l.ID}}}
	switch f.tries++; {
	case f.tries > maxChangeTries, !continues && change.Remedy == cancelsChange:
		s.cancelChange(change.ClaimID)
	case !continues:
		err := s.eraseChange(ctx, c.ID)
		if errors.Is(err, claim.ErrHalfDone) { // as the error advises
			s.cancelChange(change.ClaimID)
			err = s.eraseChange(ctx, c.ID)
		}
		s.didToChange(erasesChange, c.ID, err)
	case l.OfAnotherRun():
		s.replayChange(ctx, l, deadletter.ReplayOptions{})
	case c.InDoubt() && applied:
		done, err := s.accountsOperator().Resolve(ctx, selected, claim.ResolveRequest{Ref: name, Value: []byte("1"), By: "operator", Reason: "in the ledger", Now: time.Now()})
		s.didToChange(resolvesChange, c.ID, undone(done, err))
	case c.InDoubt():
		s.note(assertionSent, c.ID, "", 0)
		s.replayChange(ctx, l, deadletter.ReplayOptions{Asserted: true})
	case change.Remedy == repairsChange && !isChild && len(c.Repairs) == 0 && l.Repairable() == nil:
		other := accountNames[(slices.Index(accountNames, change.Account)+1)%len(accountNames)]
		done, err := s.accountsOperator().Replay(ctx, selected, deadletter.ReplayOptions{Reason: "corrected", Body: changePayload{Name: name, Account: other}.body(), ForgetSignals: true})
		s.didToChange(repairsChange, c.ID, undone(done, err))
	case l.CanStartOver():
		done, err := s.accountsOperator().Replay(ctx, selected, deadletter.ReplayOptions{Reason: "advised", NewKey: true, ForgetSignals: true})
		s.didToChange(restartsChange, c.ID, undone(done, err))
	default:
		s.replayChange(ctx, l, deadletter.ReplayOptions{NewKey: c.NewKeyAllowed()})
	}
}

// tryDiscard checks that the dead letter of a half-done holder cannot be discarded. Otherwise nothing would show why its key is
// never freed (deadletter/O12).
func (s *simulation) tryDiscard(l deadletter.Message) {
	c := l.Claim
	halfDone := c.Failure.Outcome == journal.EffectPartial || c.Failure.Outcome == journal.EffectUnknown
	if !halfDone || c.Exclusion.Key == "" || c.Exclusion.Wait.Holder != "" || !l.CarriesTask() {
		return
	}
	s.count(discardsHolder)
	s.expect(checkFreed, l.CheckDiscard(deadletter.Scope{Named: true}) != nil, "the dead letter of %s can be discarded, although it keeps its key", c.ID)
}

// changeOf returns the name of the change to which a claim belongs.
func (s *simulation) changeOf(c *claim.Claim) (name string, isChild bool) {
	for name, change := range planned[accountsPlan](s.plan).Changes {
		if isChild = c.Parent != nil && c.Parent.ID == change.ClaimID; isChild || c.ID == change.ClaimID {
			return name, isChild
		}
	}
	panic("no change has the claim " + c.ID)
}

func (s *simulation) replayChange(ctx context.Context, l deadletter.Message, options deadletter.ReplayOptions) {
	options.Reason, options.ReplayDelay = "advised", s.pace.replaySettle
	done, err := s.accountsOperator().Replay(ctx, tasks.Action{Selection: tasks.Selection{IDs: []string{l.ID}}}, options)
	s.didToChange(replaysChange, l.ClaimID, undone(done, err))
}

// cancelChange tries once to cancel a change and its child. The product may reject that.
func (s *simulation) cancelChange(id string) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	_, err := s.accountsOperator().Cancel(ctx, tasks.Ref{ID: id}, tasks.CancelRequest{Reason: "given up"})
	s.didToChange(cancelsChange, id, err)
}

// undone returns an error unless an action on one dead letter has succeeded.
func undone(p deadletter.Progress, err error) error {
	if err == nil && p.Done == 0 {
		return fmt.Errorf("%+v", p)
	}
	return err
}

func (s *simulation) didToChange(action, id string, err error) {
	if s.note(action, id, fmt.Sprint(err), 0); err == nil {
		s.count(action)
	}
}

// unfinishedChanges returns the names of the changes that have neither completed nor been cancelled.
func (s *simulation) unfinishedChanges() (names []string) {
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	for name, change := range planned[accountsPlan](s.plan).Changes {
		if d := s.h.created[change.ClaimID]; d == nil || d.Status != "COMPLETED" && d.Status != "CANCELLED" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// eraseChange erases the claim of a change. It leaves the messages, which then meet the erased claim.
func (s *simulation) eraseChange(ctx context.Context, id string) error {
	op := s.accountsOperator()
	op.Bus = unsweptBus{op.Bus}
	done, err := op.Erase(ctx, tasks.EraseRequest{Reason: "requested"}, tasks.Ref{ID: id})
	if len(done.Erased) > 0 {
		return nil
	}
	return done.One(err)
}

// unsweptBus fails an erase's search for messages.
type unsweptBus struct{ queues.Bus }

func (unsweptBus) OpenTimers(string) (delivery.Timers, error) { return nil, errors.ErrUnsupported }

func (unsweptBus) FindDeadLetters(context.Context, string, string) (delivery.DeadLetterQueue, error) {
	return nil, errors.ErrUnsupported
}
