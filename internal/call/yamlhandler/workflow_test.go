package yamlhandler

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

const aCall = `request: {url: "http://h/"}, idempotency: {honoured: true}`

// stepsFile returns a handler whose steps start on line 3, one to a line.
func stepsFile(steps ...string) string {
	return "- type: t\n  steps:\n  - {" + strings.Join(steps, "}\n  - {") + "}\n"
}

// Invariant yamlhandler/D5: all errors in a handlers file are reported at once, each with its line.
func TestWorkflow_ProblemsAreReportedWithTheirLines(t *testing.T) {
	const a, b = "name: a, " + aCall, "name: b, " + aCall
	const undo = ", compensate: {" + aCall + "}"
	for text, want := range map[string]string{
		stepsFile(a, b+`, when: `):                         "error line 4: when has no value",
		stepsFile(a, b+`, when: ""`):                       "error line 4: when has no value",
		stepsFile(a, b+`, when: "{{ .payload.x }}"`):       "error line 4: when is one jq expression",
		stepsFile(a, b+`, when: ".payload.x >"`):           "error line 4: invalid jq expression",
		stepsFile(a, b+`, when: ".amount > 0"`):            "did you mean .payload.amount?",
		stepsFile(a, b+`, when: ".firstCallAt"`):           "error line 4: .firstCallAt",
		stepsFile(a, b+`, when: "now > 0"`):                "now is not available",
		stepsFile(a, b+`, when: ".steps.b.ref"`):           "error line 4: .steps.b does not name an earlier step",
		stepsFile(a, b+`, when: '.steps["a-a"].ref'`):      "error line 4: .steps.a-a does not name an earlier step",
		stepsFile(a, b+`, when: 'def f: .; .steps.aa'`):    "error line 4: .steps.aa does not name an earlier step",
		stepsFile(a, b+`, when: '.payload.x[0].steps.aa'`): "",
		stepsFile(a, b+`, when: 'try .steps["x"]'`):        "error line 4: .steps.x does not name an earlier step",
		stepsFile(a, b+`, when: 'try ".steps.x"'`):         "",
		stepsFile(a, b+`, if: "true"`):                     "error line 4: unknown field if: write when",
		stepsFile(a+`, rollback: {}`, b):                   "error line 3: unknown field rollback: write compensate",
		"- {type: t, when: 'true', " + aCall + "}":         "error line 1: unknown field when … step",
		stepsFile(a+`, compensate: `, b):                   "error line 3: compensate has no value",
		stepsFile(a+`, compensate: b`, b):                  "error line 3: steps[0].compensate must be a mapping",
		stepsFile(a+`, compensate: {when: "true"}`, b):     "error line 3: unknown field when … step",

		stepsFile(a+`, compensate: {request: {url: "http://h/"}}`, b):  "error line 3: idempotency: { honoured: true or false } is missing",
		stepsFile(a+`, compensate: {name: "x/y", `+aCall+`}`, b):       "error line 3: compensate: step contains '/'",
		stepsFile(a+`, compensate: {`+b+`}`, b):                        "error line 3: step b is declared twice",
		stepsFile("name: "+strings.Repeat("a", 20)+", "+aCall+undo, b): "set compensate.name",
		stepsFile(a, b+undo):                                                    "warning line 4: this compensation never runs",
		stepsFile(a+`, auth: "file:token"`+undo, b):                             "warning line 3: compensate … auth",
		stepsFile(a+`, when: "${FLAG}"`+undo, b+", when: false"):                "",
		stepsFile(a+`, compensate: {`+reading(".steps.a.ref")+`}`, b):           "",
		stepsFile(a+`, compensate: {`+reading(".steps.b.ref")+`}`, b):           "warning line 3: .steps.b does not name an earlier step",
		stepsFile(a+`, when: "true"`, "name: b, "+reading(".steps.a.ref")):      "warning line 4: .steps.a … null … skipped",
		stepsFile(a+`, when: "true"`, "name: b, "+reading(".steps.a.ref // 0")): "",

		stepsFile(a, "name: b, "+sending(`.steps["x"].ref`)):                                   "warning line 4: .steps.x does not name an earlier step",
		stepsFile(a, "name: b, "+sending(`.payload.list[0].steps.x`)):                          "",
		stepsFile(a+`, when: "true"`, "name: b, "+sending(`.steps["a"].ref`)):                  "warning line 4: .steps.a is null if",
		stepsFile(a+`, when: "true"`, "name: b, "+sending(`"https://h/\(.steps.a.ref)"`)):      "warning line 4: .steps.a is null if",
		stepsFile(a+`, when: "true"`, "name: b, "+sending(`{a: .steps.a.ref, b: (.id // 0)}`)): "warning line 4: .steps.a is null if",
	} {
		var got string
		text = strings.ReplaceAll(text, "idempotency:", "result: /id, idempotency:")
		if declared, err := ReadHandlers(strings.NewReader(text), func(string) string { return "true" }); err != nil {
			got = "error " + strings.TrimPrefix(err.Error(), "read handlers: ")
		} else if warnings := declared[0].Warnings; len(warnings) > 0 {
			got = "warning " + strings.Join(warnings, "\n")
		}
		if !names(got, want) || want == "" && got != "" {
			t.Errorf("%s\ngot  %s\nwant %s", text, got, want)
		}
	}
}

func sending(body string) string {
	return `request: {url: "http://h/", json: '` + body + `'}, idempotency: {honoured: true}`
}

