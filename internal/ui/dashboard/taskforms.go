package dashboard

import (
	"cmp"
	"crypto/rand"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"oneeffect/internal/core/shape"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
)

// field is a hidden field of a form.
type field struct{ Name, Value string }

// formNames has the name of each action's form. Except for "assert" and "wake", it is also the last part of its path.
var formNames = map[advice.Action]string{
	advice.Signal: "signal", advice.Wake: "wake", advice.Resume: "resume", advice.Replay: "replay", advice.Assert: "assert",
	advice.Repair: "repair", advice.Resolve: "resolve", advice.Cancel: "cancel", advice.Discard: "discard", advice.Pause: "pause",
}

// pathOf returns the last part of the path to which a step's form is posted.
func pathOf(s advice.Step) string {
	return cmp.Or(map[advice.Action]string{advice.Assert: "replay", advice.Wake: "signal"}[s.Do], formNames[s.Do])
}

// stepForm is a step of the advice, with the form or link that takes it.
type stepForm struct {
	advice.Step
	Of       task
	Name, ID string // empty if the step has no form; ID is unique on the task's page
	Address  string // where the form is posted, or where the link leads
	Hidden   []field
	Rejected bool
	entered  url.Values
}

// Forms returns the task's steps. A step has a form only if the user may take it.
func (t task) Forms() (forms []stepForm) {
	seen := map[string]int{}
	for _, step := range t.Advise() {
		f := stepForm{Step: step, Of: t}
		address, hidden := t.target(step)
		switch name := formNames[step.Do]; {
		case name == "" || !t.IsAboutTask(step):
			f.Address = address
		case t.CanOperate && address != "":
			f.Name, f.ID = name, strings.TrimSuffix(fmt.Sprint(t.idPrefix, name, "-", seen[name]), "-0")
			f.Address, f.Hidden = address, append(hidden, field{"form", f.ID})
			seen[name]++
			f.retain(t.rejected)
		}
		forms = append(forms, f)
	}
	return forms
}

// retain fills the form with what the user entered, if it is the one that was rejected.
func (f *stepForm) retain(rejected rejectedForm) {
	if rejected.problem != nil && cmp.Or(rejected.form.Get("form"), rejected.action) == f.ID {
		f.Rejected, f.entered = true, rejected.form
	}
}

// Value returns what the user entered in a rejected form, so that it need not be retyped.
func (f stepForm) Value(name string) string { return f.entered.Get(name) }

// IsChoice reports whether the form is open from the start, because the task waits for exactly this decision.
func (f stepForm) IsChoice() bool {
	return f.Name != "" && slices.Contains([]advice.Condition{advice.EffectFound, advice.EffectMissing, advice.AwaitsSignal}, f.When)
}

// Label returns the title of the form, such as "Replay".
func (f stepForm) Label() string {
	label := strings.ToUpper(f.Name[:1]) + f.Name[1:]
	if f.Do == advice.Resolve && f.All {
		return label + " all steps"
	} else if f.When == advice.ValueWrong {
		return "Correct the value"
	} else if f.Do == advice.Assert {
		return "Replay anyway"
	} else if f.SameDownstream {
		return "Replay at the new address"
	}
	return label
}

// IsCheck reports whether the step is to look for a call in the downstream.
func (f stepForm) IsCheck() bool { return f.Do == advice.Check }

// OffersNewKey reports whether the replay form offers a new idempotency key. That can help if the downstream has stored
// its rejection under the old key.
func (t task) OffersNewKey() bool {
	sent, recorded := wire.SentFor(t.Sent, t.FailedStep)
	return t.Offers.NewKey && t.FailedWith(message.DownstreamRejected) && (!recorded || sent.Key != "")
}

// SignalKey returns the signal form's idempotency key, so that submitting the form twice sends one signal. After a
// 5xx error the same key is used again, because the signal may have been stored.
func (f stepForm) SignalKey() string {
	if f.Rejected && f.Of.rejected.problem.Status >= http.StatusInternalServerError {
		return cmp.Or(f.Value("key"), rand.Text())
	}
	return cmp.Or(f.Key, rand.Text())
}

// valueField is the form field in which an operator enters the JSON value of a resolve or a signal.
type valueField struct {
	Example string // an example of the JSON that the handler expects; empty if it accepts any value
	Text    string

	OfferUnchanged bool // show the checkbox "Use the example unchanged"
	OfferForce     bool // show the checkbox that forces a value which may not fit the example
	Unchanged      bool // the rejected form had "Use the example unchanged" selected
}

