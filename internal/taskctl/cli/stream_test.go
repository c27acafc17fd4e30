package cli

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/client"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/support/prose"
)

func TestDeadLetters_FollowEveryPage(t *testing.T) {
	const letters = heldRows + 150 // more dead letters than replayAll keeps in memory
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path != "/v1/dead-letters" {
			fmt.Fprint(w, `{"status":"FAILED","run":1,"replay":{"verdict":"safe"}}`)
			return
		}
		from, _ := strconv.ParseInt(r.URL.Query().Get("from"), 10, 64)
		var page client.DeadLetterPage
		for n := max(from, 1); n <= letters && page.Next == ""; n++ {
			d := client.DeadLetter{Sequence: n, ExecutionID: fmt.Sprint("e", n), Run: 1, Verdict: "safe"}
			if n%10 == 0 {
				d.Verdict = "inert"
			}
			if page.DeadLetters = append(page.DeadLetters, d); len(page.DeadLetters) == 100 {
				page.Next = fmt.Sprintf("/v1/dead-letters?from=%d&limit=100", n+1)
			}
		}
		_ = json.MarshalWrite(w, page)
	}))
	defer server.Close()
	type output struct {
		DeadLetters []client.DeadLetter `json:"deadLetters"`
		Next        int                 `json:"next"`
		Deeds       []replayRow         `json:"deeds"`
		Through     int                 `json:"through"`
	}
	for line, want := range map[string][4]int{
		"list":                   {letters, 0, 0, 0},
		"list --verdict=inert":   {letters / 10, 0, 0, 0},
		"list --type=none":       {},
		"list --limit=150":       {150, 151, 0, 0},
		"replay --all --dry-run": {0, 0, letters - letters/10, letters},
	} {
		got := taskctl(t, process.Environment{}, strings.Fields("dead-letters "+line+" -o json --orchestrator-url "+server.URL)...)
		var out output
		if err := json.Unmarshal([]byte(got.out), &out); err != nil || got.code != command.ExitOK {
			t.Fatalf("%s: %v: %.500s", line, err, got.errOut+got.out)
		}
		if counts := [4]int{len(out.DeadLetters), out.Next, len(out.Deeds), out.Through}; counts != want {
			t.Errorf("%s: listed, next, replayed, through = %v, want %v", line, counts, want)
		}
		indented := jsontext.Value(got.out)
		if err := indented.Indent(jsontext.WithIndent("  ")); err != nil || string(indented)+"\n" != got.out {
			t.Errorf("%s: the output is not indented as one document: %v", line, err)
		}
	}
}

func TestProgress_PrintsABarOrPeriodicLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var terminal, file strings.Builder
		bar, lines := &progress{to: &terminal, enabled: true}, &progress{to: &file, printed: time.Now()}
		bar.bar(3, 12, "2 replayed")
		for done := range 12 {
			lines.bar(done, 12, "")
			time.Sleep(time.Second)
		}
		if want := "[######------------------] & 3 & 12 & 2 replayed"; !prose.Names(terminal.String(), want) {
			t.Errorf("on a terminal: %q, want %q", &terminal, want)
		}
		if want := "5 & 12 | 10 & 12"; !prose.Names(file.String(), want) || strings.Count(file.String(), "\n") != 2 {
			t.Errorf("in a file: %q, want %q", &file, want)
		}
	})
}
