package yamlhandler

import (
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v4"

	"oneeffect/internal/core/handler"
)

const (
	readStep  = `name: read, request: {method: GET, url: "https://api.example/a", json: empty}, result: /id, `
	writeCall = `request: {url: "https://api.example/a"}, idempotency: {honoured: true}, result: /id`
)

// readThenWrite returns a file whose handler and first step have further fields.
func readThenWrite(ofHandler, ofRead string) string {
	return "[{type: t, " + ofHandler + "steps: [{" + readStep + ofRead + "}, {name: write, " + writeCall + "}]}]"
}

func TestReadOnly_IsAWorkflowStepWithoutAKey(t *testing.T) {
	file := readThenWrite("", "readOnly: true")
	loaded, err := Load("handlers.yaml", strings.NewReader(file), Options{})
	if err != nil {
		t.Fatal(err)
	}
	h := loaded.Handlers[0]
	if read := h.Steps[0]; h.Workflow == nil || !read.ReadOnly || !read.Idempotent || read.HasKey() || h.Steps[1].ReadOnly {
		t.Errorf("got %+v", h)
	}
	sent, err := loaded.callers[0].declared.Render(t.Context(), handler.Call{Key: "k"})
	if err != nil || sent.Headers[defaultHeader] != "" {
		t.Errorf("got %+v, %v", sent, err)
	}
}

func TestReadOnly_ParserAndSchemaRejectTheFieldsOfAnEffect(t *testing.T) {
	schema, err := jsonschema.NewCompiler().Compile("../../../handlers.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		readThenWrite("", "readOnly: true"):                                             "",
		readThenWrite("", "readOnly: true, when: .payload.a"):                           "",
		readThenWrite("", "readOnly: false, idempotency: {honoured: true}"):             "",
		readThenWrite("", "readOnly: false"):                                            "idempotency",
		readThenWrite("", "readOnly: true, idempotency: {honoured: true}"):              "idempotency",
		readThenWrite("", "readOnly: true, idempotency: {}"):                            "idempotency",
		readThenWrite("", "readOnly: true, compensate: {"+writeCall+"}"):                "compensate",
		readThenWrite("", "readOnly: true, poll: {done: .body.done}"):                   "poll",
		readThenWrite("", `readOnly: true, lookup: {url: "http://h", found: .body.id}`): "lookup",
		readThenWrite("", "readonly: true"):                                             "write readOnly",
		"[{type: t, readOnly: true, " + writeCall + "}]":                                "to a step",
	} {
		_, err := ReadHandlers(strings.NewReader(file), variables)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", file, err, want)
		}
		var document any
		err = yaml.Load([]byte(file), &document)
		if invalid := schema.Validate(document); err != nil || (invalid == nil) != (want == "") {
			t.Errorf("%s: %v, and the schema reports %v", file, err, invalid)
		}
	}
}

func TestReadOnly_ExclusiveGetWithoutItCausesAWarning(t *testing.T) {
	const exclusive, keyed = "limits: {exclusive: .id}, retry: {attempts: 50}, ", "idempotency: {honoured: true}"
	for file, want := range map[string]int{
		readThenWrite(exclusive, keyed): 1, readThenWrite(exclusive, "readOnly: true"): 0, readThenWrite("", keyed): 0,
	} {
		d, err := ReadHandlers(strings.NewReader(file), variables)
		if err != nil || len(d[0].Warnings) != want || want > 0 && !strings.Contains(d[0].Warnings[0], "readOnly: true") {
			t.Errorf("%s: got %+v, %v", file, d, err)
		}
	}
}
