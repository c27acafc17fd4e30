package dashboard

import (
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"

	"oneeffect/internal/message"
	"oneeffect/internal/wire"

	"github.com/go-json-experiment/json/jsontext"
)

// field is a hidden field of a form.
type field struct{ Name, Value string }

// taskForm is one form of a task's page.
type taskForm struct {
	Address  string
	Hidden   []field
	Rejected bool
	entered  url.Values
}

// Form returns the form of an action. "assert" is the replay that asserts that nothing was applied.
func (t task) Form(name string) taskForm {
	action, asserts := name, name == "assert"
	if asserts {
		action = "replay"
	}
	f := taskForm{Address: t.address(action), Hidden: t.hidden()}
	if t.rejected.action == action && t.rejected.form.Has("assertNothingApplied") == asserts {
		f.Rejected, f.entered = true, t.rejected.form
	}
	return f
}

// Value returns what the user entered in a rejected form, so that it need not be retyped.
func (f taskForm) Value(name string) string { return f.entered.Get(name) }

// CanComplete reports whether a resolve may complete the task.
func (t task) CanComplete() bool {
	return t.WorkflowResolve == nil || !t.WorkflowResolve.Compensating
}

// OffersNewKey reports whether a new key can change the result of a replay.
func (t task) OffersNewKey() bool {
	sent, recorded := wire.SentFor(t.Sent, t.FailedStep)
	return t.Offers.NewKey && t.FailedWith(message.DownstreamRejected) && (!recorded || sent.Key != "")
}

// SignalKey is the idempotency key of the signal form, so that submitting it twice signals
// once. After an outage the key stays, because the signal may have been stored.
func (t task) SignalKey() string {
	if key := t.Form("signal").Value("key"); key != "" && t.rejected.problem.Status >= http.StatusInternalServerError {
		return key
	}
	return rand.Text()
}

// valueField is the JSON value of a resolve or a signal.
type valueField struct {
	Example string // empty if any value fits
	Text    string
	Force   bool // the form was rejected for this value, and may be forced
}

// ValueField prefills the value of a form with the JSON that the handler expects.
func (t task) ValueField(action string) (v valueField) {
	v.Example = t.Example(action == "signal")
	v.Text = v.Example
	if f := t.Form(action); f.Rejected {
		v.Text, v.Force = f.Value("value"), strings.HasSuffix(t.rejected.problem.Detail, "force the "+action)
	}
	return v
}

// isUneditedExample reports whether a form still has the zero values that it was prefilled with.
func isUneditedExample(form url.Values) bool {
	example, value := jsontext.Value(form.Get("example")), jsontext.Value(form.Get("value"))
	return example.Canonicalize() == nil && value.Canonicalize() == nil && string(example) == string(value) && string(value) != "{}"
}

// readResolve reads the resolve form of either kind of task.
func readResolve(form url.Values) (wire.ResolveOptions, error) {
	r := wire.ResolveOptions{Reason: form.Get("reason"), ResultRef: form.Get("resultRef"), All: form.Get("all") == "yes", Force: form.Get("force") == "yes"}
	if !r.All {
		r.Step = form.Get("step")
	}
	switch value, unedited := strings.TrimSpace(form.Get("value")), isUneditedExample(form); {
	case value == "", unedited && r.All: // no step is left to read it
	case !jsontext.Value(value).IsValid():
		return r, invalid(`the value is not JSON: enter it as in {"id": "ch_1"}, or leave it empty`)
	case unedited && !r.Force:
		return r, invalid("the value is still the example, so later steps would read empty fields: enter what the downstream has, or force the resolve")
	default:
		r.Value = []byte(value)
	}
	return r, nil
}

// readPayload reads the repair form of an execution.
func readPayload(form url.Values) ([]byte, error) {
	payload := jsontext.Value(strings.TrimSpace(form.Get("payload")))
	if err := payload.Compact(); err != nil {
		return nil, invalid("the payload is not JSON: " + err.Error())
	}
	if payload.Kind() == 'n' {
		return nil, invalid("the payload is null: enter the corrected payload, or {} for an empty one")
	}
	return payload, nil
}
