package compat

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/message"
)

func TestStoredData_FinishesAtItsFormat(t *testing.T) {
	eachRelease(t, func(t *testing.T, release version) { testStoredData(t, release, false) })
}

func TestStoredData_FinishesAfterUpgrade(t *testing.T) {
	eachRelease(t, func(t *testing.T, release version) { testStoredData(t, release, true) })
}

// keyed is a submission with a very precise amount, which release 0.1.0 rounded in the payload's fingerprint.
const keyed = `{"type":"pay","payload":{"name":"keyed","amounts":[10.50,1e2,1.000000000000000001]}}`

// storeWithRelease uses an earlier release to store executions in every state in the data directory. It returns the
// API's responses for the finished executions.
func storeWithRelease(s *system, release version) (finished map[string]string) {
	s.startEmulator(release)
	s.taskctl(release, "setup")
	api, worker := s.start(release, "orchestrator").HTTP, s.start(release, "worker")
	s.webhook(s.start(release, "projector").HTTP, "first", 3, "applied")
	s.fail(map[string]int{"pay/rejected": 400, "print/unknown": 500, "pay/retrying": 503, "pay/steps": 503, "pay/fan-b": 503})
	s.submit(api, submission("completed", "pay"), submission("rejected", "pay"), submission("unknown", "print"),
		submission("retrying", "pay"), submission("steps", "order"), fanOut("fan"))
	s.want(201, api, "POST /v1/executions", keyed, "Idempotency-Key", `"quoted"`)
	s.await(api, "COMPLETED", "completed", "fan:0")
	s.await(api, "FAILED", "rejected", "unknown")
	s.awaitCalls("pay/retrying", "pay/steps", "pay/fan-b", "pay/keyed")
	s.stop(worker)
	s.submit(api, submission("queued", "print"), submission("cancelled", "print"))
	s.want(200, api, "POST /v1/executions/cancelled/cancel", `{"reason":"ordered twice"}`, "If-Match", "*")
	s.want(201, s.emulator.Control, "POST /control/rules", `{"match":{"service":"servicebus","operation":"send"},"do":"answer","condition":"amqp:resource-limit-exceeded"}`)
	s.submit(api, submission("outbox", "pay"))
	finished = map[string]string{}
	for _, id := range []string{"completed", "rejected", "unknown", "cancelled", "fan:0"} {
		finished[id] = s.want(200, api, "GET /v1/executions/"+id, "")
	}
	s.stopAll()
	return finished
}

func testStoredData(t *testing.T, release version, upgrade bool) {
	s := newSystem(t)
	finished := storeWithRelease(s, release)

	s.fail(nil)
	s.startEmulator(current)
	s.expireLocks()
	s.taskctl(current, "setup")
	if upgrade {
		out := s.taskctl(current, "upgrade")
		raised := strings.HasSuffix(strings.Join(strings.Fields(out), " "), fmt.Sprintf(" %d upgraded", message.LatestFormat))
		if want := release != third || message.LatestFormat > message.Format3; raised != want {
			t.Errorf("taskctl upgrade raised the database to format %d: %v, want %v:\n%s", message.LatestFormat, raised, want, out)
		}
	}
	api := s.start(current, "orchestrator").HTTP
	for id, before := range finished {
		wantSuperset(t, id, decode(t, s.want(200, api, "GET /v1/executions/"+id, "")), decode(t, before))
		s.want(200, api, "GET /v1/executions/"+id+"/timeline", "")
		s.awaitListed(api, "GET /v1/executions", id)
	}
	s.want(200, api, "POST /v1/executions", submission("completed", "pay"))
	s.want(200, api, "POST /v1/executions", fanOut("fan"))
	s.want(200, api, "POST /v1/executions", keyed, "Idempotency-Key", `"quoted"`)
	s.awaitListed(api, "GET /v1/dead-letters", "rejected")
	s.want(200, api, "POST /v1/executions/rejected/replay", `{"reason":"repaired"}`)
	s.want(409, api, "POST /v1/executions/unknown/replay", `{"reason":"unchecked"}`)
	s.want(200, api, "POST /v1/executions/unknown/resolve", `{"reason":"found","resultRef":"tray/7"}`)
	s.start(current, "worker")
	s.await(api, "COMPLETED", "rejected", "unknown", "retrying", "steps", "fan", "queued", "outbox")
	s.wantOneEffect("pay/completed", "pay/keyed", "pay/rejected", "pay/retrying", "reserve/steps", "pay/steps", "pay/fan-a", "pay/fan-b", "print/queued", "pay/outbox")
	s.wantCalls(0, "print/cancelled")
	s.wantCalls(1, "print/unknown", "reserve/steps", "pay/completed")
	projector := s.start(current, "projector").HTTP
	s.webhook(projector, "first", 3, "duplicate")
	s.webhook(projector, "late", 2, "stale")
	s.webhook(projector, "next", 4, "applied")
}

func decode(t *testing.T, text string) (value any) {
	t.Helper()
	must(t, json.Unmarshal([]byte(text), &value))
	return value
}

// wantSuperset checks that got has every field of want with the same value.
func wantSuperset(t *testing.T, path string, got, want any) {
	t.Helper()
	switch want := want.(type) {
	case map[string]any:
		object, _ := got.(map[string]any)
		for name, value := range want {
			wantSuperset(t, path+"."+name, object[name], value)
		}
	case []any:
		array, _ := got.([]any)
		if len(array) != len(want) {
			t.Fatalf("%s is %v, was %v", path, got, want)
		}
		for i, value := range want {
			wantSuperset(t, fmt.Sprintf("%s[%d]", path, i), array[i], value)
		}
	default:
		if text, ok := want.(string); ok && strings.HasSuffix(path, ".replay.notBefore") {
			want = roundedUp(t, text)
		}
		if got != want {
			t.Errorf("%s is %v, was %v", path, got, want)
		}
	}
}

// roundedUp rounds a notBefore time up to a whole second. notBefore is when an operator may first assert that a call
// was not applied. An earlier release reported it unrounded, but rejected the assertion until the next whole second.
func roundedUp(t *testing.T, text string) string {
	t.Helper()
	at, err := time.Parse(time.RFC3339Nano, text)
	must(t, err)
	return at.Add(time.Second - 1).Truncate(time.Second).Format(time.RFC3339)
}

func TestEvidence_ReleasedRecordsVerify(t *testing.T) { eachRelease(t, testEvidence) }

func testEvidence(t *testing.T, release version) {
	dir := t.TempDir()
	release.run(t, release.bin("local"), "evidence", "-dir="+dir)
	records, err := filepath.Glob(filepath.Join(dir, "*", "records.jsonl"))
	if err != nil || len(records) == 0 {
		t.Fatalf("the release wrote no records: %v", err)
	}
	t.Log(strings.TrimSpace(current.run(t, current.bin("taskctl"), "evidence", "verify", records[0])))
}
