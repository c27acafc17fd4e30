package compat

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// readingCommands change nothing, so each runs with table and with JSON output. #NAME is the
// sequence number of a task's dead letter.
const readingCommands = `
get done
get rejected
get unknown
get partial
get undone
get waiting
get later
get nothing
list
list --status FAILED --limit 2
list --key order-7
find order-7
find q-rejected
find q-sleeping
find nothing
timeline rejected
timeline waiting
claims get rejected
claims get waiting
types
workers
cancel --type flow --dry-run
dead-letters list
dead-letters list --verdict safe --type pay
dead-letters list --limit 2
dead-letters list --from #partial
dead-letters list --key order-7
dead-letters list --verdict nonsense
dead-letters replay
dead-letters replay rejected
dead-letters replay --all --dry-run
dead-letters replay --all --from #unknown --through #partial --dry-run
dead-letters replay rejected unknown partial done waiting nothing --dry-run
dead-letters replay undone --dry-run
dead-letters replay rejected --run 2 --dry-run
dead-letters replay rejected --new-key --dry-run
dead-letters replay rejected --assert-not-applied --dry-run
dead-letters replay unknown --assert-not-applied --dry-run
dead-letters replay unknown --new-key --dry-run
dead-letters replay rejected --payload {"name":"other"} --dry-run
dead-letters replay partial --payload {"name":"other"} --dry-run
dead-letters replay --type pay --dry-run
dead-letters replay --sequence #rejected,#unknown --dry-run
dead-letters replay rejected --all --dry-run
dead-letters replay rejected --type pay --dry-run
dead-letters replay unknown done nothing --reason r
dead-letters replay unknown --assert-not-applied --reason r
dead-letters discard --all --dry-run
dead-letters discard --unreadable --dry-run
dead-letters discard --type nothing --dry-run
dead-letters discard rejected --dry-run
dead-letters discard --reason r
dead-letters discard done --reason r
resolve unknown
resolve done --result-ref x --reason r
resolve nothing --result-ref x --reason r
signal done approval true
standalone list
standalone list --queue jobs
standalone list --queue jobs --limit 2
standalone list --queue jobs --from #q-partial --verdict safe
standalone list --queue jobs --key q-unknown --type print --failure OutcomeUnknown
standalone list --queue jobs --verdict nonsense
standalone show --queue jobs #q-rejected
standalone show --queue jobs #q-garbled
standalone show --queue jobs #q-rejected --body
standalone show --queue jobs 999
standalone claim --queue jobs q-partial --message-type order
standalone claim --queue jobs q-sleeping --message-type flow
standalone claim --queue jobs q-done
standalone claim --queue jobs nothing
standalone replay --queue jobs --reason r
standalone replay --queue jobs --all
standalone replay --queue jobs --all --dry-run
standalone replay --queue jobs --type pay --dry-run
standalone replay --queue jobs --all --assert-not-applied --dry-run
standalone replay --queue jobs #q-rejected #q-unknown #q-garbled --dry-run
standalone replay --queue jobs #q-unknown --assert-not-applied --dry-run
standalone replay --queue jobs #q-rejected --payload {"name":"q-rejected"} --dry-run
standalone replay --queue jobs --all --payload {} --dry-run
standalone replay --queue jobs 999 --reason r
standalone discard --queue jobs --all --dry-run
standalone discard --queue jobs --reason r
standalone discard --queue jobs --key nothing --reason r
standalone resolve --queue jobs #q-partial --result-ref x --dry-run
standalone resolve --queue jobs #q-unknown --reason r
standalone resolve --queue jobs #q-garbled --result-ref x --reason r
`

// changingCommands change state, and run in order, once for each output format. After a command on an execution,
// the orchestrator removes its dead letter in the background, so no later command may read that dead letter.
const changingCommands = `
dead-letters replay --key order-7 --reason r
dead-letters discard --unreadable --reason r
dead-letters replay --all --through #rejected --reason r
dead-letters replay partial rejected --reason r
dead-letters replay undone --reason r
dead-letters discard unknown --reason r
resolve unknown --result-ref tray/7 --reason r
signal waiting approval "yes" --idempotency-key k
cancel later --reason r
submit --type pay --payload {"name":"new"} --idempotency-key new
pause pay --reason r
resume pay --reason r
standalone resolve --queue jobs #q-unknown --result-ref tray/7 --reason r
standalone replay --queue jobs --all --reason r
standalone discard --queue jobs --all --reason r
`

// rewrite is a replacement in the output of the commands that match a pattern.
type rewrite struct{ commands, pattern, with string }

// varying masks the parts of the output that differ between two runs of the same version.
var varying = []rewrite{
	{``, `\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?(Z| UTC)?|\d\d:\d\d:\d\d(\.\d+)?`, "TIME"},
	{``, `127\.0\.0\.1:\d+`, "ADDRESS"},
	{``, `[0-9a-f]{8}-[0-9a-f]{4}-0000-0000-[0-9a-f]{12}`, "ETAG"},
	{`^find|claim|^standalone.*--assert`, `\b(\d+m)?\d+s\b`, "AGE"},
	{``, `ageSeconds: \w+`, "AGE"},
	{``, `[ \t]+`, " "},
	{``, ` \n`, "\n"},
}

