package advice

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// now is far from the clock of this process, which must not decide anything.
var now = time.Date(2031, 3, 30, 10, 0, 0, 0, time.UTC)

// facts are the inputs of OfClaim. Each change is applied to a task that failed an hour ago in its only step, "charge".
type facts struct {
	claim.Stored
	source  tasks.Conditions
	letters []deadletter.Message // not judged yet
	unread  error
}

type change func(*facts)

func newFacts(changes []change) *facts {
	f := &facts{source: tasks.Conditions{Circumstances: claim.Circumstances{Now: now}, ReplayDelay: time.Minute}}
	f.Age, f.Claim = time.Hour, claim.Claim{ID: "c", TaskType: "order", Fingerprint: "f", Run: 1, Fence: 1, TTL: 86400, Origin: &claim.Origin{Key: "7"}}
	f.Claim.Plan.Steps = []journal.PlannedStep{{Name: "charge"}}
	for _, change := range changes {
		change(f)
	}
	for i := range f.letters {
		f.letters[i].Judge(&f.Stored, now)
	}
	return f
}

func ofTask(changes ...change) Situation {
	f := newFacts(changes)
	return OfClaim(f.Stored, tasks.Letters{All: f.letters, Read: f.unread == nil, Err: f.unread}, f.source)
}

func ofLastLetter(changes ...change) Situation {
	f := newFacts(changes)
	return OfLetter(f.letters[len(f.letters)-1], f.source)
}

// ofUnclaimed returns the situation of a dead letter that has no claim.
func ofUnclaimed(reason string, u deadletter.Unclaimed) Situation {
	m := deadletter.Message{ID: "1", Run: 1, Dead: delivery.Dead{Reason: reason}, Unidentified: reason != message.UnknownTaskType, Unclaimed: u}
	m.OriginalEnqueuedAt = now
	m.Judge(nil, now)
	return OfLetter(m, newFacts(nil).source)
}

// ofKey returns the situation of the key "7", which has no task.
func ofKey(setup registry.Setup, messageTypes ...string) Situation {
	setup.Queue, setup.Consumer = "orders", "orders"
	fleet := registry.Fleet{Registrations: []registry.Registration{{Setup: setup, Workers: make([]registry.Worker, 1)}}}
	source := &queues.Source{From: decoder.Source{Queue: "orders"}, Fleet: fleet, Records: recordedTypes{names: messageTypes}}
	return OfKey(context.Background(), "7", source, typestate.States{})
}

// recordedTypes has the message types that the workers of the consumer "orders" have recorded.
type recordedTypes struct {
	queues.Records
	names []string
}

func (r recordedTypes) Scopes(context.Context) (all []registry.Scope, _ error) {
	for _, name := range r.names {
		all = append(all, registry.Scope{Consumer: "orders", Type: name})
	}
	return all, nil
}

// ofExecution returns the situation of a failed execution that has the claim of the changes.
func ofExecution(left time.Duration, changes ...change) Situation {
	f := newFacts(changes)
	v := tasks.OfClaim(f.Stored, now)
	v.ID, v.Stored = "", nil
	v.ExecutionID, v.Request, v.EndedAt, v.NotAfter = "e", f.Claim.Fingerprint, now.Add(-f.Age), now.Add(left)
	v.Replay = deadletter.Record{Execution: &v.Execution, Claim: &f.Claim, Effect: v.Effect, Delay: time.Minute, Now: now}.Advice()
	return OfExecution(v)
}

func letter(id, reason string, run int) change {
	return func(f *facts) {
		sent := now.Add(-f.Age + time.Duration(len(f.letters))*time.Second)
		f.letters = append(f.letters, deadletter.Message{ID: id, Run: run, Dead: delivery.Dead{Reason: reason}})
		f.letters[len(f.letters)-1].OriginalEnqueuedAt = sent
	}
}

