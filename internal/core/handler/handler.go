// Package handler is the contract between the worker and any handler, whether it is
// written in Go or declared in YAML. A handler is a list of steps, or a workflow that chooses
// them as it runs. Each step makes one downstream call and reports one of four outcomes.
package handler

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/shape"
	"oneeffect/internal/message"
)

// Handler runs the tasks of one type.
type Handler struct {
	Type   string
	Steps  []Step // a handler that makes one call has one step, without a name
	Retry  RetryPolicy
	Limits message.Limits
	// Tenants is nil unless the handler declares them.
	Tenants *Tenants
	// Exclusive, if set, returns the key with which a task excludes others. c has the payload of the task's message, and no
	// step. An error, a panic or an empty key fails the task.
	Exclusive func(ctx context.Context, c Call) (string, error)
	// Ordered makes the tasks of one exclusive key start in the order of their messages. It requires Exclusive.
	Ordered bool
	// Labels, if set, returns what a search finds a task by. It may return some labels together with an error. Neither
	// that nor a panic fails the task.
	Labels func(ctx context.Context, payload []byte) (map[string]string, error)
	// Schedule, if set, starts a task at each of its times.
	Schedule *message.Schedule
	// Deadline is how long a task may wait for its downstream. Zero selects the default for the worker's kind of
	// queue.
	Deadline time.Duration

	// Revision is what tells this handler from another version of it, apart from its Steps.
	Revision string
	// IsPrevious is set if the handler only continues the tasks that it has started.
	IsPrevious bool
	// Version identifies the handler among those of its type. Index sets it.
	Version string
	// Previous has the type's previous handlers, in the order of their registration. Index sets it in the current one.
	Previous []*Handler

	Unquotes bool // if the payload is a string that holds a JSON object, the handler decodes that object

	// Workflow, if set, decides which steps run. Steps then lists those known in advance, if any.
	Workflow Workflow
	// StepTimeout is the default timeout of the steps that Workflow chooses as it runs. It is zero if Steps lists them
	// all.
	StepTimeout time.Duration
}

// RetryPolicy sets how often a failed call is tried in one run, and the backoff between the calls.
type RetryPolicy struct {
	Attempts               int // the number of tries after which the task fails
	BackoffMin, BackoffMax time.Duration
	Implied                bool // Attempts was not declared: it is 1 because no call may be repeated
	Declared               bool // the handler itself sets Attempts
}

const (
	defaultAttempts = 50 // over three hours with the default backoff
	fewAttempts     = 8  // see RetryPolicy.LimitOf
)

// LimitOf returns how many of the task's tries one step may spend.
//
// Each try of an at-least-once call can be another effect (worker/W14). So the call gets few, unless it is the
// handler's only call and the handler declares more. A non-idempotent call spends a try only if it was not sent, and
// gets few by default too.
func (r RetryPolicy) LimitOf(step Step) int {
	if step.AtLeastOnce && step.Name != "" || !r.Declared && (step.AtLeastOnce || !step.Idempotent) {
		return min(r.Attempts, fewAttempts)
	}
	return r.Attempts
}

// ForMiddleware returns the retry policy for a failure in a middleware. Such a failure precedes the call, so it
// may be retried even if the call itself must not be repeated.
func (r RetryPolicy) ForMiddleware() RetryPolicy {
	if r.Implied {
		r.Attempts = 0
	}
	return r.WithDefaults(true)
}