// intended masks the deliberate changes since the release. Each rewrite is applied to the output of both versions.
var intended = []rewrite{
	// The ID of a dead letter now ends with four check digits.
	{``, `(^|[\s":])(\d+)-[0-9a-f]{4}([\s",:])`, "$1$2$3"},
	// The reference pages have moved to docs/reference.
	{``, `docs/reference/`, "docs/"},
	// "taskctl find" now suggests a command to run next, and no longer suggests a hidden command.
	{`^find [^n]`, `(?m)^next: .*\n`, ""}, // the pattern matches every find command except "find nothing"
	{`^find nothing`, `dead-letters list --key=nothing( \(for an existing queue, add [^)]+\))?`, "standalone list --key"},
	// "taskctl get" now suggests the same commands for a task that has failed or waits for a signal.
	{`^get (rejected|unknown|partial|undone|waiting)`, `(?m)^next: .*\n`, ""},
	// The error for an assertion that comes too early now advises a second check.
	{`--assert-not-applied`, `, if a new check of the downstream then finds no effect`, ""},
	// A timeline now omits an idempotency key that was not recorded, and marks the events that it has inferred.
	{`^timeline`, ` · Idempotency-Key: \S+|, inferred| \[inferred\]|│`, ""},
	// The reasons that a dry run prints now come from the orchestrator. In release 0.3.0, a dry run also predicted
	// success for a replay that would be rejected.
	{`^dead-letters replay (unknown --|partial --payload).*--dry-run`, `(left run 1 |detail: ).*`, "$1"},
	{`^dead-letters replay rejected --assert-not-applied --dry-run`, `would be replayed|left|(run 1 |detail: |dead-letters: ).*`, "$1"},
}

// taskctl's output must match that of release 0.3.0. Both versions run the same commands, each on its own copy of
// data that the release wrote.
func TestOutput_IsThatOfTheRelease(t *testing.T) {
	begin(t)
	data, numbers := incident(t)
	for _, form := range []string{"table", "json"} {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			before, now := operatorOf(t, third, data), operatorOf(t, current, data)
			for line := range strings.Lines(strings.TrimSpace(readingCommands) + changingCommands) {
				line = strings.TrimSpace(line)
				args := append(strings.Fields(numbers.Replace(line)), "--output="+form)
				released := make(chan output, 1)
				go func() { released <- before(args) }()
				got := now(args)
				if differences := got.differences(line, <-released); len(differences) > 0 {
					t.Errorf("taskctl %s\n%s", line, strings.Join(differences, "\n"))
				}
			}
		})
	}
}

// incident returns a data directory in which release 0.3.0 has left completed, failed and waiting tasks, on the task
// queue and on an existing queue. The replacer turns #NAME into the sequence number of that task's dead letter.
func incident(t *testing.T) (data string, numbers *strings.Replacer) {
	s := newSystem(t)
	s.handlers += branching
	s.startWithJobs()
	s.taskctl(third, "setup")
	s.fail(map[string]int{
		"pay/rejected": 400, "print/unknown": 500, "pay/partial": 400, "ship/undone": 400, "pay/keyed": 400,
		"pay/q-rejected": 400, "print/q-unknown": 500, "pay/q-partial": 400, "ship/q-undone": 400,
	})
	s.stop(s.start(third, "worker"))
	api := s.start(third, "orchestrator").HTTP
	s.startWorkflows(third, "PATCH=", "-id=tasks")
	s.startWorkflows(third, "PATCH=", "-id=jobs", "-queue=jobs", "-format=json", "-key=.body.name")
	for _, task := range []string{"pay/rejected", "print/unknown", "order/partial", "branching/undone"} {
		taskType, name, _ := strings.Cut(task, "/")
		s.submit(api, submission(name, taskType))
		s.await(api, "FAILED", name)
		s.sendJobs(taskType + "/q-" + name)
	}
	s.want(201, api, "POST /v1/executions", submission("keyed", "pay"), "Idempotency-Key", "order-7")
	s.submit(api, submission("done", "pay"), order("waiting", "flow", "wait"), `{"executionId":"later","type":"pay","payload":{},"runAt":"`+tomorrow()+`"}`)
	s.sendJobs("pay/q-done")
	s.send("jobs", "flow", `{"name":"q-sleeping","sleep":true}`)
	s.send("jobs", "", `"q-garbled"`)
	s.send("tasks", "", `"garbled"`)
	s.await(api, "COMPLETED", "done")
	s.await(api, "FAILED", "keyed")
	s.awaitScheduled("waiting")
	s.awaitCalls("pay/q-done", "reserve/q-sleeping")
	var pairs []string
	for queue, names := range map[string]string{"tasks": "rejected unknown partial undone keyed garbled", "jobs": "q-rejected q-unknown q-partial q-undone q-garbled"} {
		for name := range strings.FieldsSeq(names) {
			s.eventually(func() (bool, string) {
				for _, m := range s.peek(queue, true) {
					if bytes.Contains(m.Body, []byte(strconv.Quote(name))) {
						pairs = append(pairs, "#"+name, fmt.Sprint(*m.SequenceNumber))
						return true, ""
					}
				}
				return false, name + " has no dead letter"
			})
		}
	}
	s.stopAll()
	return s.data, strings.NewReplacer(pairs...)
}

