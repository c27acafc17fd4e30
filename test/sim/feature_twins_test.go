package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"oneeffect"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// twins names the feature that sends one message several times, with different Subjects. Before -type-from is set,
// each copy starts a task of its own. Afterwards, those tasks share one type and key, and so one address for signals.
const twins = "twins"

// checkTwins names the check of signals to several tasks with the same type and key. Each signal must reach one of the
// tasks (claim/C30), and at most one task may consume it (claim/C31).
const checkTwins = "TWINS"

const (
	sendsTwin    = "a message comes again with another Subject"
	signalsTwin  = "a signal is sent to several tasks with one key"
	signalsOne   = "a signal is sent before -type-from, and repeated afterwards"
	replaysTwins = "the dead letters of several tasks with one key are replayed"
)

// twinType is the task type of the feature "twins". Its handler runs for every Subject in twinSubjects. Once -type-from
// is set, messages with those Subjects also have the same message type.
const twinType = "twin"

var twinSubjects = []string{"twin!", "twin!!", "twin!!!", "twin!!!!"}

// twinProgram describes the workflow of a twin, which is one of several tasks with the same key. The workflow sleeps,
// and then waits for a number of signals.
type twinProgram struct {
	Sleep time.Duration
	Waits int
	Fails bool // it fails after its waits
	// If Undo is set, the twin neither sleeps nor waits: it runs one step and fails. That step's compensation keeps
	// failing until the simulation has run for the duration in Sleep.
	Undo bool
}

type twinPayload struct{ For string }

// twinsPlan has the programs of the tasks that start before -type-from is set, by claim id.
type twinsPlan struct{ Programs map[string]twinProgram }

// twinRequest is one call of Worker.Signal.
type twinRequest struct {
	name       string // the name that the twins share, which is also their messages' CorrelationId
	key, value string
	addressed  string // the claim id derived from the signal's message type and key
	from, to   time.Time
	toAll      bool // the signal used the message type that all twins share once -type-from is set
	unlisted   bool // the twin had not yet waited for a signal, so the index of business keys may lack its claim
	err        error
}

type twinRequests struct {
	mu  sync.Mutex
	all []twinRequest
}

func init() {
	register(feature{
		// With sessions or without a retry queue, a waiting workflow keeps its message locked. The workflows of this
		// feature would then keep other tasks from running.
		name: twins, chance: 0.7, steady: true, requires: []string{workerSignals, adoptsTypeFrom}, excludes: []string{sessions, noRetryQueue},
		taskless: true, stage: stageFaults, checks: []string{checkTwins}, counts: []string{sendsTwin, signalsTwin, signalsOne, replaysTwins},
		generate: (*choice).planTwins,
		worker: func(s *simulation, w *workerSetup) {
			w.register = append(w.register, func(worker *oneeffect.Worker) { oneeffect.HandleWorkflow(worker, twinType, s.runTwin) })
		},
		actions: map[string]func(*simulation, step){
			sendsTwin: inBackground(func(s *simulation, st step) {
				m := foreign(s.plan.format(), twinSubjects[st.N], st.Target)
				if st.N == 3 { // the producer has also changed the payload
					m.Body = bytes.Replace(m.Body, []byte(`"for":`), []byte(`"corrected":true,"for":`), 1)
				}
				if m.CorrelationID = &st.Target; s.tryProduce(s.plan.sourceName(), m) {
					s.count(st.Kind)
				}
			}),
			signalsTwin:  inBackground((*simulation).signalTwins),
			signalsOne:   inBackground((*simulation).signalFirstTwin),
			replaysTwins: inBackground((*simulation).replayTwins),
		},
		check: (*simulation).checkTwins,
	})
}

