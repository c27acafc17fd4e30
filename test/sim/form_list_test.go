package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"oneeffect"
)

// vendorStep describes a step of a task type. The step calls the simulated downstream's endpoint of the same name.
type vendorStep struct {
	name            string
	idempotent      bool
	atLeastOnce     bool          // the step is not idempotent, and may repeat its effect
	waits           bool          // the step is not idempotent, and declares RetryIfNotApplied
	polled          bool          // the downstream responds with 202 and an operation to poll
	retried         bool          // the handler repeats a failed request, as an SDK does
	items           int           // how many requests one call of the step makes, each with its own effect
	unchecked       bool          // the handler of a non-idempotent step declares no health check
	lookup          bool          // the step has a lookup
	window, timeout time.Duration // if zero, the constants keyWindow and callTimeout apply
	condition       string        // the "success" or "rejected" condition for a YAML handler's response
}

// Typical jq conditions with which a YAML handler classifies a response. They test only the body, so an error from
// a gateway can satisfy them by accident.
const (
	succeedsWithoutError = `success: '.body.error == null'`
	rejectedWithError    = `rejected: '.body.error != null'`
)

// reportsError reports whether the simulated downstream puts the field "error" in a response with this status. The
// statuses are chosen to suit the step's YAML condition, which must classify the response correctly.
func (s vendorStep) reportsError(status int) bool {
	if s.condition == rejectedWithError {
		return status == http.StatusPaymentRequired || status == http.StatusForbidden
	}
	return status >= http.StatusBadRequest
}

var (
	chargeStep = vendorStep{name: "charge", idempotent: true, items: 1, condition: succeedsWithoutError}
	shipStep   = vendorStep{name: "ship", idempotent: true, items: 1, condition: rejectedWithError}
	mailStep   = vendorStep{name: "mail", items: 1, condition: rejectedWithError}
	exportStep = vendorStep{name: "export", idempotent: true, polled: true, items: 1}
	renderStep = vendorStep{name: "render", polled: true, items: 1}
	refundStep = vendorStep{name: "refund", idempotent: true, retried: true, items: 1}
	textStep   = vendorStep{name: "text", retried: true, items: 1}
	basketStep = vendorStep{name: "basket", idempotent: true, items: 3}
)

var vendorSteps = []vendorStep{chargeStep, shipStep, mailStep, exportStep, renderStep, refundStep, textStep, basketStep}

// listTypes has the steps of each task type that is a fixed list of steps.
var listTypes = map[string][]vendorStep{
	"payment": {chargeStep},
	"letter":  {mailStep},
	"order":   {chargeStep, shipStep},
	"parcel":  {chargeStep, mailStep, shipStep},
	"invite":  {mailStep, chargeStep},
	"report":  {exportStep, shipStep},
	"poster":  {renderStep},
	"return":  {refundStep, shipStep},
	"alert":   {textStep},
	"cart":    {basketStep, shipStep},
}

// Only YAML handlers can poll, and only Go handlers can make several requests in a step.
var (
	yamlTypes = []string{"payment", "letter", "order", "parcel", "invite", "report", "poster"}
	goTypes   = []string{"payment", "letter", "order", "parcel", "invite", "return", "alert", "cart"}
)

const (
	callTimeout  = 25 * time.Second
	callAttempts = 3
)

func (s vendorStep) keyWindow() time.Duration { return cmp.Or(s.window, keyWindow) }

func (s vendorStep) callTimeout() time.Duration { return cmp.Or(s.timeout, callTimeout) }

func (s vendorStep) checked() bool { return !s.idempotent && !s.atLeastOnce && !s.unchecked }

func (s vendorStep) url() string { return "http://" + s.name + ".example/" }

// The features whose task types are a fixed list of steps, declared in Go or in YAML.
const (
	goLists   = "go-lists"
	yamlLists = "yaml-lists"
)

func init() {
	register(listFeature(goLists, "go", goTypes, func(_ *simulation, w *workerSetup, name string, t *taskType) {
		w.register = append(w.register, func(worker *oneeffect.Worker) { registerGoList(worker, name, t) })
	}))
	register(listFeature(yamlLists, "yaml", yamlTypes, func(_ *simulation, w *workerSetup, name string, t *taskType) {
		w.config.HandlersYAML = append(w.config.HandlersYAML, t.inVersion(yamlList(name, t))...)
	}))
}

