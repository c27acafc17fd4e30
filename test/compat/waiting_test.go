package compat

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// bothWays runs a test as an upgrade from each release since oldest, and as a rollback to the last. Both matter for a
// rolling upgrade, in which work passes between the versions in both directions.
func bothWays(t *testing.T, oldest version, test func(t *testing.T, release, from, to version)) {
	t.Helper()
	eachOf(t, since(oldest), func(t *testing.T, release version) { test(t, release, release, current) })
	t.Run("rollback", func(t *testing.T) { begin(t, last); test(t, last, current, last) })
}

func scheduled(id string, at time.Time) string {
	return fmt.Sprintf(`{"executionId":%q,"type":"pay","payload":{"name":%[1]q},"runAt":%q}`, id, at.Format(time.RFC3339Nano))
}

func TestInProgress_PollsSchedulesAndPauses(t *testing.T) { bothWays(t, second, testWaiting) }

func testWaiting(t *testing.T, release, from, to version) {
	s := newSystem(t)
	s.handlers += polling
	s.startEmulator(from)
	s.taskctl(release, "setup")
	// Run a worker briefly, so that the database has this release's format version: the first worker stores it.
	s.stop(s.start(release, "worker"))
	api := s.start(from, "orchestrator").HTTP
	s.want(200, api, "POST /v1/types/print/pause", `{"reason":"maintenance"}`)
	s.fail(map[string]int{"status/polling": pending})
	s.submit(api, submission("paused", "print"), submission("polling", "report"), scheduled("next-week", time.Now().Add(7*24*time.Hour)))
	worker := s.start(from, "worker")
	s.awaitCalls("status/polling")
	s.eventually(func() (bool, string) {
		for _, m := range s.peek("tasks", false) {
			if strings.Contains(string(m.Body), `"paused"`) && m.State == azservicebus.MessageStateScheduled {
				return true, ""
			}
		}
		return false, "the worker has not deferred the paused task"
	})
	s.stop(worker)
	runAt := time.Now().Add(3 * time.Second)
	s.submit(api, scheduled("soon", runAt))
	s.stopAll()

	s.fail(nil)
	s.startEmulator(to)
	s.wantUpgrade(release)
	api = s.start(to, "orchestrator").HTTP
	s.submit(api, submission("paused-later", "print"))
	s.start(to, "worker")
	s.awaitCalls("pay/soon")
	if early := time.Until(runAt); early > 0 {
		t.Errorf("the scheduled task ran %v early", early)
	}
	s.await(api, "COMPLETED", "soon", "polling")
	s.await(api, "RUNNING", "paused", "paused-later", "next-week")
	s.wantCalls(0, "print/paused", "print/paused-later")
	s.want(200, api, "POST /v1/types/print/resume", "")
	s.await(api, "COMPLETED", "paused", "paused-later")
	s.want(200, api, "POST /v1/executions/next-week/cancel", `{"reason":"not needed"}`, "If-Match", "*")
	s.wantOneEffect("report/polling", "pay/polling", "pay/soon", "print/paused", "print/paused-later")
	s.wantCalls(0, "pay/next-week")
}
