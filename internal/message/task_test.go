package message_test

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/message"
)

// members holds the fields of a JSON object. A field whose value is "" is omitted.
type members map[string]string

// object encodes the non-empty fields as a JSON object, sorted by name.
func (m members) object() string {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(m)) {
		if m[name] != "" {
			texts = append(texts, `"`+name+`":`+m[name])
		}
	}
	return "{" + strings.Join(texts, ",") + "}"
}

// with returns a copy with some members replaced.
func (m members) with(others members) members {
	all := maps.Clone(m)
	maps.Copy(all, others)
	return all
}

var (
	taskData = members{
		"taskExecutionId": `"82f3"`, "run": `1`, "type": `"customer.create"`, "payload": `{"name":"Ada"}`, "executionEtag": `"\"0x1\""`,
		"deadline": `"2026-01-02T00:00:00Z"`, "notAfter": `"2026-01-22T00:00:00Z"`,
	}
	completedData = members{
		"taskExecutionId": `"82f3"`, "run": `1`, "fence": `2`, "resultRef": `"/customers/7"`, "resultDigest": `"sha256:ab"`, "executionEtag": `"\"0x1\""`,
	}
	failedData = members{
		"taskExecutionId": `"82f3"`, "run": `1`, "fence": `2`, "reason": `"TooOld"`, "description": `"past notAfter"`, "outcome": `"none"`, "executionEtag": `"\"0x1\""`,
	}
)

func envelopeOf(eventType string, data members) members {
	return members{
		"specversion": `"1.0"`, "id": `"82f3"`, "source": `"/oneeffect/orchestrator"`, "type": `"` + eventType + `"`, "subject": `"82f3"`,
		"time": `"2026-01-01T00:00:00Z"`, "datacontenttype": `"application/json"`, "data": data.object(),
	}
}

