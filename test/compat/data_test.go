package compat

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestStoredData_FinishesAfterUpgrade(t *testing.T) { eachOf(t, since(first), testStoredData) }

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

func testStoredData(t *testing.T, release version) {
	s := newSystem(t)
	finished := storeWithRelease(s, release)

	s.fail(nil)
	s.startEmulator(current)
	s.expireLocks()
	s.wantUpgrade(release)
	s.taskctl(current, "setup")
	api := s.start(current, "orchestrator").HTTP
	for id, before := range finished {
		wantSameJSON(t, id, s.want(200, api, "GET /v1/executions/"+id, ""), before)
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

// wantUpgrade runs taskctl upgrade, which must find the database at the format of the release. The release's
// processes must have stopped.
func (s *system) wantUpgrade(release version) {
	s.t.Helper()
	want := fmt.Sprintf(`{"formatVersion":%d,"changed":%t}`, currentFormat, release.format() < currentFormat)
	wantSameJSON(s.t, "taskctl upgrade", s.taskctl(current, "upgrade", "--output=json"), want)
}

func TestEvidence_ReleasedRecordsVerify(t *testing.T) { eachOf(t, since(first), testEvidence) }

func testEvidence(t *testing.T, release version) {
	// The records depend only on the release, and it waits for timers to write them. So they are cached with its binaries.
	dir := release.bin("evidence")
	if _, err := os.Stat(dir); err != nil {
		staging := dir + "-" + rand.Text()
		defer os.RemoveAll(staging)
		release.run(t, release.bin("local"), "evidence", "-dir="+staging)
		if err := os.Rename(staging, dir); !os.IsExist(err) { // a concurrent run may finish first
			must(t, err)
		}
	}
	records, err := filepath.Glob(filepath.Join(dir, "*", "records.jsonl"))
	if err != nil || len(records) == 0 {
		t.Fatalf("the release wrote no records: %v", err)
	}
	t.Log(strings.TrimSpace(current.run(t, current.bin("local"), "evidence", "verify", records[0])))
}
