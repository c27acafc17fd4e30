package cli

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/taskctl/command"
	"oneeffect/oneeffecttest"
)

func submitLines(t *testing.T, url, want string, lines ...string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tasks.jsonl")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	got := taskctl(t, nil, "submit", "--file", path, "--orchestrator-url="+url)
	if !got.names(want) {
		t.Errorf("%q: got %+v, want %q", lines, got, want)
	}
}

func TestSubmit_FileIdentifiesLinesByValue(t *testing.T) {
	register := func(w *oneeffect.Worker) {
		oneeffect.Handle(w, "job", oneeffect.Idempotent(24*time.Hour), func(context.Context, oneeffect.Task[struct{}]) (string, error) { return "ok", nil })
	}
	oneeffecttest.RunRealTime(t, oneeffecttest.Options{Register: register}, func(t *testing.T, sys *oneeffecttest.System) {
		server := httptest.NewServer(sys.API())
		defer server.Close()
		// underTextKey submits a line under a key derived from its text, as taskctl up to 0.2.0 does.
		underTextKey := func(line string) {
			t.Helper()
			submitLines(t, server.URL, "1 created", fmt.Sprintf(`{"idempotencyKey":"line-%x",%s`, sha256.Sum256([]byte(`""`+line)), line[1:]))
		}
		day := time.Now().AddDate(0, 0, 2).Format(time.DateOnly)

		for _, forms := range [][]string{
			{
				`{"type":"job","payload":{"city":"Zürich/😀","n":100}}`,
				"\ufeff" + `{ "payload" : { "n": 1e2, "city": "Z\u00FCrich\/\ud83d\ude00" },` + "\t" + `"type": "\u006aob" }` + "\r",
				`{"type":"job","payload":{"n":100.0,"city":"Zürich/😀"},"executionId":"","runAt":null}`,
			},
			{`{"type":"job"}`, `{"type":"job","payload":{}}`},
			{`{"type":"job","runAt":"` + day + `T09:00:00Z"}`, `{"runAt":"` + day + `T10:00:00.000+01:00","type":"job"}`},
			{`{"type":"job","payload":{"n":9007199254740992}}`},
			{`{"type":"job","payload":{"n":9007199254740993}}`},
			{`{"type":"job","payload":{"n":0.10000000000000000001}}`, `{"type":"job","payload":{"n":1.00000000000000000010e-1}}`},
			{`{"type":"job","payload":{"n":0.1}}`},
			{`{"type":"job","payload":{"n":0}}`, `{"type":"job","payload":{"n":-0.0}}`},
			{`{"type":"job","payload":{"n":"9007199254740993"}}`},
			{`{"tasks":[{"type":"job"},{"type":"job","payload":{"a":1,"b":2}}]}`, `{"tasks": [{"payload": {}, "type": "job"}, {"type": "job", "payload": {"b": 2, "a": 1}}]}`},
			{`{"tasks":[{"type":"job","payload":{"a":1,"b":2}},{"type":"job"}]}`},
		} {
			submitLines(t, server.URL, "1 created & 0 existing & 0 rejected", forms[0])
			submitLines(t, server.URL, fmt.Sprintf("0 created & %d existing & 0 rejected", len(forms)), forms...)
		}

		// These lines repeat earlier ones, with a large number in exponent form and with "ü" as two code points.
		// taskctl derives the same keys as before. But the API sees different payloads, so it rejects the lines.
		submitLines(t, server.URL, "0 created & 0 existing & 1 rejected", `{"type":"job","payload":{"n":9.007199254740993e15}}`)

		submitLines(t, server.URL, "0 created & 0 existing & 1 rejected", `{"type":"job","payload":{"city":"Zu\u0308rich/😀","n":100}}`)
		submitLines(t, server.URL, "0 created & 3 existing & 1 rejected | line 4", strings.Repeat(`{"type":"job"}`+"\r", 2)+"\n\ufeff"+`{"type":"job"}`, "x")

		// If release 0.2.0 submitted a line in canonical JSON, any other spelling of that line must get the same key.
		underTextKey(`{"type":"job","payload":{"a":0.5,"b":"é"}}`)
		submitLines(t, server.URL, "0 created & 1 existing", `{"payload":{"b":"\u00e9","a":5e-1},"type":"job"}`)

		for before, after := range map[string]string{
			`{"type" :"job",  "payload":{"old":1.0}}`:                             `{"type" :"job",  "payload":{"old":1.0}}`,
			`{"type": "job", "payload": {"old": 2, "city": "Z\u00fcrich, a: b"}}`: `{"type":"job","payload":{"old":2,"city":"Zürich, a: b"}}`,
			`{"type":"job","payload":{"old":3,"city":"\ud83d\ude00"}}`:            `{"payload": {"old": 3, "city": "😀"}, "type": "job"}`,
			`{"payload":{"old":4,"city":"Zürich"},"type":"job"}`:                  `{"payload": {"old": 4, "city": "Z\u00fcrich"}, "type": "job"}`,
			`{"type":"job","payload":{"go":"\u003cü\u0026/"}}`:                    `{"type":"job","payload":{"go":"<ü&/"}}`,
			`{"type":"job","payload":{"php":"<\u00fc&\/"}}`:                       `{"type":"job","payload":{"php":"<ü&/"}}`,
			`{"type":"job","payload":{"net":"\u003C\u00FC\u0022/\\"}}`:            `{"type":"job","payload":{"net":"<ü\"/\\"}}`,
		} {
			underTextKey(before)
			submitLines(t, server.URL, "0 created & 1 existing | earlier & 1", after)
		}
	})
}

func TestSubmit_FileWarnsOfAnEmptyKey(t *testing.T) {
	if got := taskctl(t, nil, "submit", "--file", filepath.Join(t.TempDir(), "missing"), "--idempotency-key="); !got.names("--idempotency-key & empty") {
		t.Errorf("%+v", got)
	}
}

func TestSubmit_RejectsAKeyWithAControlCharacter(t *testing.T) {
	got := taskctl(t, nil, "submit", "job", "{}", "--idempotency-key=order-1\r", "--orchestrator-url=http://"+unusedAddress(t))
	if got.code != command.ExitUsage || !got.names(`'\r'`) {
		t.Errorf("got %+v", got)
	}
}
