package diagram

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Of converts a timeline into a diagram.
func Of(t tasks.Timeline) Diagram {
	s := &story{t: t, id: t.ExecutionID, inProgress: string(claim.StatusInProgress)}
	if t.Standalone { // the claim is the task itself, and its id is a hash
		s.id, s.inProgress = cmp.Or(plain(t.Key, maxName), s.id), claim.StatusInProgress.Name()
	}
	for i := 0; i < len(t.Entries); i++ {
		switch m := t.Entries[i]; m.Source {
		case wire.FromClaim:
			s.granted(i, m)
			i += s.fold(i)
			s.before = &t.Entries[i]
		case wire.Seen:
			s.seen(m)
		default:
			s.noted(i, m)
		}
	}
	s.stands()
	return s.diagram()
}

// who identifies a participant of the sequence diagram, independently of the column in which it is drawn.
type who struct {
	kind Kind
	name string
	id   string // "pod/process" for a worker, otherwise empty
}

var (
	operator     = who{kind: Operator, name: "Operator"}
	broker       = who{kind: Broker, name: "Service Bus"}
	claims       = who{kind: Claims, name: "Idempotency store"}
	downstream   = who{kind: Downstream, name: "Downstream system"}
	orchestrator = who{kind: Orchestrator, name: "Orchestrator"}
	store        = who{kind: Store, name: "Cosmos DB"}
)

type step struct {
	from, to who
	Arrow
	key    string // an idempotency key; it follows the label, and is never shortened
	doubt  string // a note after the key, such as "possibly not sent"
	remark bool   // drawn without a number
}

// story accumulates the arrows and participants of a diagram while Of reads the timeline.
type story struct {
	inProgress string // how to name the status of an unfinished claim

	t       tasks.Timeline
	id      string
	steps   []step
	workers []who
	before  *wire.Moment // the previous attempt
	asked   bool         // the next operator request in the history is already drawn; see byOperator
}

func (s *story) add(from, to who, a Arrow) {
	s.steps = append(s.steps, step{from: from, to: to, Arrow: a})
}

// remark adds an unnumbered note at one lifeline.
func (s *story) remark(at who, when time.Time, text string) {
	s.steps = append(s.steps, step{from: at, to: at, Arrow: Arrow{Label: text, At: when}, remark: true})
}

// worker returns the participant for a claim owner, which has the form "pod/process/attempt". Each process
// gets its own lifeline.
func (s *story) worker(owner string) who {
	pod, rest, _ := strings.Cut(owner, "/")
	process, _, _ := strings.Cut(rest, "/")
	if pod == "" {
		pod = "a worker"
	}
	w := who{Worker, pod, pod + "/" + process}
	again := 1
	for _, known := range s.workers {
		if known.id == w.id {
			return known
		}
		if known.name == pod || strings.HasPrefix(known.name, pod+" (") {
			again++
		}
	}
	if again > 1 {
		w.name = fmt.Sprintf("%s (process %d)", pod, again)
	}
	s.workers = append(s.workers, w)
	return w
}

// diagram builds the sequence diagram: it orders the lifelines and numbers the arrows. The operator's lifeline
// appears only if an arrow starts there. For a task of an existing queue, the orchestrator and its Cosmos DB
// lifeline appear only if an arrow starts at the orchestrator.
func (s *story) diagram() Diagram {
	line := []who{broker}
	if len(s.workers) == 0 {
		s.workers = []who{{Worker, "Worker", ""}}
	}
	line = append(append(line, s.workers...), claims, downstream)
	if !s.t.Standalone || slices.ContainsFunc(s.steps, func(e step) bool { return e.from == orchestrator }) {
		line = append(line, orchestrator, store)
	}
	if slices.ContainsFunc(s.steps, func(e step) bool { return e.from == operator }) {
		line = append([]who{operator}, line...)
	}
	d := Diagram{
		ExecutionID: plain(s.id, maxLabel), Type: plain(s.t.Type, maxLabel), Status: string(s.t.Status), TraceID: plain(s.t.TraceID, maxLabel),
	}
	for _, w := range line {
		d.Lifelines = append(d.Lifelines, Lifeline{plain(w.name, maxName), w.kind})
	}
	number := 0
	for _, e := range s.steps {
		a := e.Arrow
		a.From, a.To, a.Label = slices.Index(line, e.from), slices.Index(line, e.to), plain(a.Label, maxLabel)+detail(plain(e.key, maxKey))+detail(e.doubt)
		if !e.remark {
			number++
			a.Number = number
		}
		d.Arrows = append(d.Arrows, a)
	}
	d.bounded()
	return d
}

// maxKey limits the length of an idempotency key in a label, including the header name. No key that a worker records is
// this long, so none is shortened.
const maxKey = 500

// maxName is the maximum length of a participant's name in the sequence diagram, in characters.
const maxName = 40

