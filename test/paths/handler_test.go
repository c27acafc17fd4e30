package paths

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"oneeffect"
)

// handler describes a task type once, for Go and for YAML. Zero fields select the defaults.
type handler struct {
	steps    []step                        // a handler with only one step is declared as a plain call
	workflow func(*flow) (resource, error) // Go only: replaces steps

	attempts, concurrency, perMinute int
	backoff                          time.Duration // a constant delay between tries
}

type step struct {
	name       string
	idempotent bool
	readOnly   bool   // a Go handler that has such a step becomes a workflow
	version    string // simulates a changed step; it is added to the URL's query, and in Go also passed to WithVersion
	timeout    time.Duration
	after      string // the name of an earlier step; this step's request includes the id that it returned

	lookup, health bool
	waits          bool   // RetryIfNotApplied
	polls, oauth2  bool   // YAML only
	when           string // YAML only: the jq condition under which the step runs
	response       string // YAML only: the contents of the step's "response:" mapping; a Go step uses send
	request        string // YAML only: a further line of the step's "request:" mapping
	undo           *step  // the step's compensation; a Go handler that has one becomes a workflow
	send           sender // Go only: the step's body, instead of the default that sends one request
}

// sender is the body of a Go step.
type sender func(ctx context.Context, t task, url string) (resource, error)

type task = oneeffect.Task[payload]

type payload struct {
	Order string `json:"order"`
	After string `json:"after,omitempty"`
}

type resource struct {
	ID     string      `json:"id"`
	State  string      `json:"state,omitempty"`
	Amount json.Number `json:"amount,omitempty"`
	Note   string      `json:"note,omitempty"`
}

func (r resource) ResultRef() string { return r.ID }

func steps(s ...step) handler { return handler{steps: s} }

func (h handler) single() bool { return len(h.steps) == 1 }

func (s step) url() string {
	if s.version == "" {
		return apiURL + "/" + s.name
	}
	return apiURL + "/" + s.name + "?version=" + s.version
}

// fields are the entries of a YAML mapping.
type fields []string

func (f *fields) add(wanted bool, format string, args ...any) {
	if wanted {
		*f = append(*f, fmt.Sprintf(format, args...))
	}
}

// yaml returns the handler's entry in handlers.yaml.
func (h handler) yaml(taskType string) string {
	lines := fields{"- type: " + taskType}
	var retry, limits fields
	retry.add(h.attempts > 0, "attempts: %d", h.attempts)
	retry.add(h.backoff > 0, "backoff: %[1]v..%[1]v", h.backoff)
	limits.add(h.concurrency > 0, "concurrency: %d", h.concurrency)
	limits.add(h.perMinute > 0, "rate: %d/m", h.perMinute)
	lines.add(retry != nil, "retry: { %s }", strings.Join(retry, ", "))
	lines.add(limits != nil, "limits: { %s }", strings.Join(limits, ", "))
	if h.single() {
		lines = append(lines, h.steps[0].yaml()...)
	} else {
		lines = append(lines, "steps:")
		for _, s := range h.steps {
			lines = append(lines, "- name: "+s.name+"\n    "+strings.Join(s.yaml(), "\n    "))
		}
	}
	return strings.Join(lines, "\n  ") + "\n"
}

func (s step) yaml() []string {
	if s.send != nil && s.response == "" {
		panic("the scenario must declare that it needs severalRequests")
	}
	lines := fields{"request:", fmt.Sprintf("  url: %q", s.url())}
	base := apiURL + "/" + s.name
	lines.add(s.timeout > 0, "  timeout: %v", s.timeout)
	lines.add(s.after != "", "  json: '{order: .payload.order, after: .steps.%s.value.id}'", s.after)
	lines.add(s.request != "", "  %s", s.request)
	lines.add(s.idempotent, "idempotency: { honoured: true, window: %v, replayedHeader: Idempotent-Replayed }", keyWindow)
	lines.add(!s.idempotent && !s.readOnly, "idempotency: { honoured: false, retryIfNotApplied: %t }", s.waits)
	lines.add(s.readOnly, "readOnly: true")
	lines.add(s.lookup, `lookup: { url: "%s/lookup?order={{ .payload.order }}", found: '.status == 200' }`, base)
	lines.add(s.health, "health: %s/health", base)
	lines.add(s.polls, `poll: { done: '.body.state == "done"', failed: '.status == 422 or .body.state == "failed"' }`)
	lines.add(s.oauth2, "auth: { oauth2: { tokenUrl: %s/token, clientId: shop, clientSecret: not-a-secret } }", apiURL)
	lines.add(s.response != "", "response: { %s }", s.response)
	lines.add(s.when != "", "when: '%s'", s.when)
	if s.undo != nil {
		lines = append(lines, "compensate:", "  name: "+s.undo.name)
		for _, line := range s.undo.yaml() {
			lines = append(lines, "  "+line)
		}
	}
	return append(lines, "result: /id")
}

