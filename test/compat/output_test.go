package compat

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// readingCommands change nothing. #NAME is the sequence number of a task's dead letter.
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
get q-partial --queue jobs
get q-sleeping --queue jobs
find q-unknown --queue jobs
timeline q-rejected --queue jobs
list --queue jobs
dead-letters list --causes
dead-letters show rejected
dead-letters show --sequence #garbled
dead-letters list --queue jobs
dead-letters list --queue jobs --causes
dead-letters show q-rejected --queue jobs
dead-letters show nothing --queue jobs
dead-letters replay q-rejected q-unknown --queue jobs --dry-run
dead-letters replay q-rejected --run 2 --queue jobs --dry-run
dead-letters discard --sequence #q-garbled --queue jobs --dry-run
resolve q-partial --queue jobs --result-ref x --dry-run
signal q-done approval true --queue jobs
get q-done --queue jobs
get nothing --queue jobs
dead-letters list --queue jobs --limit 2
dead-letters list --queue jobs --from #q-partial --verdict safe
dead-letters list --queue jobs --key q-unknown --type print --failure OutcomeUnknown
dead-letters list --queue jobs --verdict nonsense
dead-letters show --queue jobs --sequence #q-garbled
dead-letters show --queue jobs --sequence #q-rejected --body
dead-letters show --queue jobs --sequence 999
dead-letters replay --queue jobs --reason r
dead-letters replay --queue jobs --all
dead-letters replay --queue jobs --all --dry-run
dead-letters replay --queue jobs --type pay --dry-run
dead-letters replay --queue jobs --all --assert-not-applied --dry-run
dead-letters replay --queue jobs --sequence #q-rejected,#q-unknown,#q-garbled --dry-run
dead-letters replay --queue jobs q-unknown --assert-not-applied --dry-run
dead-letters replay --queue jobs q-rejected --payload {"name":"q-rejected"} --dry-run
dead-letters replay --queue jobs --all --payload {} --dry-run
dead-letters replay --queue jobs --sequence 999 --reason r
dead-letters discard --queue jobs --all --dry-run
dead-letters discard --queue jobs --reason r
dead-letters discard --queue jobs --key nothing --reason r
resolve q-unknown --queue jobs --reason r
resolve --queue jobs --sequence #q-garbled --result-ref x --reason r
`

// changingCommands change state, and run in order. After a command on an execution,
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
resolve --queue jobs q-unknown --result-ref tray/7 --reason r
dead-letters replay --queue jobs --all --reason r
dead-letters discard --queue jobs --all --reason r
`

// varying matches the values in JSON output that differ between two runs of the same version, and has a replacement
// of the same type for each.
var varying = map[*regexp.Regexp]string{
	regexp.MustCompile(`"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z"`):      `"2000-01-01T00:00:00Z"`,
	regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-0000-0000-[0-9a-f]{12}`): "ETAG",
	regexp.MustCompile(`"ageSeconds": \d+`):                              `"ageSeconds": 0`,
}

// taskctl's exit codes and JSON output must match those of the last release. Both versions run the same commands, each on its
// own copy of data that the release wrote. Tables and standard error are text for people, and are not compared.
func TestOutput_IsThatOfTheRelease(t *testing.T) {
	begin(t, last)
	data, numbers := incident(t, last)
	before, now, asTable := operatorOf(t, last, data), operatorOf(t, current, data), operatorOf(t, current, data)
	masked := func(text string) string {
		for pattern, constant := range varying {
			text = pattern.ReplaceAllString(text, constant)
		}
		return text
	}
	for line := range strings.FieldsFuncSeq(readingCommands+changingCommands, func(r rune) bool { return r == '\n' }) {
		args := strings.Fields(numbers.Replace(line))
		var want, got, table output
		var running sync.WaitGroup
		running.Go(func() { want = before(slices.Concat(args, []string{"--output=json"})...) })
		running.Go(func() { got = now(slices.Concat(args, []string{"--output=json"})...) })
		running.Go(func() { table = asTable(args...) })
		running.Wait()
		if got.exit != want.exit || table.exit != want.exit {
			t.Errorf("taskctl %s: the exit code has changed\nwas      %+v\nis       %+v\nas table %+v", line, want, got, table)
		}
		wantSameJSON(t, "taskctl "+line, masked(got.stdout), masked(want.stdout))
	}
}

// incident returns a data directory in which a release has left completed, failed and waiting tasks, on the task
// queue and on an existing queue. The replacer turns #NAME into the sequence number of that task's dead letter.
func incident(t *testing.T, release version) (data string, numbers *strings.Replacer) {
	s := newSystem(t)
	s.handlers += branching
	s.startWithJobs()
	s.taskctl(release, "setup")
	s.fail(map[string]int{
		"pay/rejected": 400, "print/unknown": 500, "pay/partial": 400, "ship/undone": 400, "pay/keyed": 400,
		"pay/q-rejected": 400, "print/q-unknown": 500, "pay/q-partial": 400, "ship/q-undone": 400,
	})
	s.stop(s.start(release, "worker"))
	api := s.start(release, "orchestrator").HTTP
	s.startWorkflows(release, "PATCH=", "-id=tasks")
	s.startWorkflows(release, "PATCH=", "-id=jobs", "-queue=jobs", "-format=json", "-key=.body.name")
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

// operatorOf starts a version's orchestrator on a copy of the data, and returns a function that runs that version's
// taskctl.
func operatorOf(t *testing.T, v version, data string) func(args ...string) output {
	s := newSystem(t)
	must(t, os.CopyFS(s.data, os.DirFS(data)))
	s.startWithJobs()
	api := s.start(v, "orchestrator").HTTP
	s.awaitListed(api, "GET /v1/executions", "later")
	env := []string{"ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=http://" + api}
	return func(args ...string) output { return s.tryTaskctl(v, env, args...) }
}