// Step is one downstream call. Its result is stored before the next step starts, and a
// step with a stored result is never called again.
type Step struct {
	Name       string        // unique within the task; part of the idempotency key
	Idempotent bool          // the downstream applies each key at most once
	KeyWindow  time.Duration // how long the downstream retains a key
	Timeout    time.Duration // the timeout of one request

	// AtLeastOnce declares that the call has no key, and that a second effect is harmless. The step is also
	// Idempotent, because it may be repeated. It has no KeyWindow and no Poll.
	AtLeastOnce bool
	// RetryIfNotApplied lets a step that is not Idempotent be called again after the outcomes for which Waits is true.
	RetryIfNotApplied bool

	Unread    bool // no later step reads Result.Value, so a large one is not stored
	Unmetered bool // the type's rate limits do not count the step's requests
	Previous  bool // the step is a previous handler's; the worker sets it

	// These fields apply only to a workflow's steps.
	ReadOnly   bool // the step has no effect. It is also Idempotent, without a KeyWindow
	NeedsValue bool // the workflow reads the step's Result.Value, and stops if there is none
	// Try declares that no failure of the step stops the workflow (worker/W15). The step is not Idempotent, and has no
	// Poll, Lookup or Probe.
	Try bool

	// These fields apply only if the handler declares a fixed list of steps, and that list runs as a workflow.
	//
	// Listed is set for a step of that list. The journal then stores Digest with the step's result. A worker whose
	// handler has a different Digest for the step does not continue the task, even if the step has finished.
	Listed      bool
	Last        bool     // the step's result is also the result of the task
	Later       []string // the names of the steps after it
	Compensates bool     // the step runs only to undo another step
	// Skips, if set, reports whether the payload and the message alone show that a task skips the step.
	Skips func(Call) bool

	// Body lets oneeffecttest see the body of the Service Bus message that the step sends. It is nil for other steps.
	Body *[]byte
	// Entity is the queue or topic that the step sends to, if any.
	Entity string

	// Digest is a hash of the step's declared request (message.PlanDigest), or empty. It detects a changed handler.
	// Once a task may have made this call, a worker continues the task only if the step's Name, Idempotent,
	// AtLeastOnce and Digest are unchanged.
	Digest string

	// Place is a hash of the host, port and path of the step's URL, if variables can change them while Digest stays. It
	// is empty for a step whose repeat is harmless.
	Place string

	Route Route
	// Expects is an example of the step's JSON result, if later steps may read that result. A value that an operator
	// supplies in a resolve is checked against it.
	Expects shape.Example

	// HonoursContext promises that the functions below return as soon as their context is
	// cancelled. Otherwise each runs in its own goroutine, so that the worker can stop waiting for it.
	HonoursContext bool

	Call Func

	// Prepare, if set, waits for what a non-idempotent call needs, such as an access token. It runs before callStarted
	// is saved, so a crash during the wait does not make the outcome unknown. If ready is false, o describes the
	// failure and o.Cause is NotSent.
	Prepare func(context.Context) (o Outcome, ready bool)

	// Poll, if set, reads the state of an accepted operation once. It returns:
	//
	//   - Applied, with the result, if the operation succeeded;
	//   - Accepted if it is still running;
	//   - NotApplied and Final only if the downstream reports that it failed;
	//   - Unknown with a retry after any error, to poll again until the deadline;
	//   - Unknown and Final if polling can never succeed.
	Poll Func

	// Lookup, if set, checks whether the effect exists, without causing it. It returns
	// Applied with the result, NotApplied if it found nothing, or Unknown after an error.
	Lookup Func

	// Probe, if set, checks the step's downstream without using a real task. It returns nil if the downstream has
	// recovered from the given class of failure, such as a timeout, and message.ErrNoProbe if it cannot check for that
	// class. The class is empty for the check before a worker's first call.
	Probe func(ctx context.Context, after message.FailureClass) error
	// HasHealthCheck reports that Probe runs a user's Go function.
	HasHealthCheck bool
}

// HasKey reports whether an idempotency key protects the step's repeats, which must therefore fit in its KeyWindow.
func (s Step) HasKey() bool { return s.Idempotent && !s.ReadOnly && !s.AtLeastOnce }

// Waits reports whether a non-idempotent call that was sent is made again after the outcome o (worker/W20).
func (s Step) Waits(o Outcome) bool {
	return s.RetryIfNotApplied && o.Kind == NotApplied && o.Retry == Free
}

// ProbeError is a health check that has failed.
type ProbeError struct{ Report }