func listFeature(name, prefix string, types []string, declare func(*simulation, *workerSetup, string, *taskType)) feature {
	return feature{
		name: name, chance: 0.55, steady: true, stage: stageForms,
		generate: func(c *choice) {
			for n := range 2 + c.IntN(4) {
				list := oneOf(c, types...)
				c.plan.Types[prefix+"."+list] = &taskType{Form: name, Steps: listTypes[list]}
				c.submit(fmt.Sprint(prefix, n), prefix+"."+list, c.time(0, 10*time.Minute))
			}
		},
		form: &taskForm{declare: declare, effects: listEffects, ended: func(taskReport) bool { return false }, investigate: (*advisedOperator).investigateList},
	}
}

func listEffects(p *plan, t *taskSpec) (all []plannedEffect) {
	for _, s := range p.typeOf(t.ID).Steps {
		for item := range s.items {
			all = append(all, plannedEffect{s, item})
		}
	}
	return all
}

// yamlList declares a task type. Each later step passes on the id that the step before it returned.
func yamlList(name string, t *taskType) string {
	var file strings.Builder
	fmt.Fprintf(&file, "- type: %s\n%s", name, t.yamlLimits()+t.yamlLabels())
	if slices.ContainsFunc(t.Steps, func(s vendorStep) bool { return s.idempotent || s.atLeastOnce }) {
		fmt.Fprintf(&file, "  retry: { attempts: %d, backoff: 2s..1m }\n", callAttempts)
	}
	if len(t.Steps) == 1 {
		return file.String() + t.Steps[0].yaml("  ", "null")
	}
	file.WriteString("  steps:\n")
	after := "null"
	for _, s := range t.Steps {
		fmt.Fprintf(&file, "    - name: %s\n%s", s.name, s.yaml("      ", after))
		after = ".steps." + s.name + ".value.id"
	}
	return file.String()
}

func (t *taskType) yamlLimits() string {
	var limits []string
	if t.FleetRate.Calls > 0 {
		limits = append(limits, fmt.Sprintf("fleetRate: %d/%.0fs", t.FleetRate.Calls, t.FleetRate.Period.Seconds()))
	}
	if t.PerTenant > 0 {
		limits = append(limits, fmt.Sprintf("tenant: '.payload.for[-1:]', tenantConcurrency: %d", t.PerTenant))
	}
	if limits == nil {
		return ""
	}
	return "  limits: { " + strings.Join(limits, ", ") + " }\n"
}

func (s vendorStep) yaml(indent, after string) string {
	fields := []string{fmt.Sprintf(`request: { url: %q, timeout: %v, json: '{for: .payload.for, after: %s}' }`, s.url(), s.callTimeout(), after), "result: /id"}
	if s.idempotent {
		fields = append(fields, fmt.Sprintf("idempotency: { honoured: true, window: %v, replayedHeader: Idempotent-Replayed }", s.keyWindow()))
	} else {
		fields = append(fields, fmt.Sprintf("idempotency: { honoured: false, atLeastOnce: %t, retryIfNotApplied: %t }", s.atLeastOnce, s.waits))
	}
	if s.checked() {
		fields = append(fields, "health: "+s.url()+"health")
	}
	if s.condition != "" {
		fields = append(fields, "response: { "+s.condition+" }")
	}
	if s.lookup {
		url := s.url() + "effects?for={{ .payload.for }}&id=" + effectID("{{ .payload.for }}", s.name, 0)
		fields = append(fields, fmt.Sprintf(`lookup: { url: %q, found: '.body.id != ""', result: /id }`, url))
	}
	if s.polled {
		fields = append(fields, `poll: { done: '.body.status == "Succeeded"', failed: '.body.status == "Failed"' }`)
	}
	return indent + strings.Join(fields, "\n"+indent) + "\n"
}

// vendorRequest is a task's payload, and the body of its requests.
type vendorRequest struct {
	For   string `json:"for"`
	After string `json:"after,omitzero"`
	Item  int    `json:"item,omitzero"`
	Rev   int    `json:"rev,omitzero"`  // how often the payload was repaired
	Name  string `json:"name,omitzero"` // the step's name; set only by a workflow's step or a compensation

	Secret string `json:"secret,omitzero"` // set only by callInTransaction
}

type vendorResult struct {
	ID     string `json:"id"`
	Status string `json:"status,omitzero"`
	Error  string `json:"error,omitzero"`
	Pad    string `json:"pad,omitzero"` // see taskSpec.padding
}

type goTask = oneeffect.Task[vendorRequest]

