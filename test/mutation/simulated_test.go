package mutation

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

var (
	simulated = flag.Bool("simulated", false, "build every variant that the simulation catches, and play histories until one fails")
	rewrite   = flag.Bool("rewrite", false, "with -simulated: write what was measured into simulated.md")
	sampled   = flag.Int("sample", 0, "with -simulated: run only this many mutants, which the commit selects")
)

// maxHistories is the number of random simulation runs (histories) within which a mutant must be caught.
const maxHistories = 150

// only is a prefix for mutant.invariants. It is followed by the name of the one simulation check that must catch
// the mutant. A failure of another check does not count.
const only = "ONLY "

// simulatedFromTable selects, by description, the mutants in table_test.go's list that the simulation also runs.
var simulatedFromTable = []string{
	"a valid lease is taken over",
	"two deliveries in one process share the claim",
	"a completed claim is acquired again",
	"a completed claim is renewed",
	"a takeover keeps the fence",
	"a stale holder adopts its successor's lease",
	"a holder trusts its lease without a margin",
	"a lease is never renewed",
	"a different payload is accepted",
	"the fingerprint omits the payload",
	"a takeover does not count as a start",
	"a release does not refund the start",
	"holding the claim counts as proof of a write",
	"a lost response counts as an applied write",
	"a worker does not recognise its acquisition after a lost response",
	"all acquisitions of a process share one owner",
	"a failure is published before it is written",
	"a failure is published and dead-lettered but not stored",
	"a message is settled although publishing its event failed",
	"a non-idempotent call is made without writing callStarted",
	"a non-idempotent call is made although callStarted is unconfirmed",
	"a non-idempotent call is repeated after a failure",
	"the result of a non-idempotent step is not stored",
	"a replay repeats a non-idempotent call without an assertion",
	"an idempotent call is made after its key may have expired",
	"the fence is in the key",
	"a call continues after its lease is lost",
	"waiting increases the delivery count",
	"a changed handler continues the task",
	"a cancel leaves a waiting claim alone",
	"a timeout counts as not applied",
	"the key window never restarts",
	"an accepted call is repeated",
	"a claim acquired for a lookup is called",
	"a second completion is a second transition",
	"a failure wins over a completion",
	"an execution fails although its claim can still be acquired",
	"an active task is resent",
	"an outbox entry is deleted although its task was not sent",
	"a mark is cleared although its task was not sent",
	"an execution is resolved and its claim is not",
	"a cancelled execution is completed after all",
	"the effect is written before the receipt",
	"an equal version is applied",
	"the transport id is part of the receipt's key",
	"different content counts as a duplicate",
	"two events share a receipt",
	"a version gap is not recorded",
	"a message is completed although its result is unknown",
	"a conflict is completed",
	"an event does not wait for its item",
	"the message's id is in the key",
}