// granted draws entry i, which is from the claim: a worker's attempt, or a write that ended the claim without one.
func (s *story) granted(i int, m wire.Moment) {
	switch {
	case m.End == claim.EndResolved:
		s.byOperator(i, "resolved")
		resolver := orchestrator
		if s.t.Standalone {
			resolver = operator
		}
		s.add(resolver, claims, Arrow{At: m.At, Label: fmt.Sprintf("claim FAILED → COMPLETED · fence %d", m.Fence), Mark: Decision})
	case m.End == claim.EndCancelled && s.before == nil && strings.HasPrefix(m.Owner, "orchestrator"):
		s.add(orchestrator, claims, Arrow{At: m.At, Label: "claim CANCELLED to block late deliveries", Mark: Decision})
	case m.Owner == "" && strings.HasPrefix(m.End, claim.EndFailed): // the reconciler created the claim
		s.add(orchestrator, claims, Arrow{At: m.At, Label: "claim FAILED, without any attempt · " + strings.TrimPrefix(m.End, claim.EndFailed), Mark: Failure})
	default:
		s.attempted(i, m)
	}
}

// attempted draws a worker's attempt at entry i: the delivery, the acquisition of the claim, and how the attempt
// ended.
func (s *story) attempted(i int, m wire.Moment) {
	w := s.worker(m.Owner)
	deliver := Arrow{At: m.At, Reply: true, Label: "deliver taskExecutionId " + s.id + " · attempt 1"}
	if s.t.Standalone {
		deliver.Label = "deliver the message · attempt 1"
	}
	take := Arrow{At: m.At, Label: fmt.Sprintf("claim %s · %s%s", s.id, s.inProgress, s.lease(m))}
	if b := s.before; b != nil {
		deliver.Label = "deliver " + s.id + " again"
		// next is true if this attempt directly follows attempt b: nothing else raised the fence between them.
		switch next := m.Fence == b.Fence+1; {
		case b.End == claim.EndExpired:
			deliver.Label, deliver.Mark = deliver.Label+" · lease expired", Expired
			take.Label = fmt.Sprintf("read %s → %s, lease stale · take over, fence %d", s.id, s.inProgress, m.Fence)
		case next && b.Wait != "":
			deliver.Label = "deliver " + s.id + " · wake-up, " + duration(max(m.At.Sub(b.At), 0)) + " later"
			take.Label = fmt.Sprintf("read %s → waiting · %s, fence %d", s.id, s.inProgress, m.Fence)
		case next && b.End == claim.EndReleased:
			take.Label = fmt.Sprintf("read %s → released · %s, fence %d", s.id, s.inProgress, m.Fence)
		case strings.HasPrefix(b.End, claim.EndFailed):
			deliver.Label = "deliver " + s.id + " · new run"
			take.Label = fmt.Sprintf("read %s → FAILED in an earlier run · %s, fence %d", s.id, s.inProgress, m.Fence)
		default:
			take.Label = fmt.Sprintf("claim %s · %s, fence %d", s.id, s.inProgress, m.Fence)
		}
		if attempts := s.attempts(); len(attempts) >= claim.MaxAttempts && m.Fence == attempts[1].Fence && m.Fence > b.Fence+1 {
			s.remark(claims, time.Time{}, "up to "+counted(int(m.Fence-b.Fence-1), "attempt")+" not retained")
		}
	}
	s.add(broker, w, deliver)
	s.busy(m)
	s.add(w, claims, take)
	if b := s.before; b != nil && b.End == claim.EndExpired {
		s.fenced(b.Fence)
	}
	s.ended(w, i)
}

// attempts returns the timeline entries that come from the claim, which describe the workers' attempts.
func (s *story) attempts() []wire.Moment {
	return slices.DeleteFunc(slices.Clone(s.t.Entries), func(m wire.Moment) bool { return m.Source != wire.FromClaim })
}

func (s *story) lease(m wire.Moment) string {
	if s.t.Claim == nil || m.Fence != 1 {
		return ""
	}
	lease := s.t.Claim.LeaseSeconds
	for _, later := range slices.Backward(s.t.Entries) {
		if later.Source == wire.FromClaim && later.LeaseSeconds > 0 {
			// Find the first attempt's lease. An attempt records 0 if its lease equals the next attempt's, so the earliest
			// non-zero value applies.
			lease = later.LeaseSeconds
		}
	}
	return " · lease " + duration(time.Duration(lease)*time.Second)
}

// busy adds a remark if the delivery had to wait before it acquired the claim.
func (s *story) busy(m wire.Moment) {
	if m.BusySeconds == 0 {
		return
	}
	label := fmt.Sprintf("busy: the lease was held for another %s, and nothing ran", seconds(int64(m.BusySeconds)))
	if b := s.before; b != nil && b.End == claim.EndReleased {
		label = fmt.Sprintf("busy: the next attempt was due in %s", seconds(int64(m.BusySeconds)))
	}
	s.steps = append(s.steps, step{from: claims, to: claims, Arrow: Arrow{Label: label, Mark: Busy}, remark: true})
}