func (c *choice) planTwins() {
	adopted := c.plan.Steps[slices.IndexFunc(c.plan.Steps, func(st step) bool { return st.Kind == adoptsTypeFrom })].At
	later := func() time.Duration { return adopted + c.time(0, 4*time.Minute) }
	programs := map[string]twinProgram{}
	for n := range 3 {
		name, together := fmt.Sprint(twins, n), later()
		for i, subject := range twinSubjects[:2] {
			// Two twins that wake at the same time compete for the signals that were stored during their sleep.
			programs[decoder.ClaimID(message.Tasks, c.plan.typeOfSubject(subject), c.plan.keyOf(name))] = twinProgram{oneOf(c, 0, together, together, later()), c.IntN(3), c.oneIn(3), c.oneIn(5)}
			c.add(step{Kind: sendsTwin, Target: name, N: i})
		}
		if c.oneIn(2) {
			c.add(step{At: oneOf(c, together, later()), Kind: sendsTwin, Target: name, N: oneOf(c, 2, 2, 3)})
		}
		c.add(step{At: adopted + 6*time.Minute, Kind: replaysTwins, Target: name})
		c.add(step{At: oneOf(c, 0, adopted-20*second, adopted-20*second), Kind: signalsOne, Target: name})
		for i := range 4 {
			at := oneOf(c, together, later(), later())
			for range oneOf(c, 1, 1, 2) { // sometimes send the signal twice at once, so that the requests overlap
				c.add(step{At: at, Kind: signalsTwin, Target: name, N: i})
			}
			c.add(step{At: at + c.time(30*second, time.Minute), Kind: signalsTwin, Target: name, N: i})
		}
	}
	planning[twinsPlan](c).Programs = programs
}

func (s *simulation) runTwin(wf *oneeffect.Workflow[twinPayload]) (int, error) {
	program, former := planned[twinsPlan](s.plan).Programs[wf.ID]
	// A twin that starts after -type-from was set has no planned program, so the last digit of its name decides. One
	// name in three waits for a signal. The others finish at once, before the older twins.
	if !former {
		program.Waits = int(wf.Payload.For[len(wf.Payload.For)-1]) % 3 / 2
	}
	if program.Undo {
		return 0, s.undoTwin(wf, s.start.Add(program.Sleep))
	}
	// Charge in only some of the failing twins, so that twins fail both with and without an effect.
	if program.Fails && program.Waits == 1 {
		if err := chargeTwin(wf); err != nil {
			return 0, err
		}
	}
	wf.Sleep("first", program.Sleep)
	for range program.Waits {
		if _, err := oneeffect.WaitForSignal[string](wf, "go", 2*time.Minute); err != nil && !errors.Is(err, oneeffect.ErrSignalTimeout) {
			return 0, err
		}
	}
	if program.Fails {
		return 0, errors.New("out of stock")
	}
	return 0, nil
}

// replayTwins replays each dead letter that is safe to replay, among the duplicate tasks (twins) named st.Target. It
// leaves the dead letters in their queue, like an interrupted taskctl.
func (s *simulation) replayTwins(st step) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	console := queueConsole{s}
	letters, _ := console.list(ctx, st.Target) // if the dead letters cannot be listed, none is replayed
	for _, l := range letters {
		m, err := l.Replay(deadletter.ReplayOptions{Reason: "advised"})
		if err == nil && l.Verdict == deadletter.Safe && console.takesReplays() && console.resubmit(ctx, m) == nil {
			s.count(st.Kind)
		}
	}
}

func chargeTwin(wf *oneeffect.Workflow[twinPayload]) error {
	_, err := oneeffect.RunStep(wf, "charge", oneeffect.Idempotent(24*time.Hour), func(context.Context, oneeffect.Task[twinPayload]) (int, error) { return 0, nil })
	return err
}

func (s *simulation) undoTwin(wf *oneeffect.Workflow[twinPayload], possible time.Time) error {
	if err := chargeTwin(wf); err != nil {
		return err
	}
	wf.Compensate("refund", oneeffect.Idempotent(24*time.Hour), func(context.Context, oneeffect.Task[twinPayload]) error {
		if time.Now().Before(possible) {
			return errors.New("not yet")
		}
		return nil
	})
	return errors.New("out of stock")
}

func (s *simulation) signalTwins(st step) {
	if stateOf[typeFrom](s).adopted.Load() {
		s.signalTwin(st, twinType+"/", false)
	}
}

// signalFirstTwin signals only the first twin, using the message type derived from that twin's Subject. It does nothing
// once -type-from is set, because all twins then have the same message type.
func (s *simulation) signalFirstTwin(st step) {
	messageType := s.plan.typeOfSubject(twinSubjects[0])
	c := s.h.claim(decoder.ClaimID(message.Tasks, messageType, s.plan.keyOf(st.Target)))
	if !stateOf[typeFrom](s).adopted.Load() {
		s.signalTwin(st, messageType, c == nil || c.doc == nil || c.doc.Workflow.Message.ID == "")
	}
}

