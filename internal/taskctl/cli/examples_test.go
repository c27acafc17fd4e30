package cli

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/test/support/prose"
)

const (
	manualPage       = "../../../docs/reference/taskctl.md"
	orchestratorPage = "../../../docs/orchestrator/operating.md"
)

// example is one step of a documentation page. It is either a command from a console block, or an HTML comment
// that tells the test which state to put the downstream in.
type example struct {
	line   string
	code   int
	output []string // some of the printed lines
	state  string
}

func readExamples(t *testing.T, page string) (found []example) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	command, state := regexp.MustCompile(`^\$ (.*?)(?: +# exit (\d))?$`), regexp.MustCompile(`^<!-- (.*) -->$`)
	console := false
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		c, s := command.FindStringSubmatch(line), state.FindStringSubmatch(line)
		switch {
		case s != nil:
			found = append(found, example{state: s[1]})
		case line == "```sh":
			t.Fatalf("%s: only console blocks are run", page)
		case strings.HasPrefix(line, "```"):
			console = line == "```console"
		case !console:
		case c != nil:
			e := example{line: c[1]}
			if c[2] != "" {
				e.code = int(c[2][0] - '0')
			}
			found = append(found, e)
		case len(found) == 0 || found[len(found)-1].line == "":
			t.Fatalf("%s: output without a command: %s", page, line)
		default:
			e := &found[len(found)-1]
			e.output = append(e.output, line)
		}
	}
	if len(found) == 0 {
		t.Fatalf("%s has no examples", page)
	}
	return found
}

// varying matches what differs between runs: dates, times, durations, owners, ETags, the Go version, the
// downstream's ids and a row's ID.
var varying = regexp.MustCompile(`\d{4}-\d\d-\d\d|\d\d:\d\d:\d\d(\.\d+)?|\d+ ms|/[0-9a-f]{16}|[0-9a-f-]{36}|go1\.\S+|\b100\d\b|(?m)^\d+-[0-9a-f]{4} `)

// fact matches the parts of a documented line that are not prose. They are a command, a flag with its value, a status,
// verdict, effect or result with its count, and a word that is not English, such as a number, an id or JSON.
var fact = regexp.MustCompile(`taskctl( (` + commandNames() + `)\b)+` +
	`|--[a-z-]+( [^\s…;-][^\s;]*)?` +
	`|(\b\d+ )?\b(RUNNING|COMPLETED|FAILED|CANCELLED|` + strings.Join(deadletter.Verdicts(), "|") + `|(already |would be )?(accepted|replayed|discarded)` +
	`|refused|skipped|rejected|broken|active|paused|live|valid|created|completed|cancelled)\b|effect:? +(applied|none|unknown)` +
	`|[^\s…(]*(\d|\w[._/-]\w|["{#]|[a-z][A-Z])[^\s…)]*`)

func commandNames() string {
	var names []string
	eachCommand((&app{}).root(), func(c *cobra.Command) { names = append(names, strings.Fields(c.CommandPath())[1:]...) })
	return strings.Join(names, "|")
}

// matches reports whether a command exited with the example's code, and printed the facts of each of its lines on one
// line. So the documented wording and layout may differ from the printed ones.
func (e example) matches(got result) bool {
	printed := varying.ReplaceAllString(got.out+got.errOut, " ")
	for _, shown := range e.output {
		facts := fact.FindAllString(varying.ReplaceAllString(shown, " "), -1)
		for i := range facts {
			facts[i] = strings.TrimRight(facts[i], ".,:;")
		}
		if !prose.Names(printed, strings.Join(facts, " & ")) {
			return false
		}
	}
	return got.code == e.code
}

func TestExample_MatchesFactsButNotWording(t *testing.T) {
	got := result{out: "status  COMPLETED\nended   2031-03-30 10:00:00.5Z\n", errOut: "2 replayed, 0 skipped\nnext: try taskctl get a-1 --run 2\n"}
	for shown, want := range map[string]bool{
		"ended 2026-12-26 01:08:23.260Z\nthe task is COMPLETED": true,
		"next: to see it, run taskctl get a-1 --run 2":          true,
		"0 skipped and 2 replayed":                              true,
		"status FAILED":                                         false,
		"0 replayed, 2 skipped":                                 false,
		"next: try taskctl find a-1 --run 2":                    false,
		"next: try taskctl get a-2 --run 2":                     false,
		"next: try taskctl get a-1 --run 1":                     false,
		"COMPLETED a-1":                                         false,
	} {
		if (example{output: strings.Split(shown, "\n")}).matches(got) != want {
			t.Errorf("%q matches: %t, want %t", shown, !want, want)
		}
	}
	if (example{code: command.ExitFailed}).matches(got) {
		t.Error("another exit code matches")
	}
}

func (p *binaries) runOrchestratorPage(t *testing.T) {
	for _, e := range readExamples(t, orchestratorPage) {
		p.runExample(t, e)
	}
}

// submitADayTwice runs the manual's command for recurring work as a scheduler might: twice at once, and again
// later.
func (p *binaries) submitADayTwice(t *testing.T) {
	examples := readExamples(t, orchestratorPage)
	i := slices.IndexFunc(examples, func(e example) bool { return strings.HasPrefix(e.line, "day=") })
	if i < 0 {
		t.Fatal("the page has no recipe for recurring work")
	}
	on := func(day string) string { return "(date() { echo " + day + "; }; " + examples[i].line + ")" }
	first, second := on("2020-02-28"), on("2020-02-29")
	got := p.run(t, first+" & "+first+" && wait $! && "+first+" && "+second)
	if got.code != command.ExitOK || got.lines("status & COMPLETED") != 4 {
		t.Fatalf("want four results: %+v", got)
	}
	for _, id := range []string{"report-2020-02-28", "report-2020-02-29"} {
		if got := taskctl(t, p.env, "get", id); got.lines("HTTP 201") != 1 {
			t.Errorf("%s: want one call: %+v", id, got)
		}
	}
	changed := taskctl(t, p.env, "submit", "letter.print", `{"day":"2020-02-28","at":"06:00"}`, "--execution-id=report-2020-02-28")
	if changed.code != command.ExitFailed || !strings.Contains(changed.errOut, "key-reused") {
		t.Errorf("another payload for the same day: %+v", changed)
	}
}
