package queues

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// A start reads the task's claim, sends its message, and then creates a queued claim unless one exists (claim/C42).
// The message needs no claim, so a start that is interrupted loses nothing, and a queued claim proves a send.

// StartRequest describes a task to start.
type StartRequest struct {
	tasks.Ref
	Type      string // the handler
	Payload   jsontext.Value
	Scheduled bool // the message type is the handler's name, whatever types the workers have recorded
	Again     bool // start the task although it may repeat the work of a scheduled time
	// PeekLetters also sends a message again whose loss only a peek shows: that of a failed task, or one that is not due.
	PeekLetters bool
	Receiving   bool            // the caller is a running worker, which reads its retry queue even if it has not registered yet
	Labelling   claim.Labelling // zero if the caller lacks the handler; the worker then adds the labels
}

// Started identifies a task that has a claim.
type Started struct {
	tasks.Ref // with the message type that the task has
	ClaimID   string
	Type      string       // the task's handler, which in a repeat may be the one that the request names as its message type
	Warning   string       // why a new task may not be recognised as that of a producer's message
	Repeated  bool         // the task had been started before
	Ended     claim.Status // the status of a task that had already failed or been cancelled
	Sent      bool         // this start has sent the task's message
}

// Outcome describes to people what the start has done.
func (s Started) Outcome() string {
	if !s.Repeated {
		return "started"
	}
	text := "already started"
	if s.Ended != "" {
		text += "; it is " + s.Ended.Name() + ", and a start does not run it again"
	}
	if s.Sent {
		text += "; its message was lost or discarded, and is sent again"
	}
	return text
}

// errStartLater is wrapped by the error of a start that must wait for other workers.
var errStartLater = errors.New("the task cannot be started yet")

// Start starts a task, unless it has been started. After any error that is not final, repeat the call.
func (o *Source) Start(ctx context.Context, r StartRequest) (Started, error) {
	started, err := o.start(ctx, o.setup(), r)
	if err != nil {
		return started, fmt.Errorf("start task %q: %w", decoder.Storable(r.Key), err)
	}
	o.logAction(ctx, "start", started.ClaimID, started.ClaimID, started.Type, 1, "") // also a repeat, whose first request may have failed after its send
	return started, nil
}

func (o *Source) start(ctx context.Context, setup registry.Setup, r StartRequest) (Started, error) {
	r, err := o.asOccurrence(ctx, setup, r)
	if err != nil {
		return Started{}, err
	}
	fingerprint, err := r.fingerprint()
	if err != nil {
		return Started{}, err
	}
	// Without a handler, only a repeat succeeds. Without any registration, the message is sent all the same, to wake a worker.
	noHandler := o.checkHandler(setup, r.Type)
	wakes := noHandler != nil && o.mayWake(setup, r)
	if errors.Is(noHandler, errStartLater) && !wakes {
		return Started{}, noHandler
	}
	err = o.checkQueue(ctx, setup, r)
	if err == nil && wakes {
		setup, err = o.inferType(ctx, setup, r.Type)
	}
	if err != nil {
		return Started{}, err
	}
	defaults := r.MessageType == "" && !r.Scheduled
	if r.Scheduled || setup.Type == "" && !r.Untyped {
		r.MessageType = cmp.Or(r.MessageType, r.Type)
	}
	l := o.locate(setup, r.Ref, starting)
	existing, err := l.taskToStart(ctx, r)
	rejected := tasks.IsFinal(err)
	repeats := existing != nil && r.names(&existing.Claim)
	switch {
	case noHandler != nil && !wakes && !repeats && (err == nil || rejected):
		return Started{}, noHandler
	case err != nil:
		return Started{}, err
	}
	started := Started{Ref: tasks.Ref{Key: l.to.Key, MessageType: l.messageType, Untyped: l.messageType == ""}, ClaimID: l.presentID, Type: r.Type}
	if existing != nil {
		started.repeat(&existing.Claim)
		err = r.sameTask(&existing.Claim)
		if err == nil && started.Type == r.Type && (noHandler == nil || wakes) { // no other handler may continue the task
			started.Sent, err = o.lacksMessage(ctx, existing, r)
		}
		if !started.Sent {
			return started, err
		}
		return started, cmp.Or(o.sendStart(ctx, started, r), noHandler)
	}
	err = o.checkAgain(ctx, setup, r)
	if err == nil && defaults {
		err = l.checkVersionSuffix()
	}
	if err == nil {
		err = l.recordStartType(ctx)
	}
	if err == nil {
		err = cmp.Or(o.sendStart(ctx, started, r), noHandler)
	}
	if err != nil {
		return Started{}, err
	}
	started.Sent, started.Warning = true, l.keyWarning(r)
	origin := &claim.Origin{Consumer: o.ConsumerName(), Type: l.messageType, Key: l.to.Key, MessageID: l.presentID, TypeFrom: setup.TypeFrom != ""}
	stored, err := o.manager().Queue(ctx, claim.Identity{ID: l.presentID, TaskType: r.Type, Fingerprint: fingerprint, Digits: message.Digits(r.Payload), Origin: origin, Labelling: r.Labelling})
	if err != nil {
		return Started{}, err
	}
	return started, r.sameTask(&stored) // another start or a producer's message may have come first
}

// repeat describes the task that a start has found.
func (s *Started) repeat(c *claim.Claim) {
	s.ClaimID, s.Repeated = c.ID, true
	if c.Fingerprint != "" { // otherwise no handler has had the task
		s.Type = c.TaskType
	}
	if c.Status == claim.StatusFailed || c.Status == claim.StatusCancelled {
		s.Ended = c.Status
	}
}