// failed fails the task, and gives it the dead letter "1".
func failed(reason, effect string) change {
	return func(f *facts) {
		f.Claim.Status, f.Claim.Failure = claim.StatusFailed, &journal.Failure{Reason: reason, Outcome: effect}
		if effect == journal.EffectUnknown {
			f.Claim.Pending.FirstCallAt = now.Add(-f.Age)
		}
		letter("1", reason, 1)(f)
	}
}

// waits makes the task a workflow that waits for the signal "approval", which times out after the given time.
func waits(left time.Duration) change {
	return func(f *facts) {
		c, until := &f.Claim, now.Add(left)
		c.Status, c.Plan = claim.StatusInProgress, journal.NoStep()
		c.Workflow = &journal.Workflow{Wait: &journal.Timer{Name: "approval", Kind: journal.KindSignal, Until: until, Expects: journal.Example{JSON: `{"ok":false}`}}, Message: journal.StoredMessage{ID: "m"}}
		c.Release(journal.Pause{Suspended: true, Until: until})
	}
}

func signalled(name string, ago time.Duration) change {
	return func(f *facts) {
		f.Age = ago
		f.Claim, _ = claim.Signal(&f.Claim, claim.Execution{}, journal.Signal{ID: "s1", Name: name, Value: "true", At: now.Add(-ago)}, claim.Policy{})
	}
}

func retries(in time.Duration) change {
	return func(f *facts) {
		f.Claim.Status, f.Claim.Released, f.Claim.NotBefore = claim.StatusInProgress, true, now.Add(in)
	}
}

func aged(age time.Duration) change { return func(f *facts) { f.Age = age } }
func status(s claim.Status) change  { return func(f *facts) { f.Claim.Status = s } }

func paused(f *facts) { f.source.Types.Pauses = []typestate.Pause{{Type: "order", Paused: true}} }
func resumed(f *facts) {
	f.source.Types.Pauses = []typestate.Pause{{Type: "order", ResumedAt: now.Add(-time.Minute)}}
}
func heldTenant(f *facts) {
	f.source.Types.Reports = []typestate.Report{{Type: "order", State: typestate.Deferring, Tenants: 1}}
}
func heldOtherTenant(f *facts) {
	heldTenant(f)
	f.Claim.TenantTag, f.source.Types.Reports[0].Only = typestate.TenantTag("acme"), typestate.TenantTag("other")
}
func breaker(f *facts) {
	f.source.Types.Reports = []typestate.Report{{Type: "order", State: typestate.Open}}
}
func backlog(f *facts)      { f.source.Backlog = now.Add(-2 * time.Hour) }
func noRetryQueue(f *facts) { f.source.CannotSend = errors.New("no retry queue") }
func noLetter(f *facts)     { f.letters = nil }
func idempotent(f *facts)   { f.Claim.Plan.Idempotent = true }
func stored(f *facts)       { f.Claim.Failure.StoredRejection = true }
func inRun2(f *facts)       { f.Claim.Run = 2 }
func discarded(f *facts)    { f.Claim, _ = claim.Discard(&f.Claim, f.Age, f.Claim.Fence, claim.Policy{}) }
func replayed(f *facts)     { f.Claim, _ = claim.QueueRun(&f.Claim, 0, claim.RunRequest{Run: 2}) }
func repaired(f *facts) {
	f.Claim.NextRepair = &claim.NextRepair{Run: 2, Body: "another"}
	f.Claim, _ = claim.QueueRun(&f.Claim, 0, claim.RunRequest{Run: 2, Repair: []byte("{}")})
}

func afterReserve(f *facts) {
	f.Claim.Plan.Steps, f.Claim.Steps = []journal.PlannedStep{{Name: "reserve"}, {Name: "charge"}}, journal.Steps{"reserve": {Ref: "r"}}
}

func beforeShip(f *facts) {
	f.Claim.Plan.Steps = append(f.Claim.Plan.Steps, journal.PlannedStep{Name: "ship"})
}

