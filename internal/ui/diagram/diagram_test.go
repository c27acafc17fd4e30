package diagram_test

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/diagram"
)

var noon = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

func after(s float64) time.Time { return noon.Add(time.Duration(s * float64(time.Second))) }

var sent = wire.Sent{Key: "82f3", KeyIn: "Idempotency-Key"}

var applied = []wire.Call{{Status: 201, Ms: 3, Effect: "applied", Sent: sent}}

// drawn returns the timeline of the crash demo: worker-1 crashes, and worker-2 takes over and completes.
func drawn() tasks.Timeline {
	return tasks.Timeline{
		ExecutionID: "82f3", Type: "customer.create", Status: execution.Completed, Run: 1, TraceID: "0af7651916cd43dd8448eb211c80319c",
		Claim: &tasks.ClaimState{
			Status: claim.StatusCompleted, Run: 1, Fence: 2, Owner: "worker-2/b/2", LeaseSeconds: 300, Keyed: true, Starts: 2, ResultRef: "/customers/1",
			Sent: []wire.StepSent{{Sent: sent}},
		},
		Dispatches: []tasks.Dispatch{{Run: 1, MessageID: "82f3", State: tasks.DispatchSent}},
		Entries: []wire.Moment{
			{At: noon, Source: wire.FromExecution, What: "created", By: "anonymous", To: execution.Running, Run: 1},
			{At: after(0.25), Source: wire.FromClaim, What: "granted", Fence: 1, Owner: "worker-1/a/1", End: claim.EndExpired},
			{At: after(310), Source: wire.FromClaim, What: "granted", Fence: 2, Owner: "worker-2/b/2", End: "completed", Calls: applied},
			{At: after(310.5), Source: wire.FromExecution, What: "completed", From: execution.Running, To: execution.Completed, Run: 1, Fence: 2},
			{At: after(311), Source: wire.Seen, What: wire.NoOp, To: execution.Completed, Run: 1},
		},
	}
}

// wantArrows checks the arrows of d from the index first on. Each wanted arrow has the form
// "NUMBER FROM>TO [MARKS]: FACT, FACT". Its label must contain every fact, in any words, and may show an idempotency key
// only if a fact does.
func wantArrows(t *testing.T, d diagram.Diagram, first int, want []string) {
	t.Helper()
	if first < 0 || len(d.Arrows) != first+len(want) {
		t.Fatalf("want %q at the end of\n%s", want, diagram.Text(d, 40))
	}
	for i, a := range d.Arrows[first:] {
		got, marks := fmt.Sprintf("%d %s>%s", a.Number, d.Lifelines[a.From].Name, d.Lifelines[a.To].Name), string(a.Mark)
		if a.Inferred {
			marks += " inferred"
		}
		if marks != "" {
			got += " [" + strings.TrimSpace(marks) + "]"
		}
		arrow, facts, _ := strings.Cut(want[i], ": ")
		lacks := func(fact string) bool { return !strings.Contains(a.Label, fact) }
		if got != arrow || slices.ContainsFunc(strings.Split(facts, ", "), lacks) || !lacks(sent.KeyIn) && !strings.Contains(facts, sent.KeyIn) {
			t.Errorf("got  %s: %s\nwant %s", got, a.Label, want[i])
		}
	}
}