func TestParseTask_ReadsAllFields(t *testing.T) {
	got, err := message.ParseTask([]byte(envelopeOf(message.TypeTask, taskData.with(members{"asserted": "true"})).object()))
	if err != nil {
		t.Fatal(err)
	}
	want := message.Task{
		ExecutionID: "82f3", Run: 1, Type: "customer.create", Payload: jsontext.Value(`{"name":"Ada"}`), ExecutionETag: `"0x1"`,
		Deadline: time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC), NotAfter: time.Date(2026, 1, 22, 0, 0, 0, 0, time.UTC), Asserted: true,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// CloudEvents allows these forms, although oneeffect never sends them.
func TestParseTask_AcceptsCloudEventsVariants(t *testing.T) {
	for name, body := range map[string]members{
		"without the optional attributes": envelopeOf(message.TypeTask, taskData).with(members{"subject": "", "time": "", "datacontenttype": ""}),
		"with an extension attribute":     envelopeOf(message.TypeTask, taskData).with(members{"traceparent": `"00-ab"`, "partitionkey": `"a"`}),
		"with a dataschema":               envelopeOf(message.TypeTask, taskData).with(members{"dataschema": `"https://example.com/task.json"`}),
		"with a time in another zone":     envelopeOf(message.TypeTask, taskData).with(members{"time": `"2026-01-01T02:00:00.123456789+02:00"`}),
		"with a payload of null":          envelopeOf(message.TypeTask, taskData.with(members{"payload": "null"})),
		"with a payload that is a number": envelopeOf(message.TypeTask, taskData.with(members{"payload": "7"})),
		"without an ETag":                 envelopeOf(message.TypeTask, taskData.with(members{"executionEtag": ""})),
		"with the longest id":             envelopeOf(message.TypeTask, taskData.with(members{"taskExecutionId": `"` + strings.Repeat("x", 96) + `"`})),
		"with the longest type":           envelopeOf(message.TypeTask, taskData.with(members{"type": `"` + strings.Repeat("x", 64) + `"`})),
		"with the largest exact integers": envelopeOf(message.TypeTask, taskData.with(members{"payload": `[9007199254740992,-9007199254740992]`})),
		"with a later run":                envelopeOf(message.TypeTask, taskData.with(members{"run": "9007199254740992"})),
	} {
		if _, err := message.ParseTask([]byte(body.object())); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// rejection is an invalid body and its expected error.
type rejection struct {
	name string
	body string
	want string // a part of the error's text; the JSON library varies the rest
}

// envelopeRejections returns test cases of invalid CloudEvents envelopes, which every event type must reject.
func envelopeRejections(eventType string, data members) []rejection {
	good := envelopeOf(eventType, data)
	return []rejection{
		{"nothing", "", "unexpected EOF"},
		{"an array", "[]", "JSON array"},
		{"a string", `"x"`, "JSON string"},
		{"null", "null", `specversion is "", want 1.0`},
		{"an empty object", "{}", `specversion is "", want 1.0`},
		{"trailing bytes", good.object() + "x", "offset " + strconv.Itoa(len(good.object()))},
		{"a second event", good.object() + good.object(), "offset " + strconv.Itoa(len(good.object()))},
		{"a batch of events", "[" + good.object() + "]", "JSON array"},
		{"another specversion", good.with(members{"specversion": `"0.3"`}).object(), `specversion is "0.3", want 1.0`},
		{"a specversion that is a number", good.with(members{"specversion": `1.0`}).object(), `within "/specversion"`},
		{"no id", good.with(members{"id": ""}).object(), "id, source and type"},
		{"an empty id", good.with(members{"id": `""`}).object(), "id, source and type"},
		{"no source", good.with(members{"source": ""}).object(), "id, source and type"},
		{"no type", good.with(members{"type": ""}).object(), "id, source and type"},
		{"another content type", good.with(members{"datacontenttype": `"application/xml"`}).object(), `datacontenttype is "application/xml", want application/json`},
		{"a time that is none", good.with(members{"time": `"yesterday"`}).object(), `within "/time"`},
		{"no data", good.with(members{"data": ""}).object(), "data is not an object"},
		{"data of null", good.with(members{"data": "null"}).object(), "data is not an object"},
		{"data that is a string", good.with(members{"data": `"{}"`}).object(), "data is not an object"},
		{"an array in base64", good.with(members{"data": "", "data_base64": `"W10="`}).object(), "data is not an object"},
		{"a duplicate name in the envelope", strings.Replace(good.object(), "{", `{"id":"82f3",`, 1), `duplicate object member name "id"`},
		{"a duplicate name in data", good.with(members{"data": strings.Replace(data.object(), "{", `{"run":1,`, 1)}).object(), `duplicate object member name "run"`},
		{"an unknown duplicate name in data", good.with(members{"data": data.with(members{"x": `{"y":1,"y":1}`}).object()}).object(), `duplicate object member name "y"`},
		{"bad UTF-8", good.with(members{"data": data.with(members{"x": "\"\xff\""}).object()}).object(), `invalid UTF-8 within "/data/x"`},
		{"a nested number out of range", good.with(members{"data": data.with(members{"x": "[1e400]"}).object()}).object(), `at "/data/x/0": number out of range`},
		{"1e400", good.with(members{"data": data.with(members{"x": "1e400"}).object()}).object(), `at "/data/x": number out of range`},
		{"1e400 beside data", good.with(members{"x": "1e400"}).object(), `at "/x": number out of range`},
		{"no execution id", good.with(members{"data": data.with(members{"taskExecutionId": ""}).object()}).object(), "taskExecutionId is missing"},
		{"an execution id that is too long", good.with(members{"data": data.with(members{"taskExecutionId": `"` + strings.Repeat("x", 97) + `"`}).object()}).object(), "taskExecutionId has 97"},
		{"an execution id with a slash", good.with(members{"data": data.with(members{"taskExecutionId": `"a/completed"`}).object()}).object(), "taskExecutionId contains '/'"},
		{"names in another case", good.with(members{"data": data.with(members{"taskExecutionId": "", "taskexecutionid": `"82f3"`}).object()}).object(), "taskExecutionId is missing"},
		{"a run that is a string", good.with(members{"data": data.with(members{"run": `"1"`}).object()}).object(), `within "/run"`},
		{"a run with a fraction", good.with(members{"data": data.with(members{"run": `1.5`}).object()}).object(), `within "/run"`},
	}
}

// rejects checks that parse rejects each body with a zero result and an error that names the cause (message/M1).
func rejects[T any](t *testing.T, parse func([]byte) (T, error), tests []rejection) {
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got, err := parse([]byte(test.body))
			if !errors.Is(err, message.ErrPoison) {
				t.Fatalf("%v, want ErrPoison", err)
			}
			if !strings.HasPrefix(err.Error(), "poison message: ") || !strings.Contains(err.Error(), test.want) {
				t.Errorf("rejected with %q, want it to contain %q", err, test.want)
			}
			var nothing T
			if !reflect.DeepEqual(got, nothing) {
				t.Errorf("rejected, but returned %+v", got)
			}
		})
	}
}

// An invalid or ambiguous message is rejected with ErrPoison and the cause (message/M1, M3).
func TestParseTask_RejectsWithCause(t *testing.T) {
	task := func(m members) string { return envelopeOf(message.TypeTask, taskData.with(m)).object() }
	rejects(t, message.ParseTask, append(envelopeRejections(message.TypeTask, taskData), []rejection{
		{"another event type", envelopeOf(message.TypeCompleted, completedData).object(), `type is "TaskCompleted", want TaskRequested`},
		{"an event type in another case", envelopeOf("taskrequested", taskData).object(), `type is "taskrequested", want TaskRequested`},
		{"no run", task(members{"run": ""}), "run is 0"},
		{"run 0", task(members{"run": "0"}), "run is 0"},
		{"a negative run", task(members{"run": "-1"}), "run is -1"},
		{"no task type", task(members{"type": ""}), "task type is missing"},
		{"a task type that is too long", task(members{"type": `"` + strings.Repeat("x", 65) + `"`}), "task type has 65"},
		{"a task type with a colon", task(members{"type": `"a:b"`}), "task type contains ':'"},
		{"no payload", task(members{"payload": ""}), "payload is missing"},
		{"no deadline", task(members{"deadline": ""}), "deadline and notAfter"},
		{"no notAfter", task(members{"notAfter": ""}), "deadline and notAfter"},
		{"a deadline of null", task(members{"deadline": "null"}), "deadline and notAfter"},
		{"a deadline without a zone", task(members{"deadline": `"2026-01-02T00:00:00"`}), `within "/deadline"`},
		{"a notAfter that is a number", task(members{"notAfter": "1767312000"}), `within "/notAfter"`},
		{"asserted that is a string", task(members{"asserted": `"true"`}), `within "/asserted"`},
	}...))
}