func (e *ProbeError) Error() string { return e.Description }

// Func sends one request to the downstream. The cause of a cancelled context tells it
// whether the lease was lost, the process is stopping or the timeout has passed.
type Func func(ctx context.Context, c Call) Outcome

// Middleware wraps a Func. kind is claim.KindCall, KindPoll or KindLookup. A middleware that calls next cannot change
// the result: its own return value is ignored. If it returns without calling next, its Outcome decides only whether and
// when to retry.
type Middleware func(ctx context.Context, kind string, c Call, next func(context.Context) Outcome) Outcome

// Call is the input of a Func.
type Call = message.Call

// Idempotent reports whether every step is known to be idempotent.
func (h *Handler) Idempotent() bool {
	return h.StepTimeout == 0 && !slices.ContainsFunc(h.Steps, func(s Step) bool { return !s.Idempotent })
}

// AtLeastOnce reports whether any of h.Steps may repeat its effect.
func (h *Handler) AtLeastOnce() bool {
	return slices.ContainsFunc(h.Steps, func(s Step) bool { return s.AtLeastOnce })
}

// SeveralNonIdempotent reports whether more than one of the steps is non-idempotent.
func SeveralNonIdempotent(steps []Step) bool {
	count := 0
	for i := range steps {
		if !steps[i].Idempotent {
			count++
		}
	}
	return count > 1
}

// Timeout returns the longest timeout of any step.
func (h *Handler) Timeout() (longest time.Duration) {
	longest = h.StepTimeout
	for _, s := range h.Steps {
		longest = max(longest, s.Timeout)
	}
	return longest
}

// DeadlineLength returns how long a task may wait for its downstream: h.Deadline, or the default. h may be nil.
func (h *Handler) DeadlineLength() time.Duration {
	if h == nil || h.Deadline == 0 {
		return message.DefaultDeadline
	}
	return h.Deadline
}

// KeyWindow returns the shortest key window of the idempotent steps, or 0 if there are none.
func (h *Handler) KeyWindow() (shortest time.Duration) {
	for _, s := range h.Steps {
		if s.HasKey() && (shortest == 0 || s.KeyWindow < shortest) {
			shortest = s.KeyWindow
		}
	}
	return shortest
}

// WithDefaults returns a copy of h with defaults for its unset timeouts and retry settings.
func (h Handler) WithDefaults() *Handler {
	h.Steps = slices.Clone(h.Steps)
	retries := h.Workflow != nil
	for i, s := range h.Steps {
		h.Steps[i].Timeout = cmp.Or(s.Timeout, message.DefaultTimeout)
		retries = retries || s.Idempotent || s.RetryIfNotApplied || s.Poll != nil || s.Lookup != nil
	}
	h.Retry = h.Retry.WithDefaults(retries)
	return &h
}

// WithDefaults fills the unset fields. The argument states whether the handler has anything that is safe to retry. If
// not, Attempts defaults to 1, so the task fails after its first try.
func (r RetryPolicy) WithDefaults(retries bool) RetryPolicy {
	r.Implied = r.Implied || !retries && r.Attempts == 0
	if !retries {
		r.Attempts = cmp.Or(r.Attempts, 1)
		return r
	}
	r.BackoffMax = cmp.Or(r.BackoffMax, max(r.BackoffMin, 5*time.Minute))
	r.Attempts, r.BackoffMin = cmp.Or(r.Attempts, defaultAttempts), cmp.Or(r.BackoffMin, min(r.BackoffMax, 2*time.Second))
	return r
}

// CheckSteps validates a list of named steps: the names must be valid and unique.
func CheckSteps(steps []Step) error {
	seen := map[string]bool{}
	for _, s := range steps {
		if err := message.CheckStep(s.Name); err != nil {
			return err
		}
		if seen[s.Name] {
			return fmt.Errorf("step %s is declared twice", s.Name)
		}
		seen[s.Name] = true
	}
	return nil
}