// simulationOnlyMutants are deliberate bugs that only the simulation is expected to catch. Each breaks a whole
// invariant, which no single test covers.
var simulationOnlyMutants = []mutant{
	{
		invariants: "D1", description: "messages are settled before their event is published", file: "core/worker/settle.go",
		original: `		err = a.publish(ctx, state)`,
		replacement: `		a.delivery.Slot = nil // only the handler's own goroutine may use it
		go func() {
			time.Sleep(20 * time.Second)
			_ = a.publish(context.WithoutCancel(ctx), state)
		}()`,
	},
	{
		invariants: "C4", description: "claims are replaced unconditionally", file: "azure/cosmos/claim.go",
		original:    `document, &azcosmos.ItemOptions{IfMatchEtag: condition})`,
		replacement: `document, &azcosmos.ItemOptions{IfMatchEtag: map[bool]*azcore.ETag{true: condition}[false]})`,
	},
	{
		invariants: "C6", description: "a lease expires by the challenger's own clock", file: "core/claim/acquirer.go",
		original: `next, state, write := Acquire(old, age, a.req,`,
		replacement: `if old != nil {
			age = a.manager.now().Wall.Sub(old.Attempts[len(old.Attempts)-1].At)
		}
		next, state, write := Acquire(old, age, a.req,`,
	},
	{
		invariants: "W1", description: "a takeover forgets that a call was started", file: "core/claim/acquire.go",
		original: `next := a.adopt(old)`, replacement: `old.Pending.CallStarted = false; next := a.adopt(old)`,
	},
	{
		invariants: "S4", description: "a scheduled retry reuses the original's message id", file: "azure/servicebus/retry.go",
		original: `	id := d.retryID()`, replacement: `	id := d.MessageID`,
	},
	{
		invariants: "S4", description: "the original is settled without a scheduled retry", file: "azure/servicebus/retry.go",
		original: `	err := r.sendRetry(ctx, d, s)`, replacement: `	err := error(nil)`,
	},
	{
		invariants: "E8", description: "a claim that is held is cancelled", file: "core/claim/cancel.go",
		original: `old.leased(age, p)`, replacement: `false`,
	},
	{
		invariants: "E4", description: "a claim that is held is failed for a dead letter", file: "core/claim/examine.go",
		original: `old.leased(age, p)`, replacement: `false`,
	},
	{
		invariants: "W2", description: "an idempotent call gets a new key on every attempt", file: "core/worker/invoke.go",
		original: `c.Key = current.Key(current.ID, step.Name)`, replacement: `c.Key = message.Key(a.task.ExecutionID, claim.Nonce())`,
	},
}

// simResult is the outcome of simulating one mutant.
type simResult struct {
	mutant
	histories int // the seed of the first simulation that failed; 0 if none did
	invariant string
}

var (
	violationLine = regexp.MustCompile(`seed (\d+) breaks ([A-Z]+[0-9]*) at event`)
	runLine       = regexp.MustCompile(`=== RUN +TestHistories/all/0/(\d+)\n`)
)

// panicked is reported in place of an invariant when the mutant crashes a process.
const panicked = "PANIC"

// simulate builds test/sim with the mutant, and runs random simulations until one fails, or limit have passed.
func (m mutant) simulate(ctx context.Context, dir string, limit int) (simResult, error) {
	overlay, err := m.writeAll(dir)
	if err != nil {
		return simResult{}, err
	}
	binary := filepath.Join(dir, "sim.test")
	build := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay="+overlay, "-o", binary, "../test/sim")
	build.Dir = root
	if text, err := build.CombinedOutput(); err != nil {
		return simResult{}, fmt.Errorf("build: %w\n%s", err, text)
	}
	defer os.Remove(binary)
	args := append(m.featureFlags(), "-test.run=^TestHistories$")
	if check, ok := strings.CutPrefix(m.invariants, only); ok {
		args = append(args, "-check="+check)
	}
	command := exec.CommandContext(ctx, binary, append(args, "-test.v", "-test.timeout=20m", "-seeds="+strconv.Itoa(limit), "-until", "-shorten=0", "-keep="+dir)...)
	command.Dir = "../sim"
	command.Env = append(os.Environ(), "GOMAXPROCS=1")
	text, err := command.CombinedOutput()
	seed, invariant, caught := firstFailure(string(text))
	if !caught && err != nil {
		return simResult{}, fmt.Errorf("the simulation failed without reporting a violation: %w\n%s", err, tail(string(text)))
	}
	return simResult{m, seed, invariant}, nil
}

// firstFailure returns the seed of the simulation that failed, and the invariant that it violated.
func firstFailure(output string) (seed int, invariant string, caught bool) {
	if found := violationLine.FindStringSubmatch(output); found != nil {
		seed, err := strconv.Atoi(found[1])
		return seed, found[2], err == nil
	}
	all := runLine.FindAllStringSubmatch(output, -1)
	if len(all) == 0 || !strings.Contains(output, "\npanic: ") || strings.Contains(output, "panic: test timed out") {
		return 0, "", false
	}
	seed, err := strconv.Atoi(all[len(all)-1][1])
	return seed, panicked, err == nil
}

