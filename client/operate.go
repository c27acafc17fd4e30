package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks/apiclient"
)

// CancelOptions are the options of [Client.Cancel].
type CancelOptions struct {
	// IfMatch makes the cancellation fail unless the execution still has this ETag.
	IfMatch string
}

// ReplayOptions describes a replay. Reason is required.
type ReplayOptions struct {
	Reason               string
	AssertNothingApplied bool // you have confirmed in the downstream that the call had no effect
	NewKey               bool // use a new idempotency key, if the downstream stored a rejection under the old one

	// Payload, unless empty or null, is JSON that replaces the execution's payload. That is allowed only if the claim
	// proves that nothing was applied: see Eligibility.RepairAllowed.
	Payload json.RawMessage

	// IfMatch makes the replay fail unless the execution still has this ETag.
	IfMatch string

	// IfNotFound lets the failed step's lookup settle an unknown outcome: the worker calls again only if the lookup
	// succeeds and finds nothing. It excludes the other options. See Eligibility.IfNotFoundAllowed.
	IfNotFound bool

	// SameDownstream repeats a call with an unknown outcome although its host or path has changed: see Eligibility.Moved.
	// Set it only if the downstream was renamed, because another system would charge the customer again. It excludes
	// the other options.
	SameDownstream bool

	// ForgetSignals is required with Payload if the workflow has received a signal: see Eligibility.Signalled. The
	// workflow then starts over as if it had received none, and could pay what a signal has withdrawn.
	ForgetSignals bool
}

// ResolveOptions are the options of [Client.Resolve].
type ResolveOptions struct {
	Value json.RawMessage // the step's result, for later steps that read it
	Step  string          // resolve only this step; see Execution.FailedStep
	All   bool            // you applied the remaining steps too: complete the execution
	Force bool            // accept a Value that has none of the fields of the example in Execution.Expected
}

// TaskType is the state of a task type, with its last pause or resume.
type TaskType = wire.TaskType

// Breaker is a worker's report that its circuit breaker for a task type is open, or that the type is throttled.
type Breaker = wire.Breaker

// Expiry is the earliest time at which a task of a paused type reaches a time limit: its key window,
// its message's time to live, or its notAfter.
type Expiry = wire.Expiry

// atMostOne returns a method's optional last argument, or its zero value.
func atMostOne[T any](options []T) (o T, err error) {
	switch len(options) {
	case 0:
		return o, nil
	case 1:
		return options[0], nil
	}
	return o, fmt.Errorf("%d values of %T were passed: set all options in one", len(options), o)
}

// Cancel stops a running execution. A call in progress may still be applied. With CancelOptions.IfMatch, it also ends a
// failed one whose effect is partial or unknown, as [Client.Erase] requires. Pass at most one CancelOptions.
func (c *Client) Cancel(ctx context.Context, id, reason string, options ...CancelOptions) (Execution, error) {
	o, err := atMostOne(options)
	if err != nil {
		return Execution{}, err
	}
	return c.execution(ctx, request{Path: apiclient.ExecutionPath(id) + "/cancel", Body: wire.Action{Reason: reason}, Header: apiclient.OptionalHeader("If-Match", cmp.Or(o.IfMatch, "*")), Retry: true})
}

// Replay starts a new run of a failed execution.
func (c *Client) Replay(ctx context.Context, id string, o ReplayOptions) (Execution, error) {
	return c.execution(ctx, o.request(apiclient.ExecutionPath(id)+"/replay"))
}

// CheckReplay returns the error that [Client.Replay] would return, and changes nothing. Reason is
// optional, and the caller needs only the role "read".
func (c *Client) CheckReplay(ctx context.Context, id string, o ReplayOptions) error {
	r := o.request(apiclient.ExecutionPath(id) + "/replay/dry-run")
	r.Retry = true
	_, err := c.execution(ctx, r)
	return err
}

func (o ReplayOptions) request(path string) request {
	body := wire.Replay{Reason: o.Reason, AssertNothingApplied: o.AssertNothingApplied, NewKey: o.NewKey, IfNotFound: o.IfNotFound, SameDownstream: o.SameDownstream, ForgetSignals: o.ForgetSignals}
	if len(o.Payload) > 0 {
		body.Payload = o.Payload
	}
	return request{Path: path, Body: body, Header: apiclient.OptionalHeader("If-Match", o.IfMatch)}
}

// Resolve records that the failed step of an execution was applied, without calling it again. resultRef is the id or
// URL of the effect. If that was the last step, the execution becomes COMPLETED. Otherwise it becomes RUNNING, and a new
// run does its RemainingSteps. A workflow always continues in a new run, and requires ResolveOptions.Value if it reads
// the step's result. Repeating a resolve changes nothing. Pass at most one ResolveOptions.
func (c *Client) Resolve(ctx context.Context, id, resultRef, reason string, options ...ResolveOptions) (Execution, error) {
	o, err := atMostOne(options)
	if err != nil {
		return Execution{}, err
	}
	body := wire.Resolve{Reason: reason, ResultRef: resultRef, Value: o.Value, Step: o.Step, All: o.All, Force: o.Force}
	return c.execution(ctx, request{Path: apiclient.ExecutionPath(id) + "/resolve", Body: body})
}

// Discard removes the dead letter of a failed execution.
func (c *Client) Discard(ctx context.Context, id, reason string) (Execution, error) {
	return c.execution(ctx, request{Path: apiclient.ExecutionPath(id) + "/discard", Body: wire.Action{Reason: reason}})
}

// Types lists the task types.
func (c *Client) Types(ctx context.Context) ([]TaskType, error) {
	type response struct {
		Types []TaskType `json:"types,omitzero"`
	}
	r, err := call[response](ctx, c, request{Path: "/v1/types", Retry: true})
	return r.Types, err
}

// Pause stops workers from starting tasks of a type. It rejects a type that no worker has registered.
func (c *Client) Pause(ctx context.Context, taskType, reason string) (TaskType, error) {
	return call[TaskType](ctx, c, request{Path: "/v1/types/" + url.PathEscape(taskType) + "/pause", Body: wire.Action{Reason: reason}})
}

// PauseEarly is Pause for a type that no worker may have registered yet, as before its first deployment.
func (c *Client) PauseEarly(ctx context.Context, taskType, reason string) (TaskType, error) {
	return call[TaskType](ctx, c, request{Path: "/v1/types/" + url.PathEscape(taskType) + "/pause", Body: wire.Pause{Reason: reason, Early: true}})
}

// Resume ends a pause.
func (c *Client) Resume(ctx context.Context, taskType, reason string) (TaskType, error) {
	return call[TaskType](ctx, c, request{Path: "/v1/types/" + url.PathEscape(taskType) + "/resume", Body: wire.Action{Reason: reason}})
}
