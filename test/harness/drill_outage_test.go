package harness

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestOutage_CountsEvents(t *testing.T) {
	at := func(seconds int) time.Time { return time.Unix(int64(seconds), 0) }
	request := func(seconds int, client, operation string, status int) event {
		return event{At: at(seconds), Entity: "claims", Key: "~paused", Client: client, Operation: operation, Status: status}
	}
	read := func(seconds int, client string) event { return request(seconds, client, "read", 200) }
	call := func(seconds int, client string) event { return event{At: at(seconds), Kind: "call", Client: client} }
	dead := func(entity string) event { return event{Kind: "dead-lettered", Entity: entity} }
	start := []event{read(0, "w1"), read(0, "w2"), call(1, "w1")}
	stored := request(10, "w1", "create", 201)

	for name, test := range map[string]struct {
		events   []event
		restored int
		want     outageCount
	}{
		"a running worker has one poll interval": {
			[]event{stored, call(13, "w2"), call(14, "w2")}, 15, outageCount{shared: true, earlyCalls: 2, intervals: 1}},
		"a new worker has none": {
			[]event{stored, read(11, "w3"), call(12, "w3")}, 15, outageCount{shared: true, earlyCalls: 1, intervals: 1, added: 1}},
		"only the first successful write shares the breaker": {
			[]event{request(2, "w2", "create", 503), stored, request(15, "w2", "replace", 200), call(15, "w2")}, 16, outageCount{shared: true, earlyCalls: 1, intervals: 2}},
		"added workers start between the write and the recovery": {
			[]event{read(9, "w3"), stored, read(11, "w1"), read(11, "orchestrator"), read(13, "w4"), call(13, "w1")}, 12, outageCount{shared: true, earlyCalls: 1, intervals: 1}},
		"intervals start after 0, 5, 10 and 20 seconds": {
			[]event{stored}, 50, outageCount{shared: true, earlyCalls: 1, intervals: 4}},
		"intervals stop growing at 5 minutes": { // they start at 0, 5, 10, 20, 40, 80, 160, 320, 620 and 920 seconds
			[]event{stored}, 931, outageCount{shared: true, earlyCalls: 1, intervals: 10}},
		"an outage that is not stored counts from the first call": {
			[]event{read(2, "w3"), call(3, "w3"), call(5, "w1"), stored}, 7, outageCount{earlyCalls: 1, intervals: 2, added: 1}},
		"dead letters are those of the task queue": {
			[]event{dead("tasks"), dead("other"), dead("tasks")}, 2, outageCount{deadLetters: 2, earlyCalls: 1, intervals: 1}},
	} {
		if got := countOutage(slices.Concat(start, test.events), at(test.restored)); got != test.want {
			t.Errorf("%s: got %#v, want %#v", name, got, test.want)
		}
	}
}

func TestOutage_FailsOnEachViolation(t *testing.T) {
	for want, change := range map[string]func(*outageCount, *sum){
		"":                        func(*outageCount, *sum) {},
		"no worker stored":        func(c *outageCount, _ *sum) { c.shared = false },
		"6 tasks, want at most 5": func(c *outageCount, _ *sum) { c.deadLetters++ },
		"added no replica":        func(c *outageCount, _ *sum) { c.added = 0 },
		"1 lost":                  func(_ *outageCount, s *sum) { s.lost++ },
		"1 doubled":               func(_ *outageCount, s *sum) { s.doubled++ },
	} {
		count, tasks := outageCount{shared: true, deadLetters: 5, earlyCalls: 3, intervals: 2, added: 1}, sum{tasks: 9, effects: 9}
		change(&count, &tasks)
		if err := count.check(tasks); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
