package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"oneeffect/internal/process"
)

func TestHandlers_Commands(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n := requests.Add(1)
		ids := map[string]string{"/good": "res-1", "/bad": fmt.Sprint("res-", n), "/racy": fmt.Sprint("res-", min(n, 2)), "/echo": r.Header.Get("Idempotency-Key")}
		fmt.Fprintf(w, `{"id":%q}`, ids[r.URL.Path])
	}))
	defer server.Close()
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"handlers.yaml": `[{type: t, request: {url: "${URL}/{{.payload.to}}?code=${S}", headers: {X-Signature: "${S}"}}, auth: "env:S", idempotency: {honoured: true}, result: /id}]`,
		"broken.yaml":   "- type: t\n  request: {url: 'http://h/{{ .a | }}'}\n  idempotency: {honored: true}\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		args     string
		code     int
		requests int64
		want     []string
	}{
		{`validate`, exitOK, 0, []string{"valid: t"}},
		{`validate broken.yaml`, exitFailed, 0, []string{"broken.yaml: line 2: invalid jq", "broken.yaml: line 3: field honored"}},
		{`render t {"to":"a/b"}`, exitOK, 0, []string{"POST " + server.URL + "/a%2Fb?code=***", "Authorization: Bearer ***", "Idempotency-Key: sample"}},
		{`render t {}`, exitFailed, 0, []string{".payload.to is missing"}},
		{`render other {}`, exitUsage, 0, []string{`no HTTP handler of type "other"`}},
		{`verify t {"to":"good"}`, exitUsage, 0, []string{server.URL + "/good", "--yes"}},
		{`verify t {"to":"good"} --yes`, exitOK, 6, []string{"deduplicates: all 6"}},
		{`verify t {"to":"bad"} --yes`, exitFailed, 6, []string{"does not deduplicate", "6 different"}},
		{`verify t {"to":"racy"} --yes`, exitFailed, 6, []string{"does not deduplicate", "2 different"}},
		{`verify t {"to":"echo"} --yes`, exitFailed, 6, []string{"cannot tell: the result repeats"}},
		{`verify t {"to":"silent"} --yes`, exitFailed, 6, []string{"cannot tell: the responses do not identify"}},
	} {
		requests.Store(0)
		var output strings.Builder
		code := run(t.Context(), strings.Fields("handlers "+c.args), process.Environment{"URL=" + server.URL, "S=s3cret"}, &output, &output)
		for _, want := range c.want {
			if text := output.String(); code != c.code || requests.Load() != c.requests || !strings.Contains(text, want) || strings.Contains(text, "s3cret") {
				t.Errorf("%s: exit %d after %d requests, want %d after %d, and %q in:\n%s", c.args, code, requests.Load(), c.code, c.requests, want, text)
			}
		}
	}
}
