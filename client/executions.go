package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Status is the state of an execution.
type Status string

// The states of an execution.
const (
	Running   Status = "RUNNING"
	Completed Status = "COMPLETED"
	Failed    Status = "FAILED"
	Cancelled Status = "CANCELLED"
)

// Submission is a task to run. Set ExecutionID or IdempotencyKey to make it safe to submit
// again after an error; otherwise a random key covers only the retries within one call.
type Submission struct {
	Type           string          `json:"type,omitzero"`
	Payload        json.RawMessage `json:"payload,omitzero"`
	Tasks          []Task          `json:"tasks,omitzero"` // a fan-out, instead of Type and Payload
	ExecutionID    string          `json:"executionId,omitzero"`
	IdempotencyKey string          `json:"idempotencyKey,omitzero"`
	RunAt          time.Time       `json:"runAt,omitzero"`

	// PreviousKeys are up to 16 keys that this submission may have had before IdempotencyKey.
	// If one has an execution, nothing is created. Only SubmitBatch accepts them.
	PreviousKeys []string `json:"previousKeys,omitzero"`
}

func (s Submission) keyed() Submission {
	if s.ExecutionID == "" && s.IdempotencyKey == "" {
		s.IdempotencyKey = rand.Text()
	}
	return s
}

// Summary is an execution in a list.
type Summary struct {
	ExecutionID string    `json:"executionId,omitzero"`
	Type        string    `json:"type,omitzero"`
	Status      Status    `json:"status,omitzero"`
	Run         int       `json:"run,omitzero"`
	CreatedAt   time.Time `json:"createdAt,omitzero"`
	RunAt       time.Time `json:"runAt,omitzero"`
	EndedAt     time.Time `json:"endedAt,omitzero"`
}

// Execution is the record of a submitted task.
type Execution struct {
	Summary
	Effect    string          `json:"effect,omitzero"` // none, partial, unknown or applied
	Result    Result          `json:"result,omitzero"`
	Failure   Cause           `json:"failure,omitzero"`
	Attempts  []Attempt       `json:"attempts,omitzero"`
	Steps     map[string]Step `json:"steps,omitzero"`
	Replay    Eligibility     `json:"replay,omitzero"`
	Waiting   Cause           `json:"waiting,omitzero"`
	Warnings  []string        `json:"warnings,omitzero"`
	Discarded bool            `json:"discarded,omitzero"`

	FailedStep     string   `json:"failedStep,omitzero"`     // the step that a resolve applies to
	RemainingSteps []string `json:"remainingSteps,omitzero"` // the steps that run after a resolve
}

// Result is what a completed task returned.
type Result struct {
	Ref     string          `json:"ref,omitzero"`
	Value   json.RawMessage `json:"value,omitzero"`
	Omitted string          `json:"omitted,omitzero"` // why Value was not stored
}

// Cause explains why an execution failed or is waiting.
type Cause struct {
	Reason      string    `json:"reason,omitzero"`
	Description string    `json:"description,omitzero"`
	Until       time.Time `json:"until,omitzero"` // the next attempt of a waiting execution, if known
}

// Task is one child of a fan-out.
type Task struct {
	Type    string          `json:"type,omitzero"`
	Payload json.RawMessage `json:"payload,omitzero"`
}

// Step is the result of a completed step.
type Step struct {
	ResultRef string          `json:"resultRef,omitzero"`
	Value     json.RawMessage `json:"value,omitzero"`
}

// Attempt is one worker's attempt at a task.
type Attempt struct {
	Owner string    `json:"owner,omitzero"`
	At    time.Time `json:"at,omitzero"`
	End   string    `json:"end,omitzero"`
	Calls []Call    `json:"calls,omitzero"`
}

// Call is one downstream call.
type Call struct {
	Step    string `json:"step,omitzero"`
	Kind    string `json:"kind,omitzero"` // empty, poll or lookup
	Status  int    `json:"status,omitzero"`
	Ms      int64  `json:"ms,omitzero"`
	Error   string `json:"error,omitzero"`
	Excerpt string `json:"excerpt,omitzero"`
}

// Eligibility reports whether a failed task can be replayed.
type Eligibility struct {
	Verdict       string    `json:"verdict,omitzero"`
	Why           string    `json:"why,omitzero"`
	NotBefore     time.Time `json:"notBefore,omitzero"`
	NewKeyAllowed bool      `json:"newKeyAllowed,omitzero"`

	// NewKeyIfAsserted reports that NewKey is accepted together with AssertNothingApplied.
	NewKeyIfAsserted bool `json:"newKeyIfAsserted,omitzero"`
}

// BatchResult is the outcome of one submission of a batch.
type BatchResult struct {
	Status      int    `json:"status,omitzero"` // 201 if created, 200 if it existed
	ExecutionID string `json:"executionId,omitzero"`
	Problem     *Error `json:"problem,omitzero"`
	Warning     string `json:"warning,omitzero"`
	PreviousKey string `json:"previousKey,omitzero"` // set if the execution exists under one of PreviousKeys
}

// Submit creates an execution, or returns the existing one with the same id or key.
func (c *Client) Submit(ctx context.Context, s Submission) (Execution, error) {
	header := http.Header{}
	if s = s.keyed(); s.IdempotencyKey != "" {
		header.Set("Idempotency-Key", s.IdempotencyKey)
		s.IdempotencyKey = ""
	}
	return call[Execution](ctx, c, request{path: "/v1/executions", body: s, header: header, retry: true})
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
	r, err := call[response](ctx, c, request{path: "/v1/batches", body: map[string][]Submission{"executions": items}, retry: true})
	if err == nil && len(r.Results) != len(batch) {
		return nil, errors.New("the response does not have one result per submission")
	}
	return r.Results, err
}

func executionPath(id string) string { return "/v1/executions/" + url.PathEscape(id) }

// Get returns an execution.
func (c *Client) Get(ctx context.Context, id string) (Execution, error) {
	return call[Execution](ctx, c, request{path: executionPath(id), retry: true})
}

// Wait long-polls until the execution finishes. A failed execution is not an error: check Status.
func (c *Client) Wait(ctx context.Context, id string) (Execution, error) {
	for {
		e, err := call[Execution](ctx, c, request{path: executionPath(id) + "?wait=30s", retry: true})
		if err != nil || e.Status != Running {
			return e, err
		}
		// A replica that is shutting down responds immediately.
		if err := sleep(ctx, 250*time.Millisecond); err != nil {
			return e, err
		}
	}
}

// ListOptions filters executions. Empty fields match everything.
type ListOptions struct {
	Status Status
	Type   string
}

// List iterates over all pages. Older executions are unordered and may repeat.
func (c *Client) List(ctx context.Context, o ListOptions) iter.Seq2[Summary, error] {
	query := url.Values{}
	for name, value := range map[string]string{"status": string(o.Status), "type": o.Type} {
		if value != "" {
			query.Set(name, value)
		}
	}
	type page struct {
		Executions []Summary `json:"executions,omitzero"`
		Next       string    `json:"next,omitzero"`
	}
	return func(yield func(Summary, error) bool) {
		for next := "/v1/executions?" + query.Encode(); next != ""; {
			p, err := call[page](ctx, c, request{path: next, retry: true})
			if next = p.Next; next != "" && !strings.HasPrefix(next, "/") {
				err = errors.New("the link to the next page is not a path")
			}
			if err != nil {
				yield(Summary{}, err)
				return
			}
			for _, s := range p.Executions {
				if !yield(s, nil) {
					return
				}
			}
		}
	}
}