// register declares the handler in Go.
func (h handler) register(w *oneeffect.Worker, taskType string) {
	var opts []oneeffect.Option
	if h.attempts > 0 {
		opts = append(opts, oneeffect.WithAttempts(h.attempts))
	}
	if h.backoff > 0 {
		opts = append(opts, oneeffect.WithBackoff(h.backoff, h.backoff))
	}
	if h.concurrency > 0 {
		opts = append(opts, oneeffect.WithConcurrency(h.concurrency))
	}
	if h.perMinute > 0 {
		opts = append(opts, oneeffect.WithRate(h.perMinute, time.Minute))
	}
	if slices.ContainsFunc(h.steps, func(s step) bool { return s.undo != nil || s.readOnly }) {
		h.workflow = h.asWorkflow(w)
	}
	if h.workflow != nil {
		oneeffect.HandleWorkflow(w, taskType, h.workflow, opts...)
		return
	}
	if s := h.steps[0]; h.single() {
		oneeffect.Handle(w, taskType, s.idempotency(), s.call(nil), append(opts, s.options(w)...)...)
		return
	}
	declared, earlier := oneeffect.HandleSteps[payload](w, taskType, opts...), map[string]oneeffect.Step[payload, resource]{}
	for _, s := range h.steps {
		earlier[s.name] = oneeffect.AddStep(declared, s.name, s.idempotency(), s.call(earlier), s.options(w)...)
	}
}

// asWorkflow returns the Go equivalent of YAML steps with compensations.
func (h handler) asWorkflow(w *oneeffect.Worker) func(*flow) (resource, error) {
	return func(wf *flow) (last resource, err error) {
		results := map[string]resource{}
		bind := func(s step) func(context.Context, task) (resource, error) {
			after := results[s.after].ID
			s.after = ""
			return func(ctx context.Context, t task) (resource, error) {
				t.Payload.After = after
				return s.call(nil)(ctx, t)
			}
		}
		for _, s := range h.steps {
			if last, err = oneeffect.RunStep(wf, s.name, s.idempotency(), bind(s), s.options(w)...); err != nil {
				return last, err
			}
			if results[s.name] = last; s.undo != nil {
				undo := bind(*s.undo)
				wf.Compensate(s.undo.name, s.undo.idempotency(), func(ctx context.Context, t task) error {
					_, err := undo(ctx, t)
					return err
				}, s.undo.undoOptions()...)
			}
		}
		return last, nil
	}
}

// undoOptions returns the options for a compensation: RetryIfNotApplied, and a lookup that returns no value.
func (s step) undoOptions() (opts []oneeffect.Option) {
	if s.waits {
		opts = append(opts, oneeffect.RetryIfNotApplied())
	}
	if !s.lookup {
		return opts
	}
	return append(opts, oneeffect.WithLookup(func(ctx context.Context, t task) (struct{}, bool, error) {
		_, found, err := get(ctx, t.HTTPClient, apiURL+"/"+s.name+"/lookup?order="+t.Payload.Order)
		return struct{}{}, found, err
	}))
}

func (s step) idempotency() oneeffect.Idempotency {
	if s.readOnly {
		return oneeffect.ReadOnly()
	}
	if s.idempotent {
		return oneeffect.Idempotent(keyWindow)
	}
	return oneeffect.AtMostOnce()
}

func (s step) call(earlier map[string]oneeffect.Step[payload, resource]) func(context.Context, task) (resource, error) {
	if s.polls || s.oauth2 || s.when != "" {
		panic("the scenario must declare that it needs polling, accessTokens or conditions")
	}
	return func(ctx context.Context, t task) (resource, error) {
		if s.send != nil {
			return s.send(ctx, t, s.url())
		}
		if s.after != "" {
			previous, err := earlier[s.after].Result(t)
			if err != nil {
				return resource{}, err
			}
			t.Payload.After = previous.ID
		}
		return oneeffect.PostJSON[resource](ctx, t, s.url(), t.Payload)
	}
}

func (s step) options(w *oneeffect.Worker) (opts []oneeffect.Option) {
	base := apiURL + "/" + s.name
	if s.timeout > 0 {
		opts = append(opts, oneeffect.WithTimeout(s.timeout))
	}
	if s.waits {
		opts = append(opts, oneeffect.RetryIfNotApplied())
	}
	if s.version != "" {
		opts = append(opts, oneeffect.WithVersion(s.version))
	}
	if s.lookup {
		opts = append(opts, oneeffect.WithLookup(func(ctx context.Context, t task) (resource, bool, error) {
			return get(ctx, t.HTTPClient, base+"/lookup?order="+t.Payload.Order)
		}))
	}
	if s.health {
		opts = append(opts, oneeffect.WithHealthCheck(func(ctx context.Context) error {
			_, _, err := get(ctx, w.HTTPClient(), base+"/health")
			return err
		}))
	}
	return opts
}

// get reads a resource. A 404 is not an error.
func get(ctx context.Context, c *http.Client, url string) (r resource, found bool, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return r, false, err
	}
	resp, err := c.Do(req)
	if err == nil && resp.StatusCode == http.StatusNotFound {
		return r, false, resp.Body.Close()
	}
	if err := oneeffect.CheckResponse(resp, err); err != nil {
		return r, false, err
	}
	defer resp.Body.Close()
	err = json.NewDecoder(resp.Body).Decode(&r)
	return r, true, err
}
