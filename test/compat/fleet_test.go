package compat

import (
	"context"
	"encoding/json"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/client"
	"oneeffect/internal/fleet/registry"
)

// wantWaitingFor checks that "taskctl workers wait" times out while a worker is in the given state.
func (s *system) wantWaitingFor(worker, state string) {
	s.t.Helper()
	got := s.tryTaskctl(current, nil, "workers", "wait", "--timeout=2s", "--output=json")
	var result struct{ WaitingFor []registry.Activity }
	must(s.t, json.Unmarshal([]byte(got.stdout), &result))
	if got.exit != 1 || !slices.ContainsFunc(result.WaitingFor, func(a registry.Activity) bool { return a.Worker == worker && a.State == state }) {
		s.t.Errorf("taskctl workers wait: %+v, want exit code 1 and %s %s", got, worker, state)
	}
}

// awaitWorkers runs "taskctl workers" of version v until it lists the given number of rows.
func (s *system) awaitWorkers(v version, rows int) {
	s.t.Helper()
	s.eventually(func() (bool, string) {
		var listed client.Workers
		out := s.taskctl(v, "workers", "-o", "json")
		return json.Unmarshal([]byte(out), &listed) == nil && len(listed.Workers) == rows, out
	})
}

// formerFormats returns the releases from oldest on whose databases need taskctl upgrade.
func formerFormats(oldest version) []version {
	return slices.DeleteFunc(since(oldest), func(v version) bool { return v.format() == currentFormat })
}

// The current worker and orchestrator exit on the database of an older format, and leave its tasks untouched. They
// finish those tasks after taskctl upgrade.
func TestUpgrade_IsRequiredByTheServices(t *testing.T) {
	eachOf(t, formerFormats(first), testRequiredUpgrade)
}

func testRequiredUpgrade(t *testing.T, release version) {
	s := newSystem(t)
	s.startEmulator(current)
	s.taskctl(release, "setup")
	orchestrator, worker := s.start(release, "orchestrator"), s.start(release, "worker")
	s.fail(map[string]int{"pay/steps": 503})
	s.submit(orchestrator.HTTP, submission("steps", "order"))
	s.awaitCalls("pay/steps")
	s.stop(worker)
	s.submit(orchestrator.HTTP, submission("queued", "print"))
	s.stop(orchestrator)
	tries := s.called("pay/steps")

	s.fail(nil)
	s.expireLocks()
	for _, service := range []string{"worker", "orchestrator"} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		cmd := exec.CommandContext(ctx, current.bin(service), s.flags(service)...)
		cmd.Env = s.environment(service)
		out, err := cmd.CombinedOutput()
		cancel()
		if cmd.ProcessState.ExitCode() <= 0 || !strings.Contains(string(out), "taskctl upgrade") {
			t.Errorf("%s: %v, want it to exit with an error that names taskctl upgrade:\n%s", service, err, out)
		}
	}
	s.wantCalls(tries, "pay/steps")
	s.wantCalls(0, "print/queued")
	if dead := s.deadLetters("tasks"); len(dead) > 0 {
		t.Errorf("dead letters by reason: %v, want none", dead)
	}

	s.wantUpgrade(release)
	api := s.start(current, "orchestrator").HTTP
	s.start(current, "worker")
	s.await(api, "COMPLETED", "steps", "queued")
	s.wantOneEffect("pay/steps")
	s.wantCalls(1, "reserve/steps", "print/queued")
}

// Processes register since release 0.3.0.
func TestUpgrade_WaitsForTheLiveProcessesOfTheRelease(t *testing.T) {
	eachOf(t, formerFormats(third), func(t *testing.T, release version) {
		s := newSystem(t)
		s.startEmulator(current)
		s.taskctl(release, "setup")
		worker := s.start(release, "worker")
		s.awaitWorkers(release, 1)
		projector := s.start(release, "projector")
		s.awaitWorkers(release, 2)

		got := s.tryTaskctl(current, nil, "upgrade")
		if got.exit != 1 || !strings.Contains(got.stderr, "worker-1") || !strings.Contains(got.stderr, "projector-2") {
			t.Errorf("taskctl upgrade: %+v, want a rejection that names worker-1 and projector-2", got)
		}
		s.stop(worker)
		s.stop(projector)
		s.wantUpgrade(release)
	})
}

func TestWorkersWait_SeesTheCallOfTheRelease(t *testing.T) {
	s, _, api := mixedSystem(t)
	s.fail(map[string]int{"pay/first": slow})
	worker := s.start(last, "worker")
	s.awaitCalls("pay/first")
	s.wantWaitingFor("worker-3", registry.ActivityRunning)

	s.fail(nil)
	s.await(api, "COMPLETED", "first")
	s.stop(worker)
	s.taskctl(current, "workers", "wait", "--store-timeout=2s")
}