// The diagram of the crash demo has seven lifelines and fourteen numbered arrows. Each arrow shows a recorded
// event or is marked as inferred (diagram/G1).
func TestOf_DrawsTheCrashDemo(t *testing.T) {
	d := diagram.Of(drawn())
	wantArrows(t, d, 0, []string{
		"0 Orchestrator>Orchestrator: anonymous, RUNNING, 82f3",
		"1 Service Bus>worker-1: 82f3, attempt 1",
		"2 worker-1>Idempotency store: 82f3, IN_PROGRESS, 5 min",
		"3 worker-1>Downstream system [inferred]: customer.create, Idempotency-Key: 82f3, possibly",
		"4 Downstream system>worker-1 [inferred]: not recorded",
		"5 worker-1>worker-1 [crash inferred]: stopped",
		"6 Service Bus>worker-2 [expired]: 82f3, lease expired",
		"7 worker-2>Idempotency store: 82f3, IN_PROGRESS, stale, fence 2",
		"0 Idempotency store>Idempotency store [fenced inferred]: fence 1",
		"8 worker-2>Downstream system: customer.create, Idempotency-Key: 82f3",
		"9 Downstream system>worker-2: HTTP 201, applied, 3 ms",
		"10 worker-2>Idempotency store [success]: COMPLETED, /customers/1",
		"11 worker-2>Service Bus [inferred]: TaskCompleted",
		"12 Service Bus>Orchestrator [inferred]: 82f3",
		"13 Orchestrator>Cosmos DB [success]: RUNNING → COMPLETED",
		"14 Cosmos DB>Orchestrator [duplicate]: COMPLETED, no-op",
	})
	var names []string
	for _, l := range d.Lifelines {
		names = append(names, l.Name)
	}
	if want := []string{"Service Bus", "worker-1", "worker-2", "Idempotency store", "Downstream system", "Orchestrator", "Cosmos DB"}; !slices.Equal(names, want) {
		t.Errorf("lifelines %q, want %q", names, want)
	}
}

// The files in testdata hold the layout. The labels are the test's own, of several lengths.
func TestText_ListsArrowsIfLifelinesDoNotFit(t *testing.T) {
	d := diagram.Of(drawn())
	for i := range d.Arrows {
		d.Arrows[i].Label = "a" + strings.Repeat(" long", 8-i%6) + " label"
	}
	for columns, name := range map[int]string{0: "wide", 119: "wide", 118: "narrow"} {
		want, err := os.ReadFile("testdata/" + name + ".txt")
		if err != nil {
			t.Fatal(err)
		}
		if got := diagram.Text(d, columns); got != string(want) {
			t.Errorf("%d columns: got\n%s\nwant\n%s", columns, got, want)
		}
	}
}