// ValueField prefills a form's value with an example of the JSON that the handler expects. A signal form shows the
// option "Use the example unchanged" from the start, because an example such as false can be the real value. A
// resolve form shows that option only after the form was rejected, because the example is seldom a step's real
// result.
func (f stepForm) ValueField() valueField {
	signal, example := f.Do == advice.Signal, shape.Example{JSON: f.Example}
	v := valueField{Example: example.JSON, Text: example.JSON, OfferUnchanged: (signal || f.Rejected) && example.HasValues()}
	if !f.Rejected || signal && !f.EnteredJSON() {
		return v
	}
	v.Text, v.Unchanged = f.Value("value"), f.Value("unchanged") == "yes"
	if text := jsontext.Value(strings.TrimSpace(v.Text)); len(text) > 0 && !text.IsValid() {
		return v
	}
	switch step := f.Value("step"); {
	case signal:
		v.OfferForce = wire.CheckSignal(f.Of.Expected, strings.TrimSpace(f.Value("name")), []byte(v.Text)) != nil
	case step != "" && step != f.Args.Step: // the expected JSON is known only for the advised step, so this value cannot be checked
		v.OfferForce = v.Text != ""
	default:
		v.OfferForce = example.CheckInput([]byte(v.Text)) != nil
	}
	return v
}

// errUnedited rejects a form whose value is still the prefilled example.
var errUnedited = invalid("the value is still the example, so nothing was changed: edit it, or select “Use the example unchanged” if you mean these values")

// exampleOf returns the example JSON with which the form's value field was prefilled.
func exampleOf(form url.Values) shape.Example { return shape.Example{JSON: form.Get("example")} }

// readValue returns the JSON in the field "value" of a resolve or signal form, or nil if that field is empty.
func readValue(form url.Values) (jsontext.Value, error) {
	value := jsontext.Value(strings.TrimSpace(form.Get("value")))
	if len(value) == 0 {
		return nil, nil
	}
	if !value.IsValid() {
		return nil, invalid(`the value is not JSON: enter it as in ` + cmp.Or(form.Get("example"), `{"id": "ch_1"}`))
	}
	if exampleOf(form).IsCopy(value) && form.Get("unchanged") != "yes" {
		return nil, errUnedited
	}
	return value, nil
}

// readResolve reads the resolve form.
func readResolve(form url.Values) (tasks.ResolveRequest, error) {
	value, err := readValue(form)
	r := tasks.ResolveRequest{Ref: form.Get("resultRef"), Value: value, All: form.Get("all") == "yes", Force: form.Get("force") == "yes"}
	if r.All && (err == nil || errors.Is(err, errUnedited)) { // no later step reads the value, so its fields need no check
		return r, tasks.CheckResolve(r)
	}
	r.Step, r.Force = form.Get("step"), r.Force || form.Get("unchanged") == "yes" && exampleOf(form).IsCopy(value)
	if misfit := exampleOf(form).CheckInput(value); err == nil && misfit != nil && !r.Force && r.Step == form.Get("exampleStep") {
		return r, unexpectedValue(misfit)
	}
	return r, cmp.Or(err, tasks.CheckResolve(r))
}

// readSignal reads the signal form.
func readSignal(form url.Values) (s tasks.SignalRequest, err error) {
	s = tasks.SignalRequest{Name: strings.TrimSpace(form.Get("name")), Key: form.Get("key"), Force: form.Get("force") == "yes", Strict: true}
	if err := message.CheckSignal(s.Name); err != nil {
		return s, invalid(err.Error())
	}
	if fields := fieldsOf(s.Name, form.Get("example"), form); fields != nil && !form.Has("value") {
		s.Value, err = fields.value()
		return s, err
	}
	if s.Value, err = readValue(form); s.Value == nil {
		s.Value = jsontext.Value("null")
	}
	return s, err
}

// unexpectedValue returns the form's error for a value that lacks the expected fields. The error points to the
// checkbox that accepts the value anyway.
func unexpectedValue(err error) *problem {
	return invalid(err.Error() + ", or select “Use this value anyway”")
}

// readPayload returns the new JSON payload from the form with which an operator repairs an execution.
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
