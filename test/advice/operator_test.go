package advice_test

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"oneeffect/internal/taskctl/cli"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/advice"
)

// operator reads the advice and takes its steps.
type operator struct {
	*world
	usesConsole bool

	command, page string   // where the operator reads the advice
	lines         []string // the advice that was read last, without "next: "
	found         bool     // the last check found its effect in the downstream
}

// advised is a step of the advice. The operator reads it, meets its condition through the events, and takes it.
type advised struct {
	when   advice.Condition
	do     advice.Action
	events []event
}

func follow(when advice.Condition, do advice.Action, events ...event) advised {
	return advised{when, do, events}
}

// never checks that a step is not advised.
func never(when advice.Condition, do advice.Action) event {
	return func(o *operator) {
		if o.read(); slices.ContainsFunc(o.lines, follow(when, do).matches) {
			o.t.Fatalf("%s advises %q: %q", o.command, when, do)
		}
	}
}

// commands has the command that takes each action. An operator takes any other action elsewhere.
var commands = map[advice.Action]string{
	advice.Signal: "signal .* --idempotency-key", advice.Wake: "signal .* --repeat", advice.Pause: "pause", advice.Resume: "resume",
	advice.Replay: "dead-letters replay", advice.Assert: "dead-letters replay .*--assert-not-applied", advice.Repair: "dead-letters replay .*--payload",
	advice.LookUp: "dead-letters replay .*--if-not-found", advice.Resolve: "resolve", advice.Cancel: "cancel", advice.MarkDone: "mark-done",
	advice.Discard: "dead-letters discard", advice.DiscardOverdue: "dead-letters discard --key",
	advice.Restart: "start", advice.Show: "(get|dead-letters show)", advice.List: "dead-letters list",
}

func (a advised) play(o *operator) {
	if a.when == advice.EffectFound || a.when == advice.EffectMissing {
		a.when = map[bool]advice.Condition{true: advice.EffectFound, false: advice.EffectMissing}[o.found]
	}
	if a.when != advice.Replaced { // that step belongs to the advice before it
		o.read()
	}
	i := slices.IndexFunc(o.lines, a.matches)
	if i < 0 {
		o.t.Fatalf("%s does not advise %q: %q, but:\n%s", o.command, a.when, a.do, strings.Join(o.lines, "\n"))
	}
	o.t.Log(o.lines[i])
	var submit func()
	if o.usesConsole && a.when != advice.Replaced {
		submit = o.findForm(a, o.lines[:i])
	}
	for _, e := range a.events {
		e(o)
	}
	if _, line, found := strings.Cut(o.lines[i], ": taskctl "); submit != nil {
		submit()
	} else if found {
		if a.do == advice.Restart && strings.Contains(o.lines[i], "original payload") {
			line = strings.Replace(line, "@FILE", o.payload, 1)
		}
		o.takeCommand("taskctl " + line)
	} else {
		o.takeElsewhere(a, o.lines[i])
	}
}

// matches reports whether a line of taskctl's output is this step.
func (a advised) matches(line string) bool {
	how := regexp.QuoteMeta(string(a.do)) + "$"
	if pattern, found := commands[a.do]; found {
		how = "taskctl " + pattern
	}
	return regexp.MustCompile("^" + regexp.QuoteMeta(string(a.when)) + `( \(.*\))?: ` + how).MatchString(line)
}

// read runs the operator's command for its advice. That is also printed if the command finds no task.
func (o *operator) read() {
	_, out := o.run(o.command)
	o.lines = nil
	for line := range strings.Lines(out) {
		if text, found := strings.CutPrefix(strings.TrimSpace(line), "next: "); found {
			o.lines = append(o.lines, text)
		}
	}
}

// takeCommand runs an advised command. After one that shows a task, the operator reads that task's advice.
func (o *operator) takeCommand(line string) {
	o.mustRun(line)
	if rest, found := strings.CutPrefix(line, "taskctl get "); found {
		name := strings.Fields(rest)[0]
		o.command, o.page = line, o.pageOf(name)
	}
}

var checkedStep = regexp.MustCompile(`\(step "(\w+)"`)

func (o *operator) takeElsewhere(a advised, line string) {
	switch a.do {
	case advice.Check:
		o.skip(replayDelay)
		effects := o.downstream.applied()
		o.found = len(effects) > 0
		if step := checkedStep.FindStringSubmatch(line); step != nil {
			o.found = slices.Contains(effects, step[1])
		}
	case advice.Wait, advice.AwaitParent:
		o.await("the end of: "+line, func() bool {
			o.read()
			return !slices.ContainsFunc(o.lines, a.matches)
		})
	case advice.Resend:
		o.send(o.payload)
	case advice.ResendRepaired:
		o.send(repaired)
	case advice.ReadOn:
	default:
		if a.events == nil {
			o.t.Fatalf("the row needs an event that takes the step: %s", line)
		}
	}
}

// What the operator enters for a placeholder or an empty field.
var (
	repaired = payloadTo("office")
	value    = success.body
)

// words splits a command line as a shell does, if its only quotes are single ones around whole words.
var words = regexp.MustCompile(`'[^']*'|\S+`)

// run fills in the placeholders of a command line, and runs it.
func (o *operator) run(line string) (ok bool, output string) {
	var args []string
	for _, word := range words.FindAllString(line, -1)[1:] {
		word = strings.NewReplacer("'", "", "<TEXT>", "advised", "<REF>", effectID, "<TYPE>", taskTypes[0], "VALUE", value).Replace(word)
		if word == "@FILE" {
			path := filepath.Join(o.t.TempDir(), "payload.json")
			o.Must(os.WriteFile(path, []byte(repaired), 0o600))
			word = "@" + path
		}
		args = append(args, word)
	}
	var out bytes.Buffer
	return cli.RunWith(o.Context(), args, o.env, o.deps, &out, &out) == command.ExitOK, out.String()
}

func (o *operator) mustRun(line string) (output string) {
	o.t.Helper()
	ok, output := o.run(line)
	if !ok {
		o.t.Fatalf("%s failed:\n%s", line, output)
	}
	return output
}
