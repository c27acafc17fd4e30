package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"iter"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/apiclient"
)

// Status is the state of an execution.
type Status = wire.Status

// The states of an execution.
const (
	Running   Status = "RUNNING"
	Completed Status = "COMPLETED"
	Failed    Status = "FAILED"
	Cancelled Status = "CANCELLED"
)

// Submission is a task to run. Set ExecutionID or IdempotencyKey to make it safe to submit again after an error.
// Otherwise the client generates a random key, which protects only its own retries within one call.
type Submission struct {
	Type           string          `json:"type,omitzero"`
	Payload        json.RawMessage `json:"payload,omitzero"`
	Tasks          []Task          `json:"tasks,omitzero"` // the children of a fan-out; set instead of Type and Payload
	ExecutionID    string          `json:"executionId,omitzero"`
	IdempotencyKey string          `json:"idempotencyKey,omitzero"`
	RunAt          time.Time       `json:"runAt,omitzero"`

	// PreviousKeys lists up to 16 other idempotency keys under which this task may have been submitted.
	// If any of them has an execution, nothing is created. Only SubmitBatch accepts this field.
	PreviousKeys []string `json:"previousKeys,omitzero"`
}

func (s Submission) keyed() Submission {
	if s.ExecutionID == "" && s.IdempotencyKey == "" {
		s.IdempotencyKey = rand.Text()
	}
	return s
}

// Summary is an execution in a list.
type Summary = wire.Summary

// Execution is the record of a submitted task.
type Execution struct {
	Summary
	Effect    string          `json:"effect,omitzero"` // none, partial, compensated, unknown or applied
	Result    Result          `json:"result,omitzero"`
	Failure   Cause           `json:"failure,omitzero"`
	Attempts  []Attempt       `json:"attempts,omitzero"`
	Steps     map[string]Step `json:"steps,omitzero"`
	Workflow  *Workflow       `json:"workflow,omitzero"` // nil unless the task is a workflow or has signals
	Replay    Eligibility     `json:"replay,omitzero"`
	Waiting   Cause           `json:"waiting,omitzero"`
	Progress  json.RawMessage `json:"progress,omitzero"` // the handler's newest stored value of SetProgress, or nil
	Warnings  []string        `json:"warnings,omitzero"`
	Discarded bool            `json:"discarded,omitzero"`
	Repairs   []Repair        `json:"repairs,omitzero"`
	Erasure   *Erasure        `json:"erasure,omitzero"` // nil unless the execution's data is erased

	FailedStep     string   `json:"failedStep,omitzero"`     // the step that a resolve applies to
	RemainingSteps []string `json:"remainingSteps,omitzero"` // the steps that run after a resolve

	Sent     []StepSent `json:"sent,omitzero"`     // each step's latest call, if recorded; the downstream may have received it
	Expected *Expected  `json:"expected,omitzero"` // an example of the value to supply in a resolve or in the awaited signal; nil if none is recorded

	Response Response `json:"-"`
}

// Repair is a replacement of an execution's payload.
type Repair = wire.Repair

// Result is what a completed task returned.
type Result struct {
	Ref     string          `json:"ref,omitzero"`
	Value   json.RawMessage `json:"value,omitzero"`
	Omitted string          `json:"omitted,omitzero"` // set instead of Value if the value was too large to store: its SHA-256 digest
}

// Cause explains why an execution failed or is waiting.
type Cause = wire.Cause

// Task is one child of a fan-out.
type Task struct {
	Type    string          `json:"type,omitzero"`
	Payload json.RawMessage `json:"payload,omitzero"`
}

// Step is the result of a completed step.
type Step struct {
	ResultRef string          `json:"resultRef,omitzero"`
	Value     json.RawMessage `json:"value,omitzero"`
	Large     LargeValue      `json:"large,omitzero"` // set instead of Value for a large result
}

// LargeValue has the size and start of a step's large result, or the reason why it was not stored.
type LargeValue = message.LargeValue

// Attempt is one worker's attempt at a task.
type Attempt = wire.Attempt

// Call is one downstream call.
type Call = wire.Call

// Sent holds what an operator needs to find a call in the downstream: its idempotency key, and where it was sent.
type Sent = wire.Sent

// StepSent identifies a step's newest downstream call, so that an operator can find the call in the downstream.
type StepSent = wire.StepSent

// Expected holds an example of the value to pass when resolving a step or sending a signal.
type Expected = wire.Expected

// ExpectedSignal holds an example of one signal's value. If a workflow waits for several signals with WaitForAny,
// [Expected] describes one of them, and its field Others has an ExpectedSignal for each of the rest.
type ExpectedSignal = wire.ExpectedSignal

// ETag identifies a version of an execution.
type ETag = wire.ETag

// Eligibility reports whether a failed task can be replayed.
type Eligibility = wire.Eligibility

// Correction names a step that an operator has resolved, and whose result can still be replaced by resolving again.
type Correction = wire.Correction

// Compensation is the state of a failed workflow's compensations.
type Compensation = wire.Compensation

// BatchResult is the outcome of one submission of a batch.
type BatchResult = apiclient.BatchResult

// Submit creates an execution, or returns the existing one with the same id or key.
func (c *Client) Submit(ctx context.Context, s Submission) (Execution, error) {
	s = s.keyed()
	header := apiclient.OptionalHeader("Idempotency-Key", s.IdempotencyKey)
	s.IdempotencyKey = ""
	return c.execution(ctx, request{Path: "/v1/executions", Body: s, Header: header, Retry: true})
}

