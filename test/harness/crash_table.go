package harness

import (
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

// mode is what happens to the process at the crash point.
type mode string

const (
	sigkill mode = "killed"   // SIGKILL; a successor takes over
	sigstop mode = "paused"   // SIGSTOP until a successor has taken over, then SIGCONT
	alive   mode = "alive"    // no signal; a response is lost or late
	sigterm mode = "stopping" // SIGTERM; the process finishes its work and exits
)

// modes lists the modes in the order of the test cases.
var modes = []mode{sigkill, sigstop, alive, sigterm}

// point is a crash point: an operation at which an emulator's fault rule stops a process. The process itself
// contains no test hooks.
type point struct {
	program string // the process under test: worker, orchestrator or projector
	at      match  // the operation to stop at; stage.arm adds the client and the key
	suffix  string // if set, the operation's key is the execution ID plus this suffix
	after   bool   // stop after the operation is applied instead of before
	late    bool   // apply the held operation only after the task has moved on without it
	drop    bool   // drop the operation or its response instead of releasing it
	early   bool   // release the operation before the successor of a paused process starts
	nth     int    // stop at the nth matching operation; 0 means the first

	call       string // also hold the downstream call, "before" or "after" its effect
	first      int    // the first downstream call fails with this status and has no effect
	outage     bool   // Cosmos DB responds to the worker with 503
	twice      bool   // deliver the task again while the first delivery is held
	standalone bool   // the worker reads plain JSON, and no orchestrator runs
	replay     bool   // the crash point is in the replay of a failed execution
	poll       bool   // the downstream responds with 202, and the handler polls
	lookup     bool   // the handler declares a lookup
}

// outcome is what the harness counts at the end of a test case.
type outcome struct {
	Effects     int      `json:"effects"`     // as counted by the downstream; for a projector, derived from the stock
	Status      string   `json:"status"`      // the execution's final status
	Completions int      `json:"completions"` // transitions to COMPLETED in the execution's history
	Failures    int      `json:"failures"`    // transitions to FAILED
	Runs        int      `json:"runs"`
	DeadLetters []string `json:"deadLetters"` // the reason of each dead letter
}

// The outcomes that test cases expect.
var (
	once     = outcome{Effects: 1, Status: string(execution.Completed), Completions: 1, Runs: 1}
	rejected = outcome{Status: string(execution.Failed), Failures: 1, Runs: 1, DeadLetters: []string{message.DownstreamRejected}}
	again    = outcome{Effects: 1, Status: string(execution.Completed), Completions: 1, Failures: 1, Runs: 2, DeadLetters: []string{message.DownstreamRejected}}
	applied  = outcome{Effects: 1} // the projector applied the reservation once
)

// unknown returns the outcome of a task that was dead-lettered as OutcomeUnknown.
func unknown(effects int) outcome {
	return outcome{Effects: effects, Status: string(execution.Failed), Failures: 1, Runs: 1, DeadLetters: []string{message.OutcomeUnknown}}
}

// ends holds the expected outcome of a crash point for each way of disrupting the process, such as SIGKILL.
type ends map[mode]outcome

func all(o outcome, of ...mode) ends {
	e := ends{}
	for _, m := range of {
		e[m] = o
	}
	return e
}

// crossing is a crash point with its expected outcomes, for an idempotent (keyed) and a non-idempotent (keyless)
// handler. It belongs to one row of the crash matrix in doc.go.
type crossing struct {
	row            string // the row's title in doc.go, as translated by cellSpelling in crash_docs_test.go
	how            string // distinguishes several ways to reach the same row
	point          point
	keyed, keyless ends
}

// cell is one test case: a crash point, a kind of handler, and what happens to the process there.
type cell struct {
	crossing
	isKeyed bool
	mode    mode
	want    outcome
}

// name returns the test case's name, by which the -cells flag selects it.
func (c cell) name() string {
	parts := []string{c.titled()}
	if kind := c.kind(); kind != noHandler {
		parts = append(parts, kind)
	}
	return strings.Join(append(parts, string(c.mode)), " / ")
}

// titled returns the name of the test case's crash point, and how the point is reached if there are several ways.
func (c cell) titled() string {
	if c.how == "" {
		return c.row
	}
	return c.row + " / " + c.how
}

// noHandler is the handler kind in the projector's test cases, because the projector calls no handler.
const noHandler = "none"

// kind returns the kind of the test case's handler.
func (c cell) kind() string {
	switch {
	case c.point.program == "projector":
		return noHandler
	case c.isKeyed:
		return "keyed"
	}
	return "keyless"
}

// cells expands the matrix into its test cases, in row order.
func cells(matrix []crossing) []cell {
	var found []cell
	for _, c := range matrix {
		for _, m := range modes {
			if want, ok := c.keyed[m]; ok {
				found = append(found, cell{c, true, m, want})
			}
			if want, ok := c.keyless[m]; ok {
				found = append(found, cell{c, false, m, want})
			}
		}
	}
	return found
}

// The operations that serve as crash points.
var (
	claims      = match{Service: "cosmos", Operation: "create", Entity: "claims"}
	callStarts  = match{Service: "cosmos", Operation: "replace", Entity: "claims", Body: map[string]any{"/status": string(claim.StatusInProgress), "/callStarted": true}}
	renews      = match{Service: "cosmos", Operation: "replace", Entity: "claims", Body: map[string]any{"/status": string(claim.StatusInProgress)}}
	completes   = match{Service: "cosmos", Operation: "replace", Entity: "claims", Body: map[string]any{"/status": string(claim.StatusCompleted)}}
	calls       = match{Service: "downstream", Operation: "call"}
	publishes   = match{Service: "servicebus", Operation: "send", Entity: message.TaskEvents}
	settles     = match{Service: "servicebus", Operation: "complete", Entity: message.Tasks}
	deadLetters = match{Service: "servicebus", Operation: "dead-letter", Entity: message.Tasks}
	dispatches  = match{Service: "servicebus", Operation: "send", Entity: message.Tasks}
	submits     = match{Service: "cosmos", Operation: "create", Entity: "executions"}
	batches     = match{Service: "cosmos", Operation: "batch", Entity: "executions"}
	forgets     = match{Service: "cosmos", Operation: "delete", Entity: "executions"}
	transitions = match{Service: "cosmos", Operation: "patch", Entity: "executions", Body: map[string]any{"/operations/*/path": "/status"}}
	observed    = match{Service: "servicebus", Operation: "complete", Entity: subscription}
	projects    = match{Service: "cosmos", Operation: "batch", Entity: "inventory"}
	projected   = match{Service: "servicebus", Operation: "complete", Entity: stockEvents}
)

const stockEvents = inventory.Topic + "/subscriptions/" + inventory.Subscription

// rowOfNothingWritten is the row in which the write of the result is still in flight when the worker dies.
const rowOfNothingWritten = "completion sent, not applied, then crash"

// matrix is the crash matrix. TestMatrix_MatchesDocumentation compares it with the table in doc.go.
var matrix = slices.Concat(takingRows, callingRows, endingRows, specialRows, queryRows, orchestratorRows, projectorRows, standaloneRows())