func tail(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(0, len(lines)-5):], "\n")
}

// simulatedMutants returns every mutant that is run against the simulation.
func simulatedMutants(t *testing.T) []mutant {
	t.Helper()
	all := slices.Concat(simulationOnlyMutants, adviceMutants, workflowHistoryMutants, chainHistoryMutants, orderedHistoryMutants)
	for _, p := range slices.Concat(promiseMutants, fleetMutants, roundHistoryMutants, exclusiveHistoryMutants, scheduleHistoryMutants) {
		all = append(all, p.mutant)
	}
	for _, description := range simulatedFromTable {
		i := slices.IndexFunc(table, func(m mutant) bool { return m.description == description })
		if i < 0 {
			t.Errorf("the table has no mutant %q", description)
			continue
		}
		all = append(all, table[i])
	}
	return all
}

// The simulation's general checks must catch each mutant, without the help of a test written for that mutant.
func TestSimulation_CatchesMutants(t *testing.T) {
	if !*simulated {
		t.Skip("each mutant needs its own build: make sim-variants runs them")
	}
	var mu sync.Mutex
	caught := 0
	all, known := simulatedMutants(t), documented(t)
	limit := maxHistories
	if *sampled > 0 {
		if *rewrite {
			t.Fatal("a sample plays more histories than simulated.md may list: pass either SAMPLE or REWRITE")
		}
		all, limit = simulatedSample(all, known, *sampled, commitCount(t)), sampleHistories
	}
	start := time.Now()
	t.Run("all", func(t *testing.T) {
		for _, m := range all {
			t.Run(m.invariants+" "+m.description, func(t *testing.T) {
				t.Parallel()
				c, err := m.simulate(t.Context(), t.TempDir(), limit)
				if err != nil {
					t.Fatal(err)
				}
				// The simulation must catch a mutant that has no test of its own. Unless -rewrite is set, it must also
				// catch every mutant that simulated.md lists as caught.
				if c.histories == 0 && (m.test == "" || known[m.description].histories > 0 && !*rewrite) {
					t.Fatalf("not caught by %d histories", limit)
				}
				mu.Lock()
				defer mu.Unlock()
				if c.histories == 0 {
					fmt.Printf("%d histories do not show: %s: its own test does: %s\n", limit, m.description, m.test)
				} else {
					fmt.Printf("history %d breaks %s: %s\n", c.histories, c.invariant, m.description)
					caught++
				}
				if *rewrite {
					known[m.description] = c
					writeTable(t, known) // after each mutant, so that an interrupted run keeps its results
				}
			})
		}
	})
	fmt.Printf("sim-variants: %d of %d caught by histories in %.0f s\n", caught, len(all), time.Since(start).Seconds())
}

const (
	results    = "simulated.md"
	tableBegin = "<!-- begin: simulated, made by: make sim-variants REWRITE=1 -->\n"
	tableEnd   = "<!-- end: simulated -->\n"
)

// writeTable rewrites the table in simulated.md. Rows of mutants that did not run are preserved.
func writeTable(t *testing.T, known map[string]simResult) {
	t.Helper()
	text, err := os.ReadFile(results)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, begins := strings.Cut(string(text), tableBegin)
	_, after, ends := strings.Cut(rest, tableEnd)
	if !begins || !ends {
		t.Fatalf("%s has no table of simulated mutants", results)
	}
	rows := slices.Collect(maps.Values(known))
	slices.SortFunc(rows, func(a, b simResult) int {
		return cmp.Or(strings.Compare(a.invariants, b.invariants), strings.Compare(a.description, b.description))
	})
	var table strings.Builder
	table.WriteString("| Invariant | Mutant | Violation | Caught by history or test |\n|---|---|---|---|\n")
	for _, c := range rows {
		if c.histories > 0 {
			fmt.Fprintf(&table, "| %s | %s | %s | %d |\n", c.invariants, c.description, c.invariant, c.histories)
		} else {
			fmt.Fprintf(&table, "| %s | %s | | `%s` |\n", c.invariants, c.description, c.test)
		}
	}
	if err := os.WriteFile(results, []byte(before+tableBegin+"\n"+table.String()+"\n"+tableEnd+after), 0o600); err != nil {
		t.Fatal(err)
	}
}

