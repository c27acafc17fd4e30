package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// accounts has an exclusive handler with a label, and one that runs every 20 minutes, from the minute that a test sets.
const accounts = `
- type: seats
  request: { url: "${API}/seats", timeout: 10s }
  idempotency: { honoured: false }
  result: /id
  limits: { exclusive: '"account:" + .payload.account' }
  labels: { account: .payload.account }
- type: bill
  schedule: { cron: "%d-59/20 * * * *", missed: all }
  request: { url: "${API}/bill", timeout: 10s, json: '{name: .payload.due}' }
  idempotency: { honoured: false }
  result: /id
`

func TestInProgress_StartsSchedulesKeysAndLabels(t *testing.T) {
	bothWays(t, seventh, testAccounts)
}

// One version leaves started tasks that are finished, queued, holding an exclusive key and waiting for it, and a
// schedule that has run once. The other version repeats the starts, and takes over two times later. No call is
// idempotent, so any repeat shows.
func testAccounts(t *testing.T, release, from, to version) {
	s := jobSystem(t, release)
	const period = 20 * time.Minute // the emulator's clock must stay within the two hours for which the SDK signs a token
	due := time.Now().UTC().Add(period / 2).Truncate(time.Minute)
	bill := func(n time.Duration) string { return "bill/" + due.Add(n*period).Format(time.RFC3339) }
	s.handlers = fmt.Sprintf(accounts, due.Minute()%20)
	waits := func(c storedJob) bool { return c.Waiting.Reason == "exclusive" }

	s.fail(map[string]int{"seats/holder": 500})
	worker := s.startJobs(from)
	s.eventually(func() (bool, string) {
		got := s.tryTaskctl(from, nil, "schedules", "--queue=jobs", "--output=json")
		return strings.Contains(got.stdout, `"bill"`), got.stdout + got.stderr
	})
	s.startSeats(from, "done", "42", false)
	s.awaitJobs("COMPLETED", "seats/done")
	s.stop(worker)
	s.jump(period.String())
	worker = s.startJobs(from)
	s.awaitJobs("COMPLETED", "bill/bill@"+due.Format(time.RFC3339))
	s.startSeats(from, "holder", "42", false)
	s.awaitLetter("holder")
	s.startSeats(from, "waiter", "42", false)
	s.awaitJob("seats/waiter", waits)
	s.stop(worker)
	s.startSeats(from, "queued", "43", false)

	s.fail(nil)
	s.jump((2 * period).String())
	s.wantUpgrade(release)
	s.startJobs(to)
	for name, account := range map[string]string{"done": "42", "holder": "42", "waiter": "42", "queued": "43"} {
		s.startSeats(to, name, account, true)
	}
	s.startSeats(to, "later", "42", false)
	s.awaitJob("seats/later", waits)
	s.awaitJobs("COMPLETED", "seats/queued")
	s.awaitCalls(bill(1), bill(2))
	s.eventually(func() (bool, string) {
		unscheduled := func(m *azservicebus.ReceivedMessage) bool { return m.State != azservicebus.MessageStateScheduled }
		return !slices.ContainsFunc(s.peek("jobs", false), unscheduled), "a waiter's message is not scheduled"
	})
	s.wantCalls(0, "seats/waiter", "seats/later")
	s.taskctl(to, "resolve", "holder", "--queue=jobs", "--result-ref=x", "--reason=found")
	s.jump("2m") // a waiter's message returns at least every 90 seconds
	s.awaitJobs("COMPLETED", "seats/waiter", "seats/later")
	s.awaitEmpty("jobs")

	s.wantCalls(1, "seats/done", "seats/holder", "seats/waiter", "seats/queued", "seats/later", bill(0), bill(1), bill(2))
	s.wantCalls(0, bill(-1), bill(3))
	listed := s.taskctl(to, "list", "--queue=jobs", "--label=account=42", "--all", "--output=json")
	keys := slices.Compact(slices.Sorted(slices.Values(matches(`"key": ?"(\w+)"`, listed))))
	if !slices.Equal(keys, []string{"done", "holder", "later", "waiter"}) {
		t.Errorf("account 42 has the tasks %q: %s", keys, listed)
	}
}

// startSeats starts a task with the taskctl of v, which must report whether the task existed.
func (s *system) startSeats(v version, name, account string, repeated bool) {
	s.t.Helper()
	text := s.taskctl(v, "start", name, "seats", fmt.Sprintf(`{"name":%q,"account":%q}`, name, account), "--queue=jobs", "--output=json")
	var got struct{ Repeated bool }
	must(s.t, json.Unmarshal([]byte(text), &got))
	if got.Repeated != repeated {
		s.t.Errorf("the start of %s returns %s, want repeated to be %t", name, text, repeated)
	}
}