// fingerprint validates the request, and returns the fingerprint of its payload.
func (r StartRequest) fingerprint() (string, error) {
	if err := checkLengths(r.Ref); err != nil {
		return "", rejectStart("%w", err)
	}
	err := message.CheckHandlerName(r.Type)
	if err != nil {
		return "", rejectStart("the type must be the name of a handler: %w", err)
	}
	fingerprint, err := claim.Fingerprint("", r.Payload)
	if err != nil {
		return "", rejectStart("the payload must be valid JSON: %w", err)
	}
	return fingerprint, nil
}

func checkLengths(r tasks.Ref) error {
	if decoder.Storable(r.Key) != r.Key || decoder.Storable(r.MessageType) != r.MessageType {
		return fmt.Errorf("the key and the message type must be UTF-8 text of at most %d bytes", message.MaxDescription)
	}
	return nil
}

// startQueue returns the queue for a start's message, which is also that for children.
func (o *Source) startQueue() string { return cmp.Or(o.From.RetryQueue, o.From.Queue) }

// taskToStart returns the claim that Find would, or nil if there is none or it only holds signals.
func (l *locator) taskToStart(ctx context.Context, r StartRequest) (*claim.Stored, error) {
	switch child, err := l.childAt(ctx, l.to); {
	case err != nil:
		return nil, err
	case child != "":
		return nil, rejectStart("the key belongs to a child, which only its parent starts: choose another key")
	}
	l.handler = r.Type
	id, err := l.claimToRead(ctx)
	if tasks.ErrorOf(err).IDs != nil { // that may change when those tasks end
		return nil, tasks.Later.Errorf("%w: %w", errStartLater, err)
	}
	found := slices.Concat(l.tasks, l.others)
	if i := slices.IndexFunc(found, func(f Found) bool { return f.Claim.Claim.ID == id && !f.Claim.Claim.AwaitsMessage() }); i >= 0 && err == nil {
		return found[i].Claim, nil
	}
	if err == nil && !r.Scheduled {
		err = cmp.Or(l.checkHandlerAsType(r.Type), l.checkSpelling(r))
	}
	return nil, err
}

// names reports whether the request names the claim's handler. After a rename, it passes the old name as its message type.
func (r StartRequest) names(c *claim.Claim) bool {
	return c.TaskType == r.Type || c.TaskType == r.MessageType && r.MessageType != ""
}

// sameTask returns an error if the claim is that of a task with another handler or payload.
func (r StartRequest) sameTask(c *claim.Claim) error {
	inner, quoted := content.Unquote(r.Payload) // workers compare a producer's JSON inside a string as that JSON
	switch {
	case c.Fingerprint == "": // a cancel or mark-done came first
		return nil
	case !r.names(c):
		return tasks.KeyReused.Errorf("the key belongs to a task of handler %q: if that is the same work under another name, wait for it, because another key would repeat its effect; otherwise choose another key", c.TaskType)
	case c.Matches("", r.Payload), c.Replaced(r.Payload), quoted && c.Matches("", inner):
		return nil
	}
	return tasks.KeyReused.New("the key belongs to a task with another payload: repeat that payload, or choose another key for another task")
}

// lacksMessage reports whether a repeated start must send the task's message again.
func (o *Source) lacksMessage(ctx context.Context, s *claim.Stored, r StartRequest) (bool, error) {
	c := &s.Claim
	if len(c.Repairs) > 0 && !c.Matches("", r.Payload) { // a repair has replaced this payload
		return false, nil
	}
	if r.PeekLetters && o.hasLost(ctx, *s) {
		return true, nil
	}
	if _, overdue := s.Overdue(claim.Circumstances{Now: s.WrittenAt.Add(s.Age), AllRead: r.PeekLetters}); !overdue {
		return c.Discarded(), nil
	}
	circumstances, err := o.Records.Circumstances(ctx) // a pause or an outage may explain the delay
	if err == nil && c.Status == claim.StatusFailed {
		var letters []deadletter.Message
		letters, err = o.lettersOf(ctx, c, true)
		circumstances.AllRead, circumstances.DeadLettered = true, slices.ContainsFunc(letters, func(m deadletter.Message) bool { return !m.NeverRan() })
	}
	_, overdue := s.Overdue(circumstances)
	return overdue && err == nil, err
}

func (o *Source) sendStart(ctx context.Context, s Started, r StartRequest) error {
	err := o.Bus.SendStart(ctx, o.From.Entity(), o.startQueue(), delivery.Start{ID: s.ClaimID, Key: s.Key, MessageType: s.MessageType, Handler: r.Type, Payload: r.Payload})
	switch {
	case errors.Is(err, delivery.ErrNeedsSession):
		return rejectStart("%s requires sessions, and a started task has none: send a message with a session id instead", o.From.Entity())
	case errors.Is(err, delivery.ErrTooLarge):
		return tasks.TooLarge.Errorf("send a payload of %d bytes to queue %q: %w: store the data elsewhere, and pass a reference", len(r.Payload), o.startQueue(), delivery.ErrTooLarge)
	case err != nil:
		return QueueError{Entity: o.startQueue(), Send: true, Err: err}
	}
	return nil
}

func rejectStart(format string, args ...any) error {
	return tasks.InvalidTask.Errorf(format, args...)
}

// StartedView is the JSON form of a started task.
type StartedView struct {
	Claim       string `json:"claim"`
	Key         string `json:"key"`
	Type        string `json:"type"`
	MessageType string `json:"messageType"`
	Repeated    bool   `json:"repeated"`
	Sent        bool   `json:"sent"`
	Warning     string `json:"warning,omitzero"`
}

// View returns the JSON form of the task.
func (s Started) View() StartedView {
	return StartedView{Claim: s.ClaimID, Key: s.Key, Type: s.Type, MessageType: s.MessageType, Repeated: s.Repeated, Sent: s.Sent, Warning: s.Warning}
}