// refunds makes the task a workflow that is compensating its step "charge".
func refunds(f *facts) {
	workflow(journal.Workflow{Undoing: "no stock", Entries: []journal.Entry{{Name: "charge"}}})(f)
	f.Claim.Plan = journal.NextStep(handler.Step{Name: "refund", Idempotent: true}, 1)
}

func workflow(w journal.Workflow) change {
	return func(f *facts) { f.Claim.Plan, f.Claim.Workflow = journal.NoStep(), &w }
}

func TestAdvise(t *testing.T) {
	var (
		rejected    = failed(message.DownstreamRejected, journal.EffectNone)
		unknown     = failed(message.OutcomeUnknown, journal.EffectUnknown)
		compensated = []change{workflow(journal.Workflow{Undoing: "no", UndoFinished: true}), failed(message.WorkflowFailed, journal.EffectCompensated)}
		day         = 24 * time.Hour

		none, charge = Args{}, Args{Step: "charge"}
		on           = func(ids ...string) Args { return Args{Letters: ids} }
		signal       = Step{AwaitsSignal, Signal, Args{Signal: "approval", Key: "wait-1932717600.0.0", NeedsValue: true, Example: `{"ok":false}`}}
		cancel       = Step{NotWanted, Cancel, none}
		replay       = Step{CauseFixed, Replay, none}
		repair       = Step{PayloadWrong, Repair, none}
		check, found = Step{InDoubt, Check, charge}, Step{EffectFound, Resolve, charge}
		assert       = Step{EffectMissing, Assert, Args{Run: 1}}
		giveUp       = Step{GivenUp, Discard, none}
		blocked      = Step{CannotSend, Reconfigure, none}
		abandon      = Step{Abandoned, Cancel, none}

		typed, untyped = registry.Setup{Types: []string{"order", "quote"}}, registry.Setup{Types: []string{"order"}, TypeFrom: "none"}
		known          = deadletter.Unclaimed{Handled: true, Key: "7", MessageType: "Order"}
		cancelKnown    = Step{MustNotRun, Cancel, Args{Task: "7", Early: true, MessageType: "Order"}}
		cancelTyped    = Step{NotReceived, Cancel, Args{Task: "7", Early: true, NeedsType: true}}
		markKnown      = Step{FinishByHand, MarkDone, Args{Task: "7", MessageType: "Order"}}
		markUntyped    = Step{FinishByHand, MarkDone, Args{Task: "7"}}
	)
	type (
		steps = []Step
		also  = []Action
	)
	for name, test := range map[string]struct {
		situation Situation
		want      steps
		optional  also
	}{
		// An unfinished task of an existing queue.
		"waits for a signal":           {ofTask(waits(day)), steps{signal}, also{Cancel}},
		"waits during a pause":         {ofTask(waits(day), paused), steps{signal}, also{Cancel}},
		"waits in place":               {ofTask(waits(day), aged(0), func(f *facts) { f.Claim.Released = false }), steps{signal}, also{Cancel}},
		"has another signal":           {ofTask(waits(day), signalled("other", time.Hour)), steps{signal}, also{Cancel}},
		"wait has just timed out":      {ofTask(waits(-time.Minute)), nil, also{Cancel}},
		"just signalled":               {ofTask(waits(day), signalled("approval", time.Second)), nil, also{Cancel}},
		"wake-up lost":                 {ofTask(waits(day), signalled("approval", 2*time.Minute)), steps{{NotWoken, Wake, Args{Signal: "approval", SignalID: "s1"}}, cancel}, nil},
		"signalled during a pause":     {ofTask(waits(day), signalled("approval", time.Hour), paused), steps{{Paused, Resume, none}, cancel}, nil},
		"signalled during an outage":   {ofTask(waits(day), signalled("approval", time.Hour), breaker), steps{{BreakerOpen, Wait, none}, cancel}, nil},
		"signalled before a resume":    {ofTask(waits(day), signalled("approval", time.Hour), resumed), nil, also{Cancel}},
		"signalled behind a backlog":   {ofTask(waits(day), signalled("approval", time.Hour), backlog), nil, also{Cancel}},
		"signalled, and polls for it":  {ofTask(waits(day), signalled("approval", 2*time.Minute), func(f *facts) { f.Claim.Workflow.Message.ID = "" }), nil, also{Cancel}},
		"retries":                      {ofTask(retries(time.Minute)), steps{cancel}, nil},
		"overdue":                      {ofTask(retries(-time.Hour)), steps{{Overdue, Resend, none}, cancel}, nil},
		"overdue after a repair":       {ofTask(retries(-time.Hour), func(f *facts) { f.Claim.Repairs = []claim.Repair{{Run: 1}} }), steps{{Overdue, ResendRepaired, none}, cancel}, nil},
		"late behind a backlog":        {ofTask(retries(-time.Minute), backlog), steps{{Deferred, Wait, none}, cancel}, nil},
		"late beside a held tenant":    {ofTask(retries(-time.Minute), heldTenant), steps{{TenantsHeld, Wait, none}, cancel}, nil},
		"late beside another tenant":   {ofTask(retries(-time.Minute), heldOtherTenant), steps{cancel}, nil},
		"late because of a pause":      {ofTask(retries(-time.Hour), paused), steps{{Paused, Resume, none}, cancel}, nil},
		"late, and dead-lettered":      {ofTask(retries(-time.Hour), letter("1", "MaxDeliveryCountExceeded", 1)), steps{replay, cancel}, also{Repair, Discard}},
		"unfinished and discarded":     {ofTask(retries(-time.Hour), discarded), steps{{Discarded, Resend, none}, cancel}, nil},
		"waits, with an old duplicate": {ofTask(waits(day), inRun2, letter("1", message.DownstreamRejected, 1)), steps{signal}, also{Cancel}},

		// A failed one.
		"rejected":                   {ofTask(rejected), steps{replay, repair, cancel}, also{Resolve, Discard}},
		"rejection stored":           {ofTask(rejected, stored), steps{{CauseFixed, Replay, Args{NewKey: true}}, repair, cancel}, also{Resolve, Discard}},
		"rejected after an effect":   {ofTask(afterReserve, failed(message.DownstreamRejected, journal.EffectPartial)), steps{replay, {StepDone, Resolve, charge}, {UndoneByHand, Cancel, none}}, also{Discard}},
		"unknown":                    {ofTask(unknown), steps{check, found, assert, cancel}, also{Discard}},
		"unknown a moment ago":       {ofTask(aged(0), unknown), steps{check, found, {EffectMissing, Assert, Args{Run: 1, TooEarly: true}}, cancel}, also{Discard}},
		"unknown, but idempotent":    {ofTask(idempotent, failed(message.AttemptsExhausted, journal.EffectUnknown)), steps{replay, cancel}, also{Resolve, Discard}},
		"past its key window":        {ofTask(idempotent, aged(2*day), failed(message.AttemptsExhausted, journal.EffectUnknown)), steps{check, found, assert, cancel}, also{Discard}},
		"past its 21 days":           {ofTask(aged(22*day), rejected), steps{check, found, assert, cancel}, also{Discard}},
		"invalid payload":            {ofTask(failed(message.InvalidPayload, journal.EffectNone)), steps{repair, cancel, {WorkerChanged, Replay, none}}, also{Resolve, Discard}},
		"handler changed":            {ofTask(afterReserve, failed(message.HandlerChanged, journal.EffectPartial)), steps{{HandlerRestored, Replay, none}, {AllDone, Resolve, Args{All: true}}, cancel}, also{Discard}},
		"workflow returned an error": {ofTask(workflow(journal.Workflow{Entries: []journal.Entry{{Name: "charge"}}}), failed(message.WorkflowFailed, journal.EffectPartial)), steps{cancel, {WorkerChanged, Replay, none}}, also{Resolve, Discard}},
		"step after a rejection": {ofTask(workflow(journal.Workflow{Entries: []journal.Entry{{Name: "charge", Rejection: &handler.Rejection{}}, {Name: "notify"}}}), failed(message.DownstreamRejected, journal.EffectPartial)),
			steps{cancel, {WorkerChanged, Replay, none}}, also{Resolve, Discard}},
		"its parent is cancelled":    {ofTask(rejected).With(tasks.Family{ParentStopped: true}), steps{{NoMoreRuns, Cancel, none}}, also{Resolve, Discard}},
		"compensated":                {ofTask(compensated...), steps{{NothingLeft, Discard, none}}, also{Cancel}},
		"no retry queue":             {ofTask(rejected, noRetryQueue), steps{blocked, cancel}, also{Resolve, Discard}},
		"no queue, in the last step": {ofTask(unknown, noRetryQueue), steps{check, found, blocked, cancel}, also{Discard}},
		"no queue, and steps left":   {ofTask(beforeShip, unknown, noRetryQueue), steps{check, blocked, cancel}, also{Discard}},

		// Its messages.
		"replay queued":              {ofTask(aged(0), rejected, replayed, noLetter), steps{{RunQueued, Wait, none}, cancel}, nil},
		"replay queued, a duplicate": {ofTask(aged(0), rejected, replayed), steps{{RunQueued, Wait, none}, cancel}, also{Discard}},
		"replay paused":              {ofTask(rejected, replayed, noLetter, paused), steps{{RunQueued, Wait, none}, {Paused, Resume, none}, cancel}, nil},
		"replay behind a backlog":    {ofTask(rejected, replayed, noLetter, backlog), steps{{RunQueued, Wait, none}, cancel}, nil},
		"replay lost":                {ofTask(rejected, replayed, noLetter), steps{{LetterLost, Resend, none}, cancel}, nil},
		"replay lost, a duplicate":   {ofTask(rejected, replayed), steps{replay, repair, cancel}, also{Resolve, Discard}},
		"replay returned":            {ofTask(rejected, replayed, noLetter, letter("2", "TTLExpiredException", 2)), steps{{Returned, Show, on("2")}, {CauseFixed, Replay, on("2")}, cancel}, also{Repair, Resolve, Discard}},
		"repair lost":                {ofTask(rejected, repaired), steps{{RepairLost, Repair, none}, cancel}, also{Resolve, Discard}},
		"dead letter lost":           {ofTask(rejected, noLetter), steps{{LetterLost, Resend, none}, cancel}, nil},
		"no dead letter, a backlog":  {ofTask(rejected, noLetter, backlog), steps{{MayBeQueued, Wait, none}, cancel}, nil},
		"dead letters unread":        {ofTask(rejected, noLetter, func(f *facts) { f.unread = errors.New("timeout") }), steps{{LettersUnread, List, none}, replay, repair, cancel}, also{Resolve, Discard}},
		"only an older run's letter": {ofTask(unknown, inRun2), steps{{LetterLost, Replay, none}, cancel}, also{Resolve, Discard}},
		"discarded":                  {ofTask(rejected, discarded, noLetter), steps{{LetterDiscarded, Resend, none}, cancel}, nil},
		"compensated and discarded":  {ofTask(append(compensated, discarded, noLetter)...), nil, also{Cancel}},
		"corrected twice": {ofTask(rejected, stored, letter("2", message.IdempotencyKeyReused, 1), letter("3", message.IdempotencyKeyReused, 1)), steps{
			{Conflicts, List, none}, {Conflict, Show, on("3")}, {Corrects, Replay, Args{Letters: []string{"3"}, NewKey: true}}, {Replaced, Discard, on("1", "2")}, {NoCorrection, Discard, on("3")},
			{KeepsPayload, ReadOn, none}, {CauseFixed, Replay, Args{Letters: []string{"1"}, NewKey: true}}, repair, cancel,
		}, also{Resolve, Discard}},
		"corrected after a doubt": {ofTask(unknown, letter("2", message.IdempotencyKeyReused, 1)), steps{
			{Conflict, Show, on("2")}, {CannotCorrect, Discard, on("2")}, {KeepsPayload, ReadOn, none}, check, found, assert, cancel,
		}, also{Discard}},
		"corrected without a queue": {ofTask(rejected, noLetter, noRetryQueue, letter("2", message.IdempotencyKeyReused, 1)), steps{{Conflict, Show, on("2")}, blocked, {NoCorrection, Discard, on("2")}, cancel}, nil},

		// A finished one.
		"completed":                {ofTask(status(claim.StatusCompleted)), nil, nil},
		"cancelled":                {ofTask(rejected, noLetter, status(claim.StatusCancelled)), nil, nil},
		"cancelled after a step":   {ofTask(afterReserve, status(claim.StatusCancelled)), steps{{NotUndone, Undo, none}}, nil},
		"cancelled, with a letter": {ofTask(rejected, status(claim.StatusCancelled)), steps{{NothingLeft, Discard, on("1")}}, nil},

		// One dead letter by itself.
		"letter of the last run":  {ofLastLetter(rejected), steps{{CauseFixed, Replay, on("1")}, {PayloadWrong, Repair, on("1")}, cancel}, also{Resolve, Discard}},
		"letter of an older run":  {ofLastLetter(rejected, inRun2), steps{{Outdated, Show, none}}, also{Resolve, Cancel, Discard}},
		"letter, task cancelled":  {ofLastLetter(rejected, status(claim.StatusCancelled)), steps{{NothingLeft, Discard, on("1")}}, nil},
		"letter, task completed":  {ofLastLetter(rejected, status(claim.StatusCompleted)), steps{{NothingLeft, Discard, on("1")}}, nil},
		"letter, repair queued":   {ofLastLetter(rejected, repaired), steps{{RunQueued, Wait, none}, cancel}, also{Discard}},
		"letter, repair has run":  {ofLastLetter(rejected, inRun2, func(f *facts) { f.Claim.Repairs = []claim.Repair{{Run: 2}} }), steps{{NothingLeft, Discard, on("1")}}, also{Cancel}},
		"letter with a new value": {ofLastLetter(rejected, letter("2", message.IdempotencyKeyReused, 1)), steps{{Corrects, Replay, Args{Letters: []string{"2"}, NewKey: true}}, {NoCorrection, Discard, on("2")}}, also{Repair, Cancel}},

		// Compensations that a cancel would abandon.
		"refund failed":  {ofTask(refunds, failed(message.AttemptsExhausted, journal.EffectPartial)), steps{replay, abandon}, also{Resolve, Discard}},
		"refund retries": {ofTask(refunds, retries(time.Minute)), steps{abandon}, nil},
		"refund queued":  {ofTask(aged(0), refunds, failed(message.AttemptsExhausted, journal.EffectPartial), replayed, noLetter), steps{{RunQueued, Wait, none}, abandon}, nil},

		// A message without a claim.
		"no claim":               {ofKey(typed), steps{cancelTyped, {FinishByHand, MarkDone, Args{Task: "7", NeedsType: true}}}, nil},
		"no claim, and no types": {ofKey(untyped), steps{{NotReceived, Cancel, Args{Task: "7", Early: true}}, markUntyped}, nil},
		"no claim, none typed":   {ofKey(registry.Setup{Type: "order", Types: []string{"order"}}, ""), steps{{NotReceived, Cancel, Args{Task: "7", Early: true}}, markUntyped}, nil},
		"no claim, no handler":   {ofKey(registry.Setup{}), nil, nil},
		"expired":                {ofUnclaimed("TTLExpiredException", known), steps{{CauseFixed, Replay, on("1")}, cancelKnown, markKnown}, also{Discard}},
		"handler since deployed": {ofUnclaimed(message.UnknownTaskType, known), steps{cancelKnown, markKnown, {WorkerChanged, Replay, on("1")}}, also{Repair, Discard}},
		"handler still missing":  {ofUnclaimed(message.UnknownTaskType, deadletter.Unclaimed{}), steps{{GivenUp, Discard, on("1")}, {WorkerChanged, Replay, on("1")}}, also{Repair}},

		// The task queue.
		"execution runs":        {OfExecution(tasks.Task{Execution: execution.Execution{Status: execution.Running}}), nil, also{Cancel}},
		"execution paused":      {OfExecution(tasks.Task{Execution: execution.Execution{Status: execution.Running}, Waiting: &wire.Cause{Reason: tasks.WaitPaused}}), steps{{Paused, Resume, none}}, also{Cancel}},
		"execution rejected":    {ofExecution(day, rejected), steps{replay, repair, giveUp}, also{Resolve}},
		"execution unknown":     {ofExecution(day, unknown), steps{check, found, assert}, also{Discard}},
		"execution too old":     {ofExecution(-day, rejected), steps{{AllDone, Resolve, Args{All: true}}, giveUp}, nil},
		"unknown and too old":   {ofExecution(-day, unknown), steps{check, found, giveUp}, nil},
		"execution compensated": {ofExecution(day, compensated...), steps{{NothingLeft, Discard, none}}, nil},
		"child failed": {OfExecution(tasks.Task{Execution: execution.Execution{Status: execution.Failed, Children: []execution.Child{{ExecutionID: "e:0"}, {ExecutionID: "e:1", Status: execution.Failed}}}}),
			steps{{ChildFailed, Show, Args{Task: "e:1"}}}, nil},
	} {
		var got steps
		var optional also
		for _, s := range test.situation.Advise() {
			if s.Fact = ""; s.When == Optional {
				optional = append(optional, s.Do)
			} else {
				got = append(got, s)
			}
		}
		if !reflect.DeepEqual(got, test.want) || !slices.Equal(optional, test.optional) {
			t.Errorf("%s:\n got %+v and %q\nwant %+v and %q", name, got, optional, test.want, test.optional)
		}
	}
}