// startWithJobs starts an emulator that has the queue "jobs" in addition to its own entities.
func (s *system) startWithJobs() {
	config := strings.Replace(current.read(s.t, "emulator/config.json"), `"Queues": [`, `"Queues": [{"Name": "jobs", "Properties": {"LockDuration": "PT1M"}},`, 1)
	s.startEmulator(current, "-config="+tempFile(s.t, "config.json", config))
}

func tomorrow() string { return time.Now().Add(24 * time.Hour).UTC().Format(time.RFC3339) }

type output struct {
	exit, stdout, stderr string
}

// operatorOf starts a version's orchestrator on a copy of the data, and returns a function that runs that version's
// taskctl.
func operatorOf(t *testing.T, v version, data string) func(args []string) output {
	s := newSystem(t)
	must(t, os.CopyFS(s.data, os.DirFS(data)))
	s.startWithJobs()
	api := s.start(v, "orchestrator").HTTP
	s.awaitListed(api, "GET /v1/executions", "later")
	env := append(s.environment("taskctl"), "ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=http://"+api)
	return func(args []string) output {
		var stdout, stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), v.bin("taskctl"), args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = env, &stdout, &stderr
		return output{fmt.Sprint(cmd.Run()), stdout.String(), stderr.String()}
	}
}

// cleaner returns a function that masks the parts of a command's output that may differ between the versions.
func cleaner(command string) func(string) string {
	rewrites := slices.DeleteFunc(slices.Concat(varying, intended, varying), func(r rewrite) bool { return !regexp.MustCompile(r.commands).MatchString(command) })
	patterns := make([]*regexp.Regexp, len(rewrites))
	for i, r := range rewrites {
		patterns[i] = regexp.MustCompile(r.pattern)
	}
	return func(text string) string {
		for i, pattern := range patterns {
			text = pattern.ReplaceAllString(text, rewrites[i].with)
		}
		return text
	}
}

// differences lists how this output differs from the earlier release's. Additional JSON fields are allowed.
func (o output) differences(command string, released output) (all []string) {
	clean := cleaner(command)
	all = slices.Concat(changedLines("exit", released.exit, o.exit), changedLines("stderr", clean(released.stderr), clean(o.stderr)))
	before, now := jsonFields(released.stdout), jsonFields(o.stdout)
	if before == nil {
		return append(all, changedLines("stdout", clean(released.stdout), clean(o.stdout))...)
	}
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if was, is := clean(path+": "+before[path]+"\n"), clean(path+": "+cmp.Or(now[path], "absent")+"\n"); was != is {
			all = append(all, "json - "+strings.TrimSpace(was), "json + "+strings.TrimSpace(is))
		}
	}
	return all
}

// changedLines returns the lines that only one of two texts has. If there are none, it reports a change in their order.
func changedLines(name, before, now string) (all []string) {
	was, is := strings.Split(before, "\n"), strings.Split(now, "\n")
	for _, line := range was {
		if !slices.Contains(is, line) {
			all = append(all, name+" - "+line)
		}
	}
	for _, line := range is {
		if !slices.Contains(was, line) {
			all = append(all, name+" + "+line)
		}
	}
	if len(all) == 0 && before != now {
		all = []string{name + " - " + before, name + " + " + now}
	}
	return all
}

// jsonFields flattens a series of JSON documents into a map from path to value. It returns nil if the text is not JSON.
func jsonFields(text string) map[string]string {
	fields := map[string]string{}
	var add func(path string, value json.RawMessage)
	add = func(path string, value json.RawMessage) {
		var object map[string]json.RawMessage
		var array []json.RawMessage
		switch {
		case json.Unmarshal(value, &object) == nil && object != nil:
			for name, member := range object {
				add(path+"."+name, member)
			}
		case json.Unmarshal(value, &array) == nil && array != nil:
			fields[path] = fmt.Sprint(len(array), " items")
			for i, item := range array {
				add(fmt.Sprint(path, ".", i), item)
			}
		default:
			fields[path] = string(value)
		}
	}
	for decoder, i := json.NewDecoder(strings.NewReader(text)), 0; ; i++ {
		var document json.RawMessage
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) && i > 0 {
			return fields
		} else if err != nil {
			return nil
		}
		add(strconv.Itoa(i), document)
	}
}