// The error for an invalid message names every cause (message/M1).
func TestParseTask_ReportsAllErrors(t *testing.T) {
	_, err := message.ParseTask([]byte(envelopeOf(message.TypeTask, members{"x": "1"}).object()))
	causes, fields := strings.Split(errorText(err), "\n"), []string{"taskExecutionId", "task type", "run", "payload", "deadline and notAfter"}
	if !errors.Is(err, message.ErrPoison) || !slices.EqualFunc(causes, fields, strings.Contains) {
		t.Errorf("got %v, want one line for each of %q", err, fields)
	}
}

// Unknown fields are preserved (message/M2).
func TestTask_PreservesUnknownFields(t *testing.T) {
	body := envelopeOf(message.TypeTask, taskData.with(members{"priority": `{"class":["a",1.50,null]}`, "Run": "5"})).object()
	task, err := message.ParseTask([]byte(body))
	if err != nil {
		t.Fatal(err)
	}
	m, err := task.Message(message.CopyMessageID("82f3", "ab"), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	if err != nil {
		t.Fatal(err)
	}
	data := dataOf(t, m.Body)
	for name, want := range map[string]string{"priority": `{"class":["a",1.50,null]}`, "Run": "5", "run": "1"} {
		if got := string(data[name]); got != want {
			t.Errorf("member %q is %s, want %s", name, got, want)
		}
	}
	again, err := message.ParseTask(m.Body)
	if err != nil || !reflect.DeepEqual(again, task) {
		t.Errorf("got  %+v, %v\nwant %+v", again, err, task)
	}
}

func dataOf(t *testing.T, body []byte) map[string]jsontext.Value {
	t.Helper()
	var envelope struct {
		Data map[string]jsontext.Value `json:"data"`
	}
	if err := json.Unmarshal(body, &envelope); err != nil {
		t.Fatal(err)
	}
	return envelope.Data
}

func TestTask_EncodesAsCloudEvent(t *testing.T) {
	task := message.Task{
		ExecutionID: "82f3", Run: 2, Type: "customer.create", Payload: jsontext.Value(`{"name": "Ada" }`), ExecutionETag: `"0x1"`,
		Deadline: time.Date(2026, 1, 2, 1, 0, 0, 0, time.FixedZone("", 3600)), NotAfter: time.Date(2026, 1, 22, 0, 0, 0, 5, time.UTC),
	}
	got, err := task.Message("82f3/run/2", time.Date(2026, 1, 1, 1, 0, 0, 0, time.FixedZone("", 3600)))
	if err != nil {
		t.Fatal(err)
	}
	want := message.Message{
		ID: "82f3/run/2", CorrelationID: "82f3", Subject: "TaskRequested",
		Body: []byte(`{"specversion":"1.0","id":"82f3/run/2","source":"/oneeffect/orchestrator","type":"TaskRequested","subject":"82f3",` +
			`"time":"2026-01-01T00:00:00Z","datacontenttype":"application/json","data":{"taskExecutionId":"82f3","run":2,"type":"customer.create",` +
			`"payload":{"name":"Ada"},"executionEtag":"\"0x1\"","deadline":"2026-01-02T01:00:00+01:00","notAfter":"2026-01-22T00:00:00.000000005Z"}}`),
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\n     %s\nwant %s", got, got.Body, want.Body)
	}
}

func TestTask_RejectsUnencodableFields(t *testing.T) {
	good := message.Task{ExecutionID: "82f3", Run: 1, Type: "a", Payload: jsontext.Value("{}")}
	if _, err := good.Message("82f3", time.Time{}); err != nil {
		t.Fatal(err)
	}
	for name, corrupt := range map[string]func(*message.Task){
		"a payload that is no JSON":      func(t *message.Task) { t.Payload = jsontext.Value("{") },
		"an ETag that is not UTF-8":      func(t *message.Task) { t.ExecutionETag = "\xff" },
		"a deadline after the year 9999": func(t *message.Task) { t.Deadline = time.Date(10_000, 1, 1, 0, 0, 0, 0, time.UTC) },
	} {
		task := good
		corrupt(&task)
		if m, err := task.Message("82f3", time.Time{}); err == nil || !strings.HasPrefix(err.Error(), "encode TaskRequested: ") {
			t.Errorf("%s: %s, %v, want an error", name, m.Body, err)
		}
	}
}
