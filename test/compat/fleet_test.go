package compat

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"oneeffect/client"
	"oneeffect/internal/message"
)

// wantRejected runs the current taskctl, which must exit with code 1 and print each of the texts.
func (s *system) wantRejected(line string, texts ...string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), current.bin("taskctl"), strings.Fields(line)...)
	cmd.Env = append(os.Environ(), s.environment("taskctl")...)
	out, err := cmd.CombinedOutput()
	for _, text := range texts {
		if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), text) {
			s.t.Errorf("taskctl %s: %v, want exit code 1 and %q:\n%s", line, err, text, out)
		}
	}
}

// awaitWorkers runs "taskctl workers" of version v until it lists the given number of rows, and returns the list.
func (s *system) awaitWorkers(v version, rows int) (listed client.Workers) {
	s.t.Helper()
	s.eventually(func() (bool, string) {
		out := s.taskctl(v, "workers", "-o", "json")
		listed = client.Workers{}
		return json.Unmarshal([]byte(out), &listed) == nil && len(listed.Workers) == rows, out
	})
	return listed
}

func TestUpgrade_WaitsForTheLiveProcessesOfTheThirdRelease(t *testing.T) {
	begin(t)
	s := newSystem(t)
	s.startEmulator(current)
	s.taskctl(second, "setup")
	s.start(current, "worker")
	if w := s.awaitWorkers(current, 1).Workers[0]; w.MaxFormatVersion != message.LatestFormat || !strings.HasPrefix(w.LibraryVersion, "v") {
		t.Errorf("the current worker registered %+v", w)
	}
	worker := s.start(third, "worker")
	s.awaitWorkers(third, 2)
	projector := s.start(third, "projector")
	s.awaitWorkers(current, 3)

	s.wantRejected("upgrade", "worker worker-2 of tasks", "projector projector-3 of", "listed for up to a minute", "--to 3", "--force")
	if format := s.awaitWorkers(third, 3).FormatVersion; format != message.Format2 {
		t.Errorf("a rejected upgrade left format %d", format)
	}
	s.taskctl(current, "upgrade", "--to=3")
	s.stop(worker)
	s.stop(projector)
	// Restart the worker of the current version. A process of the earlier release has erased the format version from
	// that worker's registration, and only the worker's next write would restore it.
	s.stop(s.running[1])
	s.start(current, "worker")
	s.taskctl(current, "upgrade")
	if format := s.awaitWorkers(third, 2).FormatVersion; format != message.LatestFormat {
		t.Errorf("the upgrade left format %d", format)
	}
}

func TestWorkersWait_SeesTheCallOfEachRelease(t *testing.T) { eachRelease(t, testWorkersWait) }

func testWorkersWait(t *testing.T, release version) {
	s, _, api := mixedSystem(t, release)
	s.fail(map[string]int{"pay/first": slow})
	worker := s.start(release, "worker")
	s.awaitCalls("pay/first")
	waiting := map[bool]string{true: "which is running", false: "the lease of worker-3 on claim"}[release == third]
	s.wantRejected("workers wait --timeout=2s", waiting)

	s.fail(nil)
	s.await(api, "COMPLETED", "first")
	s.stop(worker)
	// A worker of release 0.3.0 registers as stopped before it has drained, and never records its exit. So it counts as
	// draining until expireLocks advances the clock.
	if release == third {
		s.wantRejected("workers wait --timeout=2s", "worker-3 of tasks, which is draining")
		s.expireLocks()
	}
	s.taskctl(current, "workers", "wait", "--store-timeout=2s")
}