// Each way in which an attempt can end, and each kind of history entry, adds its own arrows (diagram/G1).
func TestOf_DrawsEveryAttemptOutcome(t *testing.T) {
	keyless := func(c *tasks.ClaimState) { c.Keyed, c.Sent = false, nil }
	for name, test := range map[string]struct {
		claim   func(*tasks.ClaimState)
		entries []wire.Moment
		want    []string
	}{
		"the lease stands": {func(c *tasks.ClaimState) { c.Status, c.AgeSeconds = claim.StatusInProgress, 10 }, []wire.Moment{grant(1, "")},
			[]string{"3 worker-1>Downstream system [inferred]: customer.create, Idempotency-Key: 82f3, possibly", "4 Idempotency store>Idempotency store [busy]: lease held"}},
		"granted after it was busy": {nil, []wire.Moment{grant(1, claim.EndExpired), waited(2, "completed")},
			[]string{"6 Service Bus>worker-2 [expired]: 82f3, lease expired", "0 Idempotency store>Idempotency store [busy]: lease, 7 s",
				"7 worker-2>Idempotency store: 82f3, IN_PROGRESS, stale, fence 2", "0 Idempotency store>Idempotency store [fenced inferred]: fence 1",
				"8 worker-2>Downstream system: customer.create, Idempotency-Key: 82f3", "9 Downstream system>worker-2: HTTP 201, applied, 3 ms", "10 worker-2>Idempotency store [success]: COMPLETED, /customers/1", "11 worker-2>Service Bus [inferred]: TaskCompleted"}},
		"granted at its time": {func(c *tasks.ClaimState) { c.Status, c.AgeSeconds = claim.StatusInProgress, 10 }, []wire.Moment{grant(1, "released"), waited(2, "")},
			[]string{"0 Idempotency store>Idempotency store [busy]: due, 7 s", "5 worker-2>Idempotency store: 82f3, released, IN_PROGRESS, fence 2",
				"6 worker-2>Downstream system [inferred]: customer.create, Idempotency-Key: 82f3, possibly", "7 Idempotency store>Idempotency store [busy]: lease held"}},
		"the lease is stale": {func(c *tasks.ClaimState) { c.Status, c.AgeSeconds = claim.StatusInProgress, 400 }, []wire.Moment{grant(1, "")},
			[]string{"4 worker-1>worker-1 [crash inferred]: 6 min, lease 5 min"}},
		"a call without a key has begun": {func(c *tasks.ClaimState) { keyless(c); c.Status, c.CallStarted = claim.StatusInProgress, true }, []wire.Moment{grant(1, "")},
			[]string{"3 worker-1>Downstream system [inferred]: customer.create, possibly", "4 Idempotency store>Idempotency store [busy]: lease held"}},
		"released, and waited for": {func(c *tasks.ClaimState) { c.Status, c.Released, c.NotBefore = claim.StatusInProgress, true, after(30) }, []wire.Moment{grant(1, "released")},
			[]string{"3 worker-1>Idempotency store: release, 82f3, 12:00:30"}},
		"failed by its owner": {func(c *tasks.ClaimState) { c.Status, c.Fence = claim.StatusFailed, 1 }, []wire.Moment{grant(1, "failed: DownstreamRejected")},
			[]string{"3 worker-1>Downstream system [inferred]: customer.create, Idempotency-Key: 82f3, possibly", "4 worker-1>Idempotency store [failure]: FAILED, DownstreamRejected", "5 worker-1>Service Bus [failure inferred]: TaskFailed, dead-letter"}},
		"failed, and nobody knows": {func(c *tasks.ClaimState) { keyless(c); c.Status, c.Fence = claim.StatusFailed, 1 }, []wire.Moment{grant(1, "failed: OutcomeUnknown")},
			[]string{"3 worker-1>Downstream system [inferred]: customer.create, possibly", "4 worker-1>Idempotency store [failure]: FAILED, OutcomeUnknown", "5 worker-1>Service Bus [failure inferred]: TaskFailed, dead-letter"}},
		"failed before any call": {func(c *tasks.ClaimState) { c.Status, c.Fence = claim.StatusFailed, 1 }, []wire.Moment{grant(1, "failed: KeyWindowPassed")},
			[]string{"2 worker-1>Idempotency store: 82f3, IN_PROGRESS, 5 min", "3 worker-1>Idempotency store [failure]: FAILED, KeyWindowPassed", "4 worker-1>Service Bus [failure inferred]: TaskFailed, dead-letter"}},
		"failed for another reason": {func(c *tasks.ClaimState) { c.Status, c.Fence = claim.StatusFailed, 1 }, []wire.Moment{grant(1, "failed: AttemptsExhausted")},
			[]string{"3 worker-1>Downstream system [inferred]: customer.create, Idempotency-Key: 82f3, possibly", "4 worker-1>Idempotency store [failure]: FAILED, AttemptsExhausted", "5 worker-1>Service Bus [failure inferred]: TaskFailed, dead-letter"}},
		"failed by who came next": {func(c *tasks.ClaimState) {
			keyless(c)
			c.Status, c.Owner, c.CallStarted = claim.StatusFailed, "worker-2/b/9", true
		}, []wire.Moment{grant(1, "failed: OutcomeUnknown")},
			[]string{"3 worker-1>Downstream system [inferred]: customer.create, possibly", "4 Downstream system>worker-1 [inferred]: not recorded", "5 worker-1>worker-1 [crash inferred]: stopped", "6 worker-2>Idempotency store [failure inferred]: abandoned, FAILED, OutcomeUnknown"}},
		"failed by another process, and resolved since": {func(c *tasks.ClaimState) { keyless(c); c.Fence, c.CallStarted = 3, true },
			[]wire.Moment{grant(1, "failed: OutcomeUnknown"), {Source: wire.FromClaim, Fence: 3, End: "resolved"}},
			[]string{"5 worker-1>worker-1 [crash inferred]: stopped", "6 Idempotency store>Idempotency store [failure inferred]: abandoned, FAILED, OutcomeUnknown", "7 Orchestrator>Idempotency store [decision]: FAILED → COMPLETED, fence 3"}},
		"failed before a worker received it": {nil, []wire.Moment{{Source: wire.FromClaim, Fence: 1, End: "failed: TooOld"}},
			[]string{"1 Orchestrator>Idempotency store [failure]: FAILED, TooOld"}},
		"cancelled after its worker died": {func(c *tasks.ClaimState) { c.Status, c.Owner = claim.StatusCancelled, "orchestrator/x/y" }, []wire.Moment{grant(1, "cancelled")},
			[]string{"3 worker-1>Downstream system [inferred]: customer.create, Idempotency-Key: 82f3, possibly", "4 Downstream system>worker-1 [inferred]: not recorded",
				"5 worker-1>worker-1 [crash inferred]: stopped", "6 Orchestrator>Idempotency store [decision]: CANCELLED"}},
		"completed by a worker that records no calls": {func(c *tasks.ClaimState) { c.Fence, c.Sent = 1, nil }, []wire.Moment{{Source: wire.FromClaim, Fence: 1, Owner: "old/a/1", End: "completed"}},
			[]string{"3 old>Downstream system [inferred]: customer.create", "4 Downstream system>old [inferred]: applied, /customers/1", "5 old>Idempotency store [success]: COMPLETED, /customers/1", "6 old>Service Bus [inferred]: TaskCompleted"}},
		"lost its lease under an earlier key": {func(c *tasks.ClaimState) { c.KeyRun = 2 }, []wire.Moment{grant(1, claim.EndExpired)},
			[]string{"3 worker-1>Downstream system [inferred]: customer.create, possibly", "4 Downstream system>worker-1 [inferred]: not recorded", "5 worker-1>worker-1 [crash inferred]: stopped"}},
		"writes between two attempts": {nil, []wire.Moment{grant(1, "released"), grant(5, "released")},
			[]string{"3 worker-1>Idempotency store: release, 82f3", "4 Service Bus>worker-5: 82f3, again", "5 worker-5>Idempotency store: 82f3, IN_PROGRESS, fence 5", "6 worker-5>Idempotency store: release, 82f3"}},
		"resolved by an operator": {nil, []wire.Moment{grant(1, "completed"), {Source: wire.FromClaim, Fence: 2, Owner: "orchestrator/x/y", End: "resolved"},
			{At: after(9), Source: wire.FromExecution, What: "resolved", By: "eve", From: execution.Failed, To: execution.Completed, Detail: "seen"}},
			[]string{"7 Operator>Orchestrator [decision]: resolved, eve, seen", "8 Orchestrator>Idempotency store [decision]: FAILED → COMPLETED, fence 2", "9 Orchestrator>Cosmos DB [success]: FAILED → COMPLETED"}},
		"cancelled": {nil, []wire.Moment{{At: noon, Source: wire.FromExecution, What: "cancelled", By: "eve", From: execution.Running, To: execution.Cancelled}},
			[]string{"1 Operator>Orchestrator [decision]: cancelled, eve", "2 Orchestrator>Cosmos DB [decision]: RUNNING → CANCELLED"}},
		"a late failure": {nil, []wire.Moment{{At: noon, Source: wire.FromExecution, What: "completed", From: execution.Running, To: execution.Completed}, {At: noon, Source: wire.FromExecution, What: "failure after completion ignored", Detail: "OutcomeUnknown"}},
			[]string{"3 Service Bus>Orchestrator [duplicate]: ignored, OutcomeUnknown", "4 Cosmos DB>Orchestrator [duplicate]: COMPLETED, unchanged"}},
		"another result": {nil, []wire.Moment{{At: noon, Source: wire.Seen, What: wire.Contradiction, To: execution.Completed}},
			[]string{"1 Cosmos DB>Orchestrator [failure]: COMPLETED, different result, dead-letter"}},
		"known to have been refused": {nil, []wire.Moment{grant(1, claim.EndExpired), grant(2, "completed"), refused(1, "TaskCompleted"), {At: noon, Source: wire.Seen, What: wire.NoOp, To: execution.Completed}},
			[]string{"5 worker-1>worker-1 [expired]: no result, lease expired", "6 Service Bus>worker-2 [expired]: 82f3, lease expired", "7 worker-2>Idempotency store: 82f3, IN_PROGRESS, stale, fence 2",
				"8 worker-2>Downstream system: customer.create, Idempotency-Key: 82f3", "9 Downstream system>worker-2: HTTP 201, applied, 3 ms", "10 worker-2>Idempotency store [success]: COMPLETED, /customers/1", "11 worker-2>Service Bus [inferred]: TaskCompleted",
				"12 worker-1>Idempotency store [fenced]: fence 1, rejected", "13 worker-1>Service Bus [duplicate]: TaskCompleted, again", "14 Cosmos DB>Orchestrator [duplicate]: COMPLETED, no-op"}},
		"refused, under a grant that is not kept": {nil, []wire.Moment{refused(3, "TaskFailed")},
			[]string{"1 a worker>Idempotency store [fenced]: fence 3, rejected", "2 a worker>Service Bus [duplicate]: TaskFailed, again, dead-letter"}},
		"recovered": {nil, []wire.Moment{{At: noon, Source: wire.FromExecution, What: "recovered", From: execution.Failed, To: execution.Completed}},
			[]string{"1 Service Bus>Orchestrator [inferred]: 82f3", "2 Orchestrator>Cosmos DB [success]: FAILED → COMPLETED, recovered"}},
	} {
		t.Run(name, func(t *testing.T) {
			line := drawn()
			if test.claim != nil {
				test.claim(line.Claim)
			}
			line.Entries = test.entries
			d := diagram.Of(line)
			wantArrows(t, d, len(d.Arrows)-len(test.want), test.want)
		})
	}
}

