package yamlhandler

import (
	"strings"
	"testing"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// breaksEvaluator is a jq expression that makes package jq panic, by misusing its internal function _required.
const breaksEvaluator = `[.payload] | _required(0; 0)`

func TestCall_InternalErrorIsNotBlamedOnTheData(t *testing.T) {
	for declaration, want := range map[string]string{
		idempotent + `request: {url: "http://api", json: '` + breaksEvaluator + `'}`: "not applied retry free notsent",
		simpleCall + `response: {success: '` + breaksEvaluator + `'}`:                "unknown retry",
	} {
		o := script(t, declaration, respond(200, `{}`)).Call(t.Context(), task(`{}`))
		if expect(t, o, want); !strings.Contains(o.Description, jq.ErrInternal.Error()) || strings.Contains(o.Description, "payload") {
			t.Errorf("%s: %s", declaration, o.Description)
		}
	}
}

func TestWhen_InternalErrorIsNotBlamedOnThePayload(t *testing.T) {
	when, err := jq.Compile(breaksEvaluator)
	if err != nil {
		t.Fatal(err)
	}
	var asked handler.Request
	run := Declared{Requests: []Request{{Step: "charge", when: when}}}.workflow(make([]handler.Step, 1))
	if _, err := run(func(r handler.Request) (reply handler.Reply) { asked = r; return reply }, task(`{}`)); err != nil {
		t.Fatal(err)
	}
	if asked.Reason != message.WorkflowStopped || !strings.Contains(asked.Report.Description, jq.ErrInternal.Error()) {
		t.Errorf("stopped with %s: %s", asked.Reason, asked.Report.Description)
	}
}