// options returns the options with which a Go handler of the type is registered.
func (t *taskType) options() []oneeffect.Option {
	options := []oneeffect.Option{oneeffect.WithTimeout(callTimeout), oneeffect.WithAttempts(callAttempts), oneeffect.WithBackoff(2*time.Second, time.Minute)}
	if t.Deadline > 0 {
		options = append(options, oneeffect.WithDeadline(t.Deadline))
	}
	if t.FleetRate.Calls > 0 {
		options = append(options, oneeffect.WithFleetRate(t.FleetRate.Calls, t.FleetRate.Period))
	}
	if t.PerTenant > 0 {
		options = append(options, oneeffect.WithTenant(func(r vendorRequest) string { return tenantOf(r.For) }, t.PerTenant))
	}
	if t.Previous {
		options = append(options, oneeffect.Previous())
	}
	if t.Numbered && t.Renamed {
		options = append(options, oneeffect.WithVersion("2"))
	}
	if t.Labelled {
		options = append(options, oneeffect.WithLabels(revisionLabel))
	}
	return options
}

// registerGoList declares a task type through the Go API, as yamlList does in YAML.
func registerGoList(w *oneeffect.Worker, name string, list *taskType) {
	if len(list.Steps) == 1 && !list.Renamed {
		idempotency, options := list.Steps[0].declaration(w, 0)
		oneeffect.Handle(w, name, idempotency, list.Steps[0].call, append(list.options(), options...)...)
		return
	}
	handler := oneeffect.HandleSteps[vendorRequest](w, name, list.options()...)
	previous := func(goTask) (vendorResult, error) { return vendorResult{}, nil }
	for n, s := range list.Steps {
		stepName := s.name
		if n == 0 && list.Renamed {
			stepName += renamed
		}
		idempotency, options := s.declaration(w, 0)
		input := previous
		previous = oneeffect.AddStep(handler, stepName, idempotency, func(ctx context.Context, t goTask) (vendorResult, error) {
			before, err := input(t)
			if err != nil {
				return vendorResult{}, err
			}
			t.Payload.After = before.ID
			return s.call(ctx, t)
		}, options...).Result
	}
}

// declaration returns the idempotency and options with which a Go handler declares the step. The item number tells
// the step's lookup which effect to search for.
func (s vendorStep) declaration(w *oneeffect.Worker, item int) (_ oneeffect.Idempotency, options []oneeffect.Option) {
	if s.timeout > 0 {
		options = append(options, oneeffect.WithTimeout(s.timeout))
	}
	if s.waits {
		options = append(options, oneeffect.RetryIfNotApplied())
	}
	if s.lookup {
		options = append(options, oneeffect.WithLookup(lookupOf(s, item)))
	}
	if s.idempotent {
		return oneeffect.Idempotent(s.keyWindow()), options
	}
	if s.atLeastOnce {
		return oneeffect.AtLeastOnce(), options
	}
	if s.unchecked {
		return oneeffect.AtMostOnce(), options
	}
	return oneeffect.AtMostOnce(), append(options, oneeffect.WithHealthCheck(func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url()+"health", nil)
		if err != nil {
			return err
		}
		response, err := w.HTTPClient().Do(request)
		if err := oneeffect.CheckResponse(response, err); err != nil {
			return err
		}
		return response.Body.Close()
	}))
}

// call makes s.items requests, each for a separate effect. It stops at the first error, as a user's loop would.
func (s vendorStep) call(ctx context.Context, t goTask) (result vendorResult, err error) {
	if s.retried {
		return s.callLikeAnSDK(ctx, t)
	}
	if s == bookStep {
		return callInTransaction(ctx, t)
	}
	for n := 0; n < s.items && err == nil; n++ {
		item := t
		if item.Payload.Item = n; n > 0 {
			item.IdempotencyKey += fmt.Sprint("/", n)
		}
		result, err = oneeffect.PostJSON[vendorResult](ctx, item, s.url(), item.Payload)
	}
	return result, err
}

// callLikeAnSDK repeats a request twice after no response, 409 or 5xx, and reports only the last response.
func (s vendorStep) callLikeAnSDK(ctx context.Context, t goTask) (result vendorResult, err error) {
	body, err := json.Marshal(t.Payload)
	if err != nil {
		return result, err
	}
	for try := 1; ; try++ {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url(), strings.NewReader(string(body)))
		if err != nil {
			return result, err
		}
		if t.IdempotencyKey != "" {
			request.Header.Set("Idempotency-Key", t.IdempotencyKey)
		}
		response, err := t.HTTPClient.Do(request)
		again := err != nil || response.StatusCode == http.StatusConflict || response.StatusCode >= http.StatusInternalServerError
		if err = oneeffect.CheckResponse(response, err); err == nil {
			return result, errors.Join(json.NewDecoder(response.Body).Decode(&result), response.Body.Close())
		}
		if !again || try == 3 || ctx.Err() != nil {
			return result, err
		}
		time.Sleep(time.Duration(try) * 500 * time.Millisecond)
	}
}