func (s *simulation) signalTwin(st step, messageType string, unlisted bool) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	worker := s.signaller(st.N%2 == 0)
	if worker == nil {
		return
	}
	r := twinRequest{name: st.Target, key: s.plan.keyOf(st.Target), value: fmt.Sprint(st.Target, "-", st.N), from: time.Now(), toAll: st.Kind == signalsTwin, unlisted: unlisted}
	r.addressed = decoder.ClaimID(message.Tasks, messageType, r.key)
	r.err = worker.Signal(ctx, oneeffect.Signal{Key: r.key, MessageType: messageType, Name: "go", Value: r.value, IdempotencyKey: r.value})
	r.to = time.Now()
	s.note(st.Kind, st.Target, fmt.Sprint(r.value, " ", r.err), 0)
	s.count(st.Kind)
	requests := stateOf[twinRequests](s)
	requests.mu.Lock()
	defer requests.mu.Unlock()
	requests.all = append(requests.all, r)
}

// twinState describes what became of one signal and of the tasks with its business key, according to their claims. The
// "resend" is the task whose message was first handled after -type-from was set. Its claim has the present id. The
// "request" is the call of Worker.Signal.
type twinState struct {
	receivers []string  // the claims, except placeholders, that have ever stored the signal
	consumers []string  // those of them whose workflow function got the signal
	skipped   bool      // a workflow has skipped the signal
	kept      bool      // a placeholder still has the signal at the end
	ranLater  bool      // a worker acquired one of the claims after the request
	running   bool      // a task with the signal's type and key was in progress throughout the request
	stranded  bool      // a task is still unfinished at the end, although a resend has completed
	restarted bool      // a task that had failed ran again, although a resend had completed
	failedAt  time.Time // when a task first failed with the signal still unread in its claim
	waiting   bool      // a running task had already waited for a signal, but never got this one
	abandoned bool      // a task was cancelled after its compensations had started
}

func (s *simulation) twinStateOf(r twinRequest) (state twinState) {
	present := decoder.ClaimID(message.Tasks, twinType+"/", r.key)
	last, running, waited := map[string]*document{}, map[string]bool{}, map[string]bool{}
	var completed time.Time // when the resend completed
	for _, c := range s.h.commits {
		for _, v := range c.versions {
			old := last[v.id]
			if v.doc == nil {
				delete(last, v.id)
			}
			if v.doc == nil || v.doc.Origin == nil || v.doc.Origin.Key != r.key {
				continue
			}
			if last[v.id] = v.doc; v.doc.awaitsMessage() {
				continue
			}
			if v.doc.hasSignal(r.value) && !slices.Contains(state.receivers, v.id) {
				state.receivers = append(state.receivers, v.id)
			}
			if v.id == present && v.doc.Status == "COMPLETED" && completed.IsZero() {
				completed = c.at
			}
			// Tolerate a failed task that runs again within a minute of the resend's completion. Its worker may have
			// read the resend's claim just before the completion.
			if old != nil && old.Status == "FAILED" && old.Workflow.Undoing == "" && v.doc.held() && !completed.IsZero() {
				state.restarted = state.restarted || c.at.Sub(completed) > time.Minute && !planned[twinsPlan](s.plan).Programs[v.id].Undo
			}
			use := v.doc.useOf(r.value)
			if use == "signal" && !slices.Contains(state.consumers, v.id) {
				state.consumers = append(state.consumers, v.id)
			}
			if v.doc.Status == "FAILED" && use == "" && v.doc.hasSignal(r.value) && state.failedAt.IsZero() {
				state.failedAt = c.at
			}
			state.skipped = state.skipped || use == "ignored"
			state.abandoned = state.abandoned || v.doc.Status == "CANCELLED" && v.doc.Workflow.Undoing != ""
			state.ranLater = state.ranLater || (r.toAll || v.id == r.addressed) && c.at.After(r.to) && old != nil && v.doc.held() && v.doc.Fence > old.Fence
			if !c.at.After(r.to) {
				running[v.id] = v.doc.Status == "IN_PROGRESS" && v.doc.Workflow.Undoing == "" && (running[v.id] || c.at.Before(r.from))
				waited[v.id] = waited[v.id] || v.doc.Workflow.Message.ID != "" && c.at.Before(r.from)
			}
		}
	}
	// If the resend has started, an older twin counts as running only if it has waited for a signal. A twin that is
	// still sleeping is replaced when the resend completes, and never reads the signal.
	_, replaced := running[present]
	for id, is := range running {
		state.running = state.running || is && (id == present || !replaced || waited[id])
		state.waiting = state.waiting || is && waited[id] && !slices.Contains(state.receivers, id)
		state.stranded = state.stranded || last[id].Status == "IN_PROGRESS" && last[id].Released && last[present] != nil && last[present].Status == "COMPLETED"
	}
	addressed := last[r.addressed]
	state.kept = addressed.awaitsMessage() && addressed.hasSignal(r.value)
	return state
}

