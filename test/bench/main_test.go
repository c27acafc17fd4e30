package main

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"oneeffect/test/support/testbin"
)

// The benchmark starts its own binary as a collector or worker. In a test that is the test binary, so TestMain
// must then run main.
func TestMain(m *testing.M) {
	if slices.Equal(os.Args[1:], []string{collectCommand}) || os.Getenv(libraryVariable) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// programs builds the binaries to be measured, and returns the flags with their paths.
func programs(t *testing.T) []string {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: make test-long runs it")
	}
	bin := t.TempDir()
	if err := testbin.Build(t.Context(), bin, "oneeffect/emulator", "oneeffect/cmd/worker", "oneeffect/cmd/orchestrator",
		"oneeffect/cmd/taskctl", "oneeffect/test/bench/sdkloop", "oneeffect/test/bench/libworker"); err != nil {
		t.Fatal(err)
	}
	return []string{"-emulator", filepath.Join(bin, "emulator"), "-worker", filepath.Join(bin, "worker"), "-orchestrator", filepath.Join(bin, "orchestrator")}
}

// Every result row has a value, and every task succeeds in every setup. If a value exceeds its recorded limit, the
// benchmark reports that after the table.
func TestEveryRowIsMeasured(t *testing.T) {
	if testing.Short() {
		t.Skip("builds binaries")
	}
	lowered := filepath.Join(t.TempDir(), "recorded.json")
	text := `[{"row": "a keyed task: worker's store operations", "recorded": 1, "tolerance": 0.5}, {"row": "a keyed task: calls", "recorded": 1, "tolerance": 0}]`
	if err := os.WriteFile(lowered, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	args := append(programs(t), "-repeat", "1", "-tasks", "16", "-skip", "20s", "-guard", lowered)
	err := run(t.Context(), args, &out, t.Output())
	if want := "a keyed task: worker's store operations: measured 2 (2–2 in 1 rounds), recorded 1, at most 1.5 allowed"; err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Fatalf("the guard says %v, want %s", err, want)
	}
	if want := "guard: 2 rows, 1 worse than recorded\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("the last line is not %s", want)
	}
	rows := map[string]string{}
	for line := range strings.Lines(out.String()) {
		if name, rest, ok := strings.Cut(line, "  "); ok {
			rows[name], _, _ = strings.Cut(strings.TrimSpace(rest), " ")
		}
	}
	for _, name := range []string{
		"loop: throughput", "library, share of loop", "library: worker", "library: peak memory", "library that logs each task: allocations",
		"64 slots, library, share of 64 slots, loop", "512 slots, library: peak memory",
		"GOGC=400, library, share of GOGC=400, loop", "GOGC=400, 512 slots, library: throughput",
		"telemetry on, share of telemetry off", "telemetry on: worker", "calls of 50ms, telemetry on: throughput",
		"a keyless task: worker's request units", "a task of 3 steps: calls", "a keyed task of 200 KB: orchestrator's request units",
		"1 worker's program: throughput", "8 worker's programs: memory of the workers",
		"submit to COMPLETED: worker", "submit to COMPLETED: orchestrator", "batch: speed-up",
		"library worker, 15 s lock: from SIGKILL to the next call",
		"submit --file: memory growth for ten times the lines", "outbox: drain ÷ commit rate", "outbox, 3 replicas: duplicates",
		"dead-letters replay --all --queue=tasks: memory growth", "dead-letters replay --all: time growth",
		"workflow, step 200: worker's request units", "workflow: from a signal to the next call", "5 workflow steps: allocations",
		"Go, 40 slots on 1 MiB results: peak memory", "YAML, 40 slots on 1 MiB results: peak memory", "a result of 24 KiB of records: create",
		"5 workflow steps, share of 5 AddStep steps", "40 sleeping workflows: worker's goroutines", "40 sleeping workflows: other requests",
	} {
		if _, measured := rows[name]; !measured {
			t.Errorf("no row %q", name)
		}
	}
	for what, limit := range map[string]float64{"Cosmos DB requests": 1, "sends and settlements": 0, "growth of the claim": 100} {
		if got, err := strconv.ParseFloat(rows["workflow, a further step: "+what], 64); err != nil || got > limit {
			t.Errorf("%s per workflow step: %v (%v), want at most %v", what, got, err, limit)
		}
	}
	for _, row := range recorded(t) {
		if _, measured := rows[row]; !measured {
			t.Errorf("recorded.json has a row %q, which nobody measures", row)
		}
	}
	if t.Failed() {
		t.Log(out.String())
	}
}

// recorded returns the names of the result rows that "make bench-guard" checks against recorded.json.
func recorded(t *testing.T) (rows []string) {
	t.Helper()
	text, err := os.ReadFile("recorded.json")
	if err != nil {
		t.Fatal(err)
	}
	var all []struct{ Row, Than string }
	if err := json.Unmarshal(text, &all); err != nil {
		t.Fatal(err)
	}
	for _, r := range all {
		rows = append(rows, r.Row)
		if r.Than != "" {
			rows = append(rows, r.Than)
		}
	}
	return rows
}

func TestASignalThatHasNotArrivedIsMissed(t *testing.T) {
	collector, err := startCollector(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, signal := range []string{"traces", "metrics", "logs"} {
		if err := collected(t.Context(), collector); err == nil || !strings.HasPrefix(err.Error(), "no "+signal) {
			t.Errorf("%v, want %s missed", err, signal)
		}
		if _, err := collector.Ask(t.Context(), http.MethodPost, "/v1/"+signal, "some"); err != nil {
			t.Error(err)
		}
	}
	if err := errors.Join(collected(t.Context(), collector), collector.Stop()); err != nil {
		t.Error(err)
	}
}

func TestAPayloadHasItsSize(t *testing.T) {
	for _, size := range kilobytes {
		text := payloadOf(size)
		if n := len(text); n > size<<10 || n < size<<10-100 || !json.Valid([]byte(text)) {
			t.Errorf("the payload of %d KB has %d bytes, and that it is JSON is %v", size, n, json.Valid([]byte(text)))
		}
	}
}

func TestMistakesInFlagsAreNamed(t *testing.T) {
	for want, args := range map[string][]string{
		"want some of library": {"-run", "nothing"},
		"-tasks":               {"-tasks", "0"},
		"-repeat":              {"-repeat", "0"},
		"unexpected":           {"worker"},
	} {
		if _, err := parse(args, t.Output()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s in it", args, err, want)
		}
	}
}

func TestTemplateGC_IsThatOfANewProject(t *testing.T) {
	dockerfile, err := os.ReadFile("../../internal/wiring/devtool/template/Dockerfile.tmpl")
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(strings.Fields(string(dockerfile)), templateGC.variable) {
		t.Errorf("the Dockerfile does not set %s", templateGC.variable)
	}
}
