package cli

import (
	"strings"
	"testing"

	"oneeffect/client"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/taskctl/taskfile"
)

func TestSubmit_RejectsAFileThatMayBeOneTaskOrAList(t *testing.T) {
	t.Parallel()
	o, env := startOrchestrator(t)
	const list, advice = `[{"n":1},{"n":2}]`, "--split | --accept-lines 1 | extract & 90 days"
	submit := func(text string) string { return "submit --type=job --file " + taskFile(t, text) }
	page := submit(`{"value":` + list + "}")
	runCases(t, env, []commandCase{
		{page, command.ExitUsage, advice},
		{page + " --dry-run", command.ExitUsage, advice},
		{page + " --accept-lines=2", command.ExitUsage, advice},
		{page + " --key-column=n", command.ExitUsage, "--split | --accept-lines 1 & --key-column"},
		{submit("\n{\n" + `"@odata.context":"c","value":` + list + "}"), command.ExitUsage, "--split | --accept-lines 2"},
		{submit(`{"value":[]}`), command.ExitUsage, advice},
		{"submit --file " + taskFile(t, `{"value":[{"type":"job"}]}`), command.ExitUsage, advice},
		{page + " --split --accept-lines=1", command.ExitUsage, "--split & --accept-lines"},
		{submit(`{"count":2,"value":`+list+"}") + " --split --key-column=count", command.ExitUsage, "--split & --key-column"},
		{submit(`{"total":2,"value":`+list+"}") + " --split", command.ExitUsage, "--split"},
		{submit(list) + " --split", command.ExitUsage, "--split"},
		{submit(`{"n":1}`) + " --split", command.ExitUsage, "--split"},
		{submit("{\"value\":[\n{\"n\":NaN},\n{\"n\":2}\n]}") + " --split", command.ExitUsage, "line 2 & invalid JSON"},
		{submit(`{"value":[{"n":1},`) + " --split", command.ExitUsage, "line 1 & invalid JSON"},
		{submit("n,m\n1,2\n") + " --split", command.ExitUsage, "--split"},
		{submit(`{"value":[{"n":1}]}` + "\n" + `{"value":[{"n":2}]}`), command.ExitFailed, "line 1 & --split & 90 days & --accept-lines 1"},
	})
	if sent := len(o.Sent()); sent != 0 {
		t.Errorf("%d tasks were sent, want none", sent)
	}
}

// The keys are those that taskctl 0.8.0 derived when it split such a file. For the first three elements, "jq .value" of
// jq 1.6 gives other keys, and it rewrites the numbers of the next two.
func TestSubmit_SplitKeepsKeysAndPayloads(t *testing.T) {
	t.Parallel()
	o, env := startOrchestrator(t)
	for _, e := range []struct{ text, key, id string }{
		{`{"id":9007199254740993}`, "line-148ad798d30e6451", "9007199254740993"},
		{`{"id":"a","n":12345678901234567890}`, "line-a6d5be9ca88794ce", "a"},
		{`{"id":"c","n":0.12345678901234567890}`, "line-f6f09feb436be34e", "c"},
		{`{"id":"b","n":1.0,"m":1e3,"sum":10.50}`, "line-f84442e18ca6ff44", "b"},
		{`{"id":100000000000000000}`, "line-15cd78a0bed8b367", "100000000000000000"},
		{`{"id":"\u00e9\/\ud83d\ude00\u007f"}`, "line-169dd62452b339cc", "é/😀\x7f"},
		{`{"id":"Zoë"}`, "line-1dfa80ee6047c526", "Zoë"},
		{`{"z":1,"id":7,"a":2}`, "line-bcb9e0f9cf6c065a", "7"},
	} {
		for column, want := range map[string]string{"": e.key, "id": e.id} {
			s := onlySubmission(t, `{"value":[`+e.text+"]}", taskfile.Options{Type: "job", KeyColumn: column, Split: true})
			if !strings.HasPrefix(s.IdempotencyKey, want) || column != "" && s.IdempotencyKey != want || string(s.Payload) != e.text {
				t.Errorf("%s with --key-column %q: key %q and payload %s, want key %q", e.text, column, s.IdempotencyKey, s.Payload, want)
			}
		}
	}
	const list = `[{"id":9007199254740993},{"id":9007199254740992}]`
	runCases(t, env, []commandCase{
		{"submit --type=job --split --file " + taskFile(t, `{"value":`+list+"}"), command.ExitOK, "2 created"},
		{"submit --type=job --file " + taskFile(t, list), command.ExitOK, "0 created & 2 existing"},
	})
	if sent := len(o.Sent()); sent != 2 {
		t.Errorf("%d tasks were sent, want 2", sent)
	}
}

func onlySubmission(t *testing.T, text string, o taskfile.Options) client.Submission {
	t.Helper()
	file, err := taskfile.Open(t.Context(), strings.NewReader(text), o)
	if err != nil {
		t.Fatal(err)
	}
	var all []client.Submission
	for row, readErr := range file.Rows() {
		s, err := fileOptions{}.keyed(row)
		if all = append(all, s); readErr != nil || err != nil {
			t.Fatal(readErr, err)
		}
	}
	if len(all) != 1 {
		t.Fatalf("%s has %d tasks, want 1", text, len(all))
	}
	return all[0]
}

// An accepted object keeps the key that taskctl 0.8.0 derived from its values, and finds a task that was keyed by its
// text.
func TestSubmit_AcceptedListKeepsItsKey(t *testing.T) {
	t.Parallel()
	const key = "line-437ce764c86aa35498847fee87ec8e23ef05f5b2415ed092e9383bfa8112d789"
	if s := onlySubmission(t, `{"value":[{"id":9007199254740993,"sum":10.50}]}`, taskfile.Options{Type: "job", Accept: taskfile.Lines{{1, 1}}}); s.IdempotencyKey != key {
		t.Errorf("the key is %s, want %s", s.IdempotencyKey, key)
	}
	_, env := startOrchestrator(t)
	const byText = `{"value":[{"id":3}]}`
	textKey := lineKey("", []byte(`{"type": "job", "payload": {"value": [{"id": 3}]}}`))
	runCases(t, env, []commandCase{
		{"submit job " + byText + " --idempotency-key=" + textKey, command.ExitOK, "RUNNING"},
		{"submit --type=job --accept-lines=1 --file " + taskFile(t, byText), command.ExitOK, "0 created & 1 existing"},
	})
}

// An object such as {"value":[…]} is one task if it has the field that --key-column names.
func TestSubmit_KeepsAPageThatHasTheKeyColumnOneTask(t *testing.T) {
	t.Parallel()
	_, env := startOrchestrator(t)
	page := "submit --type=job --key-column=count --file " + taskFile(t, `{"count":2,"value":[{"n":1},{"n":2}]}`)
	runCases(t, env, []commandCase{{page, command.ExitOK, "1 created"}, {page, command.ExitOK, "0 created & 1 existing"}})
}
