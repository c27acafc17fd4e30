package yamlhandler

import (
	"errors"
	"strings"
	"testing"

	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

func TestExclusive_Evaluates(t *testing.T) {
	call := handler.Call{
		Payload: []byte(`{"name":"private","n":12345678901234567890,"null":null,"empty":"","yes":true}`),
		Source:  message.Original{Properties: map[string]any{"org": "acme"}},
	}
	for expr, want := range map[string]string{
		`"a:" + .payload.name`: "a:private", ".payload.n": "12345678901234567890", `"a:\(.payload.n)"`: "a:12345678901234567890",
		".properties.org": "acme", `"a:" + (.payload.missing // "all")`: "a:all", ".payload.missing // 7": "7",
		".payload.missing": "", ".payload.null": "", ".payload.empty": "", ".payload.yes": "", ".payload": "", "empty": "", ".payload.name | tonumber": "",
		`"a:" + .payload.missing`: "", `"a:\(.payload.null)"`: "", `[.payload.name, .payload.missing] | join(":")`: "",
	} {
		d, err := readWithLimits("exclusive: '" + expr + "'")
		if err != nil || len(d[0].Requests[0].messageFields) > 0 {
			t.Fatalf("%s: %+v, %v", expr, d, err)
		}
		got, err := d[0].Exclusive(t.Context(), call)
		if got != want || (err != nil) != (want == "") || err != nil && (strings.Contains(err.Error(), "private") || !strings.Contains(err.Error(), "line 4")) {
			t.Errorf("%s: %q, %v", expr, got, err)
		}
	}
}

func TestExclusive_RejectsInvalidExpressions(t *testing.T) {
	for limits, want := range map[string]string{
		"exclusive: ''": "limits.exclusive", "exclusive: ": "limits.exclusive", "exclusive: '{{ .id }}'": "{{",
		"exclusive: .account": ".payload.account", "exclusive: .steps.a": ".steps", "exclusive: now": "now",
	} {
		if _, err := readWithLimits(limits); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "line 4") {
			t.Errorf("%s: %v, want an error about %s on line 4", limits, err, want)
		}
	}
}

func TestExclusive_ErrorOfJQIsADetail(t *testing.T) {
	d, err := readWithLimits(`exclusive: '"a:" + .payload.n'`)
	if err != nil {
		t.Fatal(err)
	}
	_, err = d[0].Exclusive(t.Context(), handler.Call{Payload: []byte(`{"n":4711}`)})
	cause, ok := errors.AsType[*exclusive.KeyError](err)
	if !ok || strings.Contains(err.Error(), "4711") || !strings.Contains(cause.Detail, "cannot add") || !strings.Contains(cause.Detail, exampleKey) {
		t.Errorf("got %v with %+v", err, cause)
	}
}

func TestExclusive_ReportsBracesAnywhere(t *testing.T) {
	for _, limits := range []string{
		`exclusive: '"a:{{ .payload.a }}"'`, `exclusive: '.payload.a + "{{.id}}"'`, `tenant: '"t{{ .id }}"'`, `tenant: .id}, labels: {a: '"x{{ .id }}"'`,
	} {
		file := "[{type: t, " + writeCall + ", retry: {attempts: 50}, limits: {" + limits + "}}]"
		d, err := ReadHandlers(strings.NewReader(file), variables)
		if err != nil || len(d[0].Warnings) != 1 || !strings.Contains(d[0].Warnings[0], "{{") {
			t.Errorf("%s: got %+v, %v", limits, d, err)
		}
	}
	_, err := readWithLimits("exclusive: 'a:{{ .payload.a }}'")
	if err == nil || !strings.Contains(err.Error(), `\(.payload.`) {
		t.Errorf("got %v, want an error that shows how to insert a value", err)
	}
}

func TestOrdered_NeedsAnExclusiveKey(t *testing.T) {
	if d, err := readWithLimits("exclusive: .payload.a, ordered: true"); err != nil || !d[0].Ordered {
		t.Errorf("got %+v, %v", d, err)
	}
	for limits, want := range map[string]string{"ordered: true": "limits.exclusive", "exclusive: .payload.a, ordered: .payload.b": "ordered"} {
		if _, err := readWithLimits(limits); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "line 4") {
			t.Errorf("%s: %v, want an error about %s on line 4", limits, err, want)
		}
	}
}