func grant(fence int64, end string) wire.Moment {
	m := wire.Moment{At: after(float64(fence)), Source: wire.FromClaim, What: "granted", Fence: fence, Owner: fmt.Sprintf("worker-%d/a/%d", fence, fence), End: end}
	if end == claim.EndCompleted {
		m.Calls = applied
	}
	return m
}

// refused returns the entry for a worker whose write to the claim was rejected after a takeover.
func refused(fence int64, event string) wire.Moment {
	return wire.Moment{At: noon, Source: wire.Seen, What: wire.Refused, Fence: fence, Detail: event}
}

// waited returns an attempt whose delivery waited 7 seconds for a busy claim.
func waited(fence int64, end string) wire.Moment {
	m := grant(fence, end)
	m.BusySeconds = 7
	return m
}

// Claim.LeaseSeconds is the lease of the newest attempt. If the first attempt had a different lease, its arrow
// must show that one (diagram/G1).
func TestOf_ShowsLeaseOfFirstAttempt(t *testing.T) {
	for name, test := range map[string]struct {
		leases []int // Moment.LeaseSeconds of each attempt
		want   string
	}{
		"all alike":       {[]int{0, 0, 0}, "lease 5 min"},
		"another":         {[]int{10, 0, 0}, "lease 10 s"},
		"as of the next":  {[]int{0, 10, 0}, "lease 10 s"},
		"both are others": {[]int{20, 10, 0}, "lease 20 s"},
	} {
		line := drawn()
		line.Entries = nil
		for i, lease := range test.leases {
			m := grant(int64(i+1), claim.EndExpired)
			m.LeaseSeconds = lease
			line.Entries = append(line.Entries, m)
		}
		if label := diagram.Of(line).Arrows[1].Label; !strings.Contains(label, test.want) {
			t.Errorf("%s: %q, want %s", name, label, test.want)
		}
	}
}