func (d *document) hasSignal(value string) bool {
	return slices.ContainsFunc(d.Signals, func(s struct{ Value string }) bool { return s.Value == strconv.Quote(value) })
}

// useOf returns "signal" if the workflow has consumed the signal with this value, "ignored" if it has skipped it, and
// otherwise "". All signals in this feature have the same name, so they are read in order: uses[i] is the journal entry
// for d.Signals[i].
func (d *document) useOf(value string) string {
	uses := slices.DeleteFunc(slices.Clone(d.Workflow.Entries), func(e journalEntry) bool { return e.Kind != "signal" && e.Kind != "ignored" })
	for i, e := range uses {
		if d.Signals[i].Value == strconv.Quote(value) {
			return e.Kind
		}
	}
	return ""
}

// mayMissCopy reports whether a repeated signal is allowed to reach a second task, because its sender could overlook
// the first. That can happen if two requests for the signal overlapped, or if the first task was not yet in the index
// that maps business keys to claims.
func (t *twinRequests) mayMissCopy(value string) bool {
	for i, r := range t.all {
		overlaps := func(o twinRequest) bool { return o.value == value && !o.from.After(r.to) && !r.from.After(o.to) }
		if r.value == value && (r.unlisted || slices.ContainsFunc(t.all[:i], overlaps)) {
			return true
		}
	}
	return false
}

// lostMessageOf reports whether a message of the named twins was never completed by a worker. A fault may have
// deleted it, or it is a dead letter.
func (s *simulation) lostMessageOf(name string) bool {
	open := 0
	for _, e := range s.h.events {
		switch {
		case e.CorrelationID != name || !s.plan.carriesTasks(e.Entity):
		case e.Kind == "enqueued", e.Kind == "scheduled":
			open++
		case e.Kind == "settled" && e.Disposition == "completed" && isWorker(e.Client):
			open--
		}
	}
	return open > 0
}

func (s *simulation) checkTwins() {
	requests := stateOf[twinRequests](s)
	for _, r := range requests.all {
		state := s.twinStateOf(r)
		s.expect(checkTwins, len(state.receivers) <= 1 || requests.mayMissCopy(r.value) || !state.failedAt.IsZero(), "%s has reached the tasks %v", r.value, state.receivers)
		s.expect(checkTwins, len(state.consumers) <= 1, "%s was consumed by the tasks %v", r.value, state.consumers)
		s.expect(checkTwins, !state.skipped || len(state.consumers) > 0 || s.lostMessageOf(r.name), "%s was skipped, although no task has consumed it", r.value)
		s.expect(checkTwins, !state.stranded || s.lostMessageOf(r.name), "a task with the key %s never finishes", r.key)
		s.expect(checkTwins, !state.abandoned, "a task with the key %s was cancelled during its compensations", r.key)
		s.expect(checkTwins, !state.restarted, "a failed task with the key %s ran again after its resend had completed", r.key)
		if r.err == nil && r.toAll && state.waiting && !state.failedAt.IsZero() && state.failedAt.Before(r.from) {
			s.expect(checkTwins, len(state.receivers) > 1, "the repeat of %s stays with a failed task, although another one is running", r.value)
		}
		if r.err == nil {
			s.expect(checkTwins, len(state.receivers) > 0 || state.kept && !state.ranLater, "%s was accepted, but has reached no task", r.value)
		} else if r.toAll && errors.Is(r.err, oneeffect.ErrSignalRejected) {
			s.expect(checkTwins, !state.running, "%s was rejected, although a task with its key was running: %v", r.value, r.err)
		}
	}
}