var tableRow = regexp.MustCompile("(?m)^\\| [A-Z][0-9A-Z ]* \\| (.*) \\| ([A-Z0-9]*) ?\\| `?([0-9]+|[a-z./]+\\.Test\\w+)`? \\|$")

// documented reads from simulated.md which simulation seed or test catches each mutant.
func documented(t *testing.T) map[string]simResult {
	t.Helper()
	text, err := os.ReadFile(results)
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(text), tableBegin)
	table, _, _ = strings.Cut(table, tableEnd)
	byDescription := map[string]mutant{}
	for _, m := range simulatedMutants(t) {
		byDescription[m.description] = m
	}
	known := map[string]simResult{}
	rows := tableRow.FindAllStringSubmatch(table, -1)
	if lines := strings.Count(table, "\n| ") - 1; len(rows) != lines {
		t.Errorf("the table has %d rows, but only %d parse", lines, len(rows))
	}
	for _, row := range rows {
		description, invariant, by := row[1], row[2], row[3]
		m, ok := byDescription[description]
		if !ok {
			t.Errorf("%q is documented but not simulated", description)
		}
		n, err := strconv.Atoi(by)
		switch {
		case err == nil && (n < 1 || n > maxHistories || invariant == ""):
			t.Errorf("%q is caught by history %d as %q, want at most %d", description, n, invariant, maxHistories)
		case err != nil && by != m.test:
			t.Errorf("%q is caught by %s, want %s", description, by, m.test)
		}
		known[description] = simResult{m, n, invariant}
	}
	return known
}

// minCaught is how many mutants (deliberate bugs) the random simulations must detect.
const minCaught = 25

// simulated.md must list every simulated mutant, and at least minCaught as caught. Each mutant must still apply to
// the code.
func TestSimulation_ResultsMatchMutants(t *testing.T) {
	known, caught := documented(t), 0
	for _, m := range simulatedMutants(t) {
		if _, err := m.writeAll(t.TempDir()); err != nil {
			t.Error(err)
		}
		if _, ok := known[m.description]; !ok {
			t.Errorf("%q is not documented: run make sim-variants REWRITE=1", m.description)
		}
		if known[m.description].histories > 0 {
			caught++
		}
	}
	if caught < minCaught {
		t.Errorf("%d mutants are caught by histories, want at least %d", caught, minCaught)
	}
}

// A simulation that panics has detected the mutant, just like one that reports a violated invariant.
func TestFirstFailure_CountsPanic(t *testing.T) {
	for _, c := range []struct {
		output    string
		seed      int
		invariant string
		caught    bool
	}{
		{"=== RUN   TestHistories/all/0/3\n=== RUN   TestHistories/all/0/4\npanic: nil pointer\n", 4, panicked, true},
		{"=== RUN   TestHistories/all/0/3\n    simulate_test.go:1: seed 3 breaks C9 at event 7: it\n", 3, "C9", true},
		{"=== RUN   TestHistories/all/0/60\nPASS\n", 0, "", false},
		{"=== RUN   TestHistories/all/0/9\npanic: test timed out after 20m0s\n", 0, "", false},
		{"\npanic: flag redefined\n", 0, "", false},
	} {
		seed, invariant, caught := firstFailure(c.output)
		if seed != c.seed || invariant != c.invariant || caught != c.caught {
			t.Errorf("%q is history %d as %q, caught %t", c.output, seed, invariant, caught)
		}
	}
}