func TestWorkflow_ChecksAPayloadFieldNamedLikeSteps(t *testing.T) {
	for _, body := range []string{`{n: .payload.steps}`, `{n: .payload.footsteps}`, `"steps: \(.payload.n)"`} {
		if sent, stopped := sentBy(t, stepsFile("name: a, when: true, "+aCall, "name: b, "+sending(body)), `{}`); len(sent) > 0 || !strings.Contains(stopped, "is missing") {
			t.Errorf("%s: sent %q and stopped with %q, want no call", body, sent, stopped)
		}
	}
}

func reading(expression string) string {
	return `request: {url: "http://h/{{ ` + expression + ` }}"}, idempotency: {honoured: true}`
}

func TestWorkflow_OnlyWhenAndCompensateMakeOne(t *testing.T) {
	for fields, want := range map[string]bool{"": false, ", when: true": true, ", compensate: {" + aCall + "}": true} {
		loaded, err := Load("f", strings.NewReader(stepsFile("name: a, "+aCall+fields, "name: b, "+aCall)), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := loaded.Handlers[0].Workflow != nil; got != want {
			t.Errorf("%q makes a workflow: %t, want %t", fields, got, want)
		}
	}
}

func TestWorkflow_OnlyAConditionRequiresAValue(t *testing.T) {
	const a, b = "name: a, when: true, " + aCall, "name: b, " + aCall
	for file, want := range map[string]bool{
		stepsFile(a, b): false,
		stepsFile(a, b+`, when: ".steps.a != null"`):                       false,
		stepsFile(a, b, "name: c, "+reading(".steps.a.value.id")):          false,
		stepsFile(a+", compensate: {"+reading(".steps.a.value.id")+"}", b): false,
		stepsFile(a, b+`, when: ".steps.a.value.ok"`):                      true,
	} {
		loaded, err := Load("f", strings.NewReader(file), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if step := loaded.Handlers[0].Steps[0]; step.NeedsValue != want {
			t.Errorf("%s\nthe value is required: %t", file, step.NeedsValue)
		}
	}
}

// sentBy runs a workflow against a downstream that accepts every request, and then runs its compensations. It returns
// the requests and, if the workflow ended early, the error text.
func sentBy(t *testing.T, file, payload string) (sent []string, stopped string) {
	t.Helper()
	loaded, err := Load("f", strings.NewReader(file), Options{Transport: roundTripFunc(func(r *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(r.Body)
		sent = append(sent, r.URL.Path+" "+string(body))
		return newResponse(201, "", "Location", "ref"), err
	})})
	if err != nil {
		t.Fatal(err)
	}
	task := handler.Call{Task: "x", Key: "k", Payload: []byte(payload)}
	var compensations []handler.Step
	_, err = loaded.Handlers[0].Workflow(func(r handler.Request) handler.Reply {
		switch {
		case stopped != "":
		case r.Kind == handler.AskStop:
			stopped = r.Report.Text()
		case r.Kind == handler.AskCompensate:
			compensations = append(compensations, r.Step)
		default:
			if o := r.Step.Call(t.Context(), task); o.Kind != handler.Applied {
				stopped = o.Text()
			} else if err := r.Read(message.StepResult{Ref: o.Result.Ref}); err != nil {
				t.Error(err)
			}
		}
		return handler.Reply{}
	}, task)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range compensations {
		if stopped == "" {
			s.Call(t.Context(), task)
		}
	}
	return sent, stopped
}

func TestWorkflow_ChecksThePayloadOfTheStepsThatWillRun(t *testing.T) {
	file := stepsFile(
		`name: a, when: .payload.a, `+aCall,
		`name: b, `+aCall+`, compensate: {`+reading(".payload.undo")+`}`,
		`name: c, when: .payload.c, `+reading(".payload.gift"),
	)
	for payload, want := range map[string]string{
		`{"undo":1}`:                   "",
		`{"undo":1,"c":true,"gift":1}`: "",
		`{"undo":1,"c":true}`:          "step c: url: {{ .payload.gift }}",
		`{"undo":1,"c":true,"a":true}`: "step c: url: {{ .payload.gift }}",
		`{"undo":1,"c":0}`:             "step c: when: the condition is zero or empty",
		`{"undo":1,"a":[]}`:            "cannot evaluate the condition of step a",
		`{}`:                           "step undo-b: url: {{ .payload.undo }}",
	} {
		sent, stopped := sentBy(t, file, payload)
		if !strings.Contains(stopped, want) || (want == "") != (len(sent) > 0) || want == "" && stopped != "" {
			t.Errorf("%s: sent %q, stopped with %q; want %q", payload, sent, stopped, want)
		}
	}
}

func TestWorkflow_RequestsSeeOnlyTheResultsBeforeThem(t *testing.T) {
	const results = `request: {url: "http://h/results", results: true}, idempotency: {honoured: true}`
	sent, stopped := sentBy(t, stepsFile("name: a, when: false, "+aCall, "name: b, "+aCall+", compensate: {"+results+"}", "name: c, "+results), "1")
	const afterB = `/results {"payload":1,"results":{"b":{"resultRef":"ref"}}}`
	if want := []string{"/ 1", afterB, afterB}; !slices.Equal(sent, want) || stopped != "" {
		t.Errorf("sent %q, stopped with %q; want %q", sent, stopped, want)
	}
}