// fenced adds a remark that writes with the old fencing token are rejected after a takeover (claim/C4). If the
// timeline records such a rejected write, story.seen draws that write instead.
func (s *story) fenced(fence int64) {
	if s.refused(fence) {
		return
	}
	label := fmt.Sprintf("fenced: any write with fence %d is rejected", fence)
	s.steps = append(s.steps, step{from: claims, to: claims, Arrow: Arrow{Label: label, Mark: Fenced, Inferred: true}, remark: true})
}

// refused reports whether the timeline records a rejected write with the given fencing token.
func (s *story) refused(fence int64) bool {
	return slices.ContainsFunc(s.t.Entries, func(m wire.Moment) bool { return m.Source == wire.Seen && m.What == wire.Refused && m.Fence == fence })
}

// ownerOf returns the owner of the attempt with the given fencing token, or "" if that attempt is not
// retained.
func (s *story) ownerOf(fence int64) string {
	for _, m := range s.t.Entries {
		if m.Source == wire.FromClaim && m.Fence == fence {
			return m.Owner
		}
	}
	return ""
}

// last reports whether no attempt follows entry i.
func (s *story) last(i int) bool {
	return !slices.ContainsFunc(s.t.Entries[i+1:], func(m wire.Moment) bool { return m.Source == wire.FromClaim })
}

// ended draws how the attempt at entry i ended.
func (s *story) ended(w who, i int) {
	m, newest := s.t.Entries[i], s.t.Claim != nil && s.last(i)
	recorded := s.recorded(w, m) || s.workflow() != nil
	switch {
	case m.End == claim.EndCompleted:
		if !recorded { // release 0.1.0 records no calls, so infer the call from the completion
			s.add(w, downstream, Arrow{Label: s.t.Type, Inferred: true})
			s.add(downstream, w, Arrow{Reply: true, Inferred: true, Label: "applied" + detail(s.resultOf(m))})
		}
		s.add(w, claims, Arrow{Label: "mark COMPLETED" + prefixed(" · result ", s.resultOf(m)), Mark: Success})
		s.settled(w, message.TypeCompleted, "complete message", Plain)
	case m.End == claim.EndExpired:
		s.silent(w, m)
	case m.Wait != "":
		s.suspended(w, m, newest)
	case m.End == claim.EndReleased:
		s.add(w, claims, Arrow{Label: "release " + s.id + " · for another attempt" + s.until(newest)})
	case strings.HasPrefix(m.End, claim.EndFailed):
		s.failed(w, i, recorded)
	case m.End == claim.EndCancelled:
		if s.nextFence(i) > m.Fence+1 { // the fence rose without a new attempt, so another process cancelled the claim
			s.silent(w, m)
			w = s.finder(m)
		}
		s.add(w, claims, Arrow{Label: "claim CANCELLED: no further call, and nothing is undone", Mark: Decision})
	case newest:
		s.open(w, m)
	}
}

// settled draws how a worker settles the message after it has finished the claim. Settlement is not recorded,
// so the arrow is inferred.
func (s *story) settled(w who, event, settlement string, mark Mark) {
	if !s.t.Standalone {
		settlement = event + " · " + settlement
	}
	s.add(w, broker, Arrow{Reply: true, Label: settlement, Mark: mark, Inferred: true})
}

// nextFence returns the fencing token of the attempt after entry i, or the token that a new attempt would
// get.
func (s *story) nextFence(i int) int64 {
	for _, later := range s.t.Entries[i+1:] {
		if later.Source == wire.FromClaim {
			return later.Fence
		}
	}
	if s.t.Claim == nil {
		return s.t.Entries[i].Fence + 1
	}
	return s.t.Claim.Fence + 1
}

// failed draws an attempt that ended in a failure, and infers which process recorded that failure.
//
// A process that fails an abandoned claim raises the fencing token. So a skipped token after this attempt suggests that
// another process recorded the failure. The attempt's own worker is drawn anyway if the execution's history has the
// failure under the attempt's token, or if the attempt's last call has an error.
func (s *story) failed(w who, i int, recorded bool) {
	m := s.t.Entries[i]
	reason := strings.TrimPrefix(m.End, claim.EndFailed)
	noted := func(fence int64) bool {
		return slices.ContainsFunc(s.t.Entries, func(n wire.Moment) bool {
			return n.Source == wire.FromExecution && n.What == "failed" && n.Fence == fence
		})
	}
	own := s.nextFence(i) == m.Fence+1 || noted(m.Fence)
	if rejected := len(m.Calls) > 0 && m.Calls[len(m.Calls)-1].Error != ""; !own && !rejected {
		s.silent(w, m)
		s.add(s.finder(m), claims, Arrow{Label: "read " + s.inProgress + ", abandoned → FAILED · " + reason, Mark: Failure, Inferred: !noted(m.Fence + 1)})
		return
	}
	if !recorded && reason != message.TooOld && reason != message.KeyWindowPassed {
		s.possibleCall(w, m)
	}
	s.add(w, claims, Arrow{Label: "mark FAILED · " + reason + s.effectOf(m), Mark: Failure, Inferred: !own})
	s.settled(w, message.TypeFailed, "dead-letter message", Failure)
}