// SubmitJSON is like [Client.Submit], but takes an encoded request body and leaves its validation to the
// orchestrator. Without an idempotency key, the request is not retried.
func (c *Client) SubmitJSON(ctx context.Context, body json.RawMessage, idempotencyKey string) (Execution, error) {
	return c.execution(ctx, request{Path: "/v1/executions", Body: body, Header: apiclient.OptionalHeader("Idempotency-Key", idempotencyKey), Retry: idempotencyKey != ""})
}

// SubmitBatch submits up to 1,000 tasks and 4 MiB. Results are in order. Items fail
// independently and are not retried individually: check each Problem.
func (c *Client) SubmitBatch(ctx context.Context, batch []Submission) ([]BatchResult, error) {
	items := make([]Submission, len(batch))
	for i, s := range batch {
		items[i] = s.keyed()
	}
	type response struct {
		Results []BatchResult `json:"results,omitzero"`
	}
	r, err := call[response](ctx, c, request{Path: "/v1/batches", Body: map[string][]Submission{"executions": items}, Retry: true})
	if err == nil && len(r.Results) != len(batch) {
		return nil, errors.New("the response does not have one result per submission")
	}
	return r.Results, err
}

func (c *Client) execution(ctx context.Context, r request) (e Execution, err error) {
	resp, err := c.do(ctx, r, &e)
	e.Response = resp
	return e, err
}

// Get returns an execution.
func (c *Client) Get(ctx context.Context, id string) (Execution, error) {
	return c.execution(ctx, request{Path: apiclient.ExecutionPath(id), Retry: true})
}

// Timeline returns the history of an execution and the attempts of its claim, as the
// JSON document of GET /v1/executions/{id}/timeline.
func (c *Client) Timeline(ctx context.Context, id string) (json.RawMessage, error) {
	return call[json.RawMessage](ctx, c, request{Path: apiclient.ExecutionPath(id) + "/timeline", Retry: true})
}

// Wait long-polls until the execution finishes. A failed execution is not an error: check Status.
func (c *Client) Wait(ctx context.Context, id string) (Execution, error) {
	for {
		e, err := c.execution(ctx, request{Path: apiclient.ExecutionPath(id) + "?wait=30s", Retry: true})
		if err != nil || e.Status != Running {
			return e, err
		}
		// An orchestrator that is shutting down responds immediately, so pause to avoid a busy loop.
		if err := apiclient.Sleep(ctx, 250*time.Millisecond); err != nil {
			return e, err
		}
	}
}

// List iterates over all pages of executions. Executions that are too old for the orchestrator's in-memory
// index come in no particular order, and may repeat.
func (c *Client) List(ctx context.Context, o ListOptions) iter.Seq2[Summary, error] {
	return func(yield func(Summary, error) bool) {
		for next := o; ; {
			p, err := c.ListPage(ctx, next)
			if err != nil {
				yield(Summary{}, err)
				return
			}
			for _, s := range p.Executions {
				if !yield(s, nil) {
					return
				}
			}
			if next.After = p.Next; p.Next == "" {
				return
			}
		}
	}
}

// ListOptions selects executions. Empty filters match everything.
type ListOptions struct {
	Status   Status
	Statuses []Status // selects these in addition to Status
	Type     string
	Types    []string // selects these in addition to Type
	Limit    int      // the size of a page, up to 200; zero for the orchestrator's default
	After    string   // the previous page's Next, which also encodes that page's filters

	Key string // finds the executions with this idempotency key, whatever their caller or age
	// Callers names additional API callers who may have submitted Key. Use it for executions from an older release,
	// which did not store keys. The orchestrator finds those by deriving their ids from the caller's name and the key.
	Callers []string
	Details bool // include in Page.Response why each execution is waiting; costs one read per row
}

// Page is one page of executions. It may be empty although more pages follow.
type Page struct {
	Executions []Summary `json:"executions,omitzero"`
	Next       string    `json:"next,omitzero"` // empty on the last page
	Response   Response  `json:"-"`
}

// ListPage returns one page of executions, newest first.
func (c *Client) ListPage(ctx context.Context, o ListOptions) (p Page, err error) {
	query := url.Values{"type": slices.Clone(o.Types), "caller": o.Callers}
	if o.Type != "" {
		query.Add("type", o.Type)
	}
	if o.Status != "" {
		query.Add("status", string(o.Status))
	}
	if o.Key != "" {
		query.Set("key", o.Key)
	}
	if o.Details {
		query.Set("details", "true")
	}
	for _, s := range o.Statuses {
		query.Add("status", string(s))
	}
	if o.After != "" {
		link, err := url.Parse(o.After)
		if err != nil || !strings.HasPrefix(o.After, "/") {
			return p, errors.New("the link to the next page is not a path")
		}
		query = link.Query()
	}
	if o.Limit != 0 {
		query.Set("limit", strconv.Itoa(o.Limit))
	}
	resp, err := c.do(ctx, request{Path: "/v1/executions?" + query.Encode(), Retry: true}, &p)
	p.Response = resp
	return p, err
}

// Notification is the JSON body of a message on the orchestrator's -notify-topic.
// Delivery is at least once and unordered: deduplicate by ID.
type Notification struct {
	ID   string   `json:"id"`
	Type string   `json:"type,omitzero"` // ExecutionCompleted, ExecutionFailed or ExecutionCancelled
	Data Finished `json:"data"`
}

// Finished describes the execution that a [Notification] is about.
type Finished = wire.Finished