// A text diagram draws an arrow from a lifeline to itself as a bullet with a label. If the label fits on neither
// side, it goes on the line above, so that it never hides the bullet.
func TestText_RemarkDoesNotHideItsBullet(t *testing.T) {
	for n := 1; n <= 110; n += 3 {
		label := strings.Repeat("x", n)
		d := diagram.Diagram{Lifelines: []diagram.Lifeline{{Name: "a"}, {Name: "b"}, {Name: "c"}}, Arrows: []diagram.Arrow{{From: 1, To: 1, Label: label}}}
		if text := diagram.Text(d, 0); !strings.Contains(text, label) || strings.Count(text, "•") != 1 {
			t.Errorf("%d characters:\n%s", n, text)
		}
	}
}

// A restarted worker has the same pod name but a new process ID.
func TestOf_RestartedWorkerGetsNewLifeline(t *testing.T) {
	line := drawn()
	line.Entries[2].Owner = "worker-1/z/2"
	d := diagram.Of(line)
	if d.Lifelines[1].Name != "worker-1" || d.Lifelines[2].Name != "worker-1 (process 2)" {
		t.Errorf("%+v", d.Lifelines)
	}
}

func TestOf_ShowsStalledRunAndUnsentMessage(t *testing.T) {
	line := tasks.Timeline{
		ExecutionID: "82f3", Dispatches: []tasks.Dispatch{{Run: 1, MessageID: "82f3", State: tasks.DispatchWaiting}},
		Redispatch: &tasks.Redispatch{Run: 1, Times: 2, AgeSeconds: 600},
	}
	wantArrows(t, diagram.Of(line), 0, []string{
		"0 Orchestrator>Orchestrator: run 1, stalled, 2 times, 10 min",
		"0 Orchestrator>Orchestrator: 82f3, outbox",
	})
}