// silent draws an attempt whose worker recorded no result.
func (s *story) silent(w who, m wire.Moment) {
	if s.mayHaveCalled() {
		s.possibleCall(w, m)
		s.add(downstream, w, Arrow{Reply: true, Inferred: true, Label: "response (if any): not recorded"})
	}
	if s.refused(m.Fence) {
		s.add(w, w, Arrow{Label: "recorded no result before its lease expired", Mark: Expired})
		return
	}
	s.add(w, w, Arrow{Label: "stopped before recording a result", Mark: Crash, Inferred: true})
}

// finder returns the process that found attempt m abandoned and ended it. The claim stores only its latest owner, so
// that process is unknown once the fence has risen again. finder then returns the claims container instead.
func (s *story) finder(m wire.Moment) who {
	switch c := s.t.Claim; {
	case c == nil || c.Fence != m.Fence+1:
		return claims
	case strings.HasPrefix(c.Owner, "orchestrator"):
		return orchestrator
	default:
		return s.worker(c.Owner)
	}
}

// mayHaveCalled reports whether the downstream may have been called. It is false only if the task's single
// step is non-idempotent and the claim, in its first run, does not have callStarted set.
func (s *story) mayHaveCalled() bool {
	c := s.t.Claim
	return c == nil || c.Workflow != nil || c.Keyed || c.KeylessStep != "" || c.CallStarted || c.Run > 1
}

// open draws an attempt that has not ended.
func (s *story) open(w who, m wire.Moment) {
	c := s.t.Claim
	if c.Workflow == nil && s.mayHaveCalled() || c.Workflow != nil && c.Workflow.Pending.State == tasks.StateStarted {
		s.possibleCall(w, m)
	}
	if stale := c.AgeSeconds > int64(c.LeaseSeconds); stale {
		s.add(w, w, Arrow{Label: fmt.Sprintf("no update for %s, lease %s: the next delivery takes over", seconds(c.AgeSeconds), seconds(int64(c.LeaseSeconds))), Mark: Crash, Inferred: true})
		return
	}
	s.add(claims, claims, Arrow{Label: "lease held: other deliveries wait", Mark: Busy})
}

func (s *story) until(newest bool) string {
	if newest && !s.t.Claim.NotBefore.IsZero() {
		return ", not before " + s.t.Claim.NotBefore.UTC().Format(time.TimeOnly)
	}
	return ""
}

func (s *story) resultOf(m wire.Moment) string {
	if s.t.Claim != nil && s.t.Claim.Fence == m.Fence {
		return s.t.Claim.ResultRef
	}
	return ""
}

// stands adds remarks for a run that the reconciler resent, and for task messages that are still in the outbox.
func (s *story) stands() {
	if s.t.Expired {
		outcome := prefixed("effect: ", s.t.Effect)
		if s.t.DoneElsewhere {
			outcome = tasks.LabelDoneElsewhere
		}
		s.remark(claims, time.Time{}, "its data has expired"+detail(outcome))
	}
	if r := s.t.Redispatch; r != nil {
		s.remark(orchestrator, time.Time{}, fmt.Sprintf("run %d stalled: resent %s, most recently %s ago", r.Run, times(r.Times), seconds(r.AgeSeconds)))
	}
	for _, d := range s.t.Dispatches {
		if d.State == tasks.DispatchWaiting {
			s.remark(orchestrator, time.Time{}, d.MessageID+" waits in the outbox")
		}
	}
}

// detail returns text as a further part of a label, or "" if text is empty.
func detail(text string) string { return prefixed(" · ", text) }

func times(n int) string {
	if n == 1 {
		return "once"
	}
	return strconv.Itoa(n) + " times"
}

func seconds(n int64) string { return duration(time.Duration(n) * time.Second) }

// duration formats d in one unit, such as "90 s", "5 min" or "2 h".
func duration(d time.Duration) string {
	switch {
	case d >= 2*time.Hour:
		return strconv.Itoa(int(d/time.Hour)) + " h"
	case d >= 2*time.Minute:
		return strconv.Itoa(int(d/time.Minute)) + " min"
	}
	return strconv.Itoa(int(d/time.Second)) + " s"
}