// The key of an advised signal makes the command safe to repeat, but must not block the signal of another wait.
func TestAdvise_GiveEachWaitItsOwnSignalKey(t *testing.T) {
	ignored := func(f *facts) {
		f.Claim.Workflow.Entries = []journal.Entry{{Name: "approval", Kind: journal.KindIgnored}}
	}
	nextRound := func(f *facts) { f.Claim.Rounds.Ended = 1 }
	seen := map[string]bool{}
	for _, s := range []Situation{ofTask(waits(time.Hour)), ofTask(waits(2 * time.Hour)), ofTask(waits(time.Hour), ignored), ofTask(waits(time.Hour), nextRound)} {
		if key := s.Advise()[0].Key; seen[key] || key == "" {
			t.Errorf("the key %q is not new", key)
		} else {
			seen[key] = true
		}
	}
}

func TestOfClaim_ShowsNoEffectForAClaimThatOnlyHoldsASignal(t *testing.T) {
	c, _ := claim.Signal(nil, claim.Execution{ID: "c", Run: 1, Origin: &claim.Origin{Key: "7"}}, journal.Signal{ID: "s", Name: "approval", At: now}, claim.Policy{})
	if s := OfClaim(claim.Stored{Claim: c}, tasks.Letters{}, tasks.Conditions{}); s.Effect != "" {
		t.Errorf("the effect is %q", s.Effect)
	}
}

func TestOfClaim_SaysWhetherAReplayCanReadAStoredSignal(t *testing.T) {
	for reason, want := range map[string]bool{message.AttemptsExhausted: true, message.WorkflowFailed: false} {
		s := ofTask(workflow(journal.Workflow{}), failed(reason, journal.EffectNone), signalled("cancel", time.Minute))
		if len(s.Warnings) == 0 || strings.Contains(s.Warnings[0], "replay") != want {
			t.Errorf("%s: %q", reason, s.Warnings)
		}
	}
}