const hostile = "<script>alert(1)</script>\x1b[2J\u202e\n\"'&\xff"

// spoiled returns a timeline in which the fields that come from outside contain markup and control
// characters.
func spoiled() tasks.Timeline {
	line := drawn()
	line.ExecutionID, line.Type, line.TraceID, line.Claim.ResultRef, line.Claim.Owner = hostile, hostile, hostile, hostile, hostile
	line.Claim.Sent = []wire.StepSent{{Sent: wire.Sent{Key: hostile, KeyIn: hostile}}}
	for i := range line.Entries {
		line.Entries[i].By, line.Entries[i].Detail, line.Entries[i].Owner = hostile, hostile, hostile+"/x/y"
	}
	line.Dispatches[0] = tasks.Dispatch{State: tasks.DispatchWaiting, MessageID: hostile}
	return line
}

// Control characters in untrusted input never reach the text diagram (diagram/G3).
func TestText_ReplacesControlCharacters(t *testing.T) {
	for _, columns := range []int{0, 80} {
		for _, r := range diagram.Text(diagram.Of(spoiled()), columns) {
			if r != '\n' && !unicode.IsPrint(r) {
				t.Fatalf("%U at %d columns", r, columns)
			}
		}
	}
}

// A diagram's size is limited, and it reports what it omits (diagram/G2).
func TestOf_OmitsMiddleOfLongHistory(t *testing.T) {
	line := drawn()
	for run := 2; run <= execution.MaxRuns; run++ {
		line.Entries = append(line.Entries, wire.Moment{At: noon, Source: wire.FromExecution, What: "replayed", By: "eve", From: execution.Failed, To: execution.Running, Run: run})
	}
	d := diagram.Of(line)
	all := 16 + 2*(execution.MaxRuns-1)
	if len(d.Arrows) != 400 || d.Omitted != all-400 || d.Arrows[399].Number != all-2 {
		t.Errorf("%d arrows, %d steps omitted, the last is %d; want 400 of %d", len(d.Arrows), d.Omitted, d.Arrows[399].Number, all)
	}
	for _, text := range []string{diagram.Text(d, 0), diagram.Text(d, 60)} {
		if !strings.Contains(text, fmt.Sprintf(" %d steps", d.Omitted)) {
			t.Error("what is left out is not told")
		}
	}
}

// The SVG is well-formed XML, contains every arrow, and escapes untrusted input (diagram/G3).
func TestSVG_HasEveryArrowAndEscapesInput(t *testing.T) {
	for name, line := range map[string]tasks.Timeline{"the crash demo": drawn(), "hostile": spoiled()} {
		d := diagram.Of(line)
		svg := diagram.SVG(d)
		arrows := 0
		decoder := xml.NewDecoder(strings.NewReader(svg))
		for {
			token, err := decoder.Token()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatalf("%s: %v in\n%s", name, err, svg)
			}
			element, ok := token.(xml.StartElement)
			if !ok {
				continue
			}
			if !slices.Contains([]string{"svg", "title", "desc", "defs", "marker", "path", "g", "line", "rect", "text"}, element.Name.Local) {
				t.Errorf("%s: element %s", name, element.Name.Local)
			}
			for _, a := range element.Attr {
				if a.Name.Local == "data-number" && a.Value == fmt.Sprint(d.Arrows[arrows].Number) {
					arrows++
				}
				if strings.HasPrefix(a.Name.Local, "on") || a.Name.Local == "style" || a.Name.Local == "href" {
					t.Errorf("%s: attribute %s", name, a.Name.Local)
				}
			}
		}
		if arrows != len(d.Arrows) {
			t.Errorf("%s: %d of %d arrows in order", name, arrows, len(d.Arrows))
		}
	}
}
