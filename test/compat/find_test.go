package compat

import (
	"strings"
	"testing"
)

// The current version finds an execution by the idempotency key that a release has received, and recognises its repeat.
func TestKeys_OfTheReleaseAreFound(t *testing.T) { eachOf(t, since(first), testKeys) }

func testKeys(t *testing.T, release version) {
	s := newSystem(t)
	s.startEmulator(current)
	s.taskctl(release, "setup")
	orchestrator, worker := s.start(release, "orchestrator"), s.start(release, "worker")
	const body = `{"type":"pay","payload":{"name":"a"}}`
	s.want(201, orchestrator.HTTP, "POST /v1/executions", body, "Idempotency-Key", "by-release")
	s.awaitCalls("pay/a")
	s.stop(worker)
	s.stop(orchestrator)

	s.expireLocks()
	s.wantUpgrade(release)
	api := s.start(current, "orchestrator").HTTP
	s.start(current, "worker")
	s.want(200, api, "POST /v1/executions", body, "Idempotency-Key", "by-release")
	s.awaitListed(api, "GET /v1/executions?status=COMPLETED&key=by-release", "by-release")
	s.wantOneEffect("pay/a")
}

func TestRollingUpgrade_KeysAreFoundAndKept(t *testing.T) {
	s, oldAPI, newAPI := mixedSystem(t)
	s.start(last, "worker")
	for _, test := range []struct{ key, body, first, second string }{
		{"by-release", `{"type":"pay","payload":{"name":"a"}}`, oldAPI, newAPI},
		{"by-current", `{"type":"pay","payload":{"name":"b"}}`, newAPI, oldAPI},
		{"with-id", submission("c", "pay"), newAPI, oldAPI},
	} {
		s.want(201, test.first, "POST /v1/executions", test.body, "Idempotency-Key", test.key)
		s.want(200, test.second, "POST /v1/executions", test.body, "Idempotency-Key", test.key)
		s.awaitListed(newAPI, "GET /v1/executions?status=COMPLETED&key="+test.key, test.key)
	}
	s.wantOneEffect("pay/a", "pay/b", "pay/c")
	s.awaitListed(oldAPI, "GET /v1/executions", "c")
	if list := s.want(200, oldAPI, "GET /v1/executions", ""); strings.Count(list, `"executionId"`) != 4 {
		t.Errorf("the release lists other than four executions: %s", list)
	}
}
