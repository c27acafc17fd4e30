package journal

import (
	"encoding/json/v2"
	"math/rand/v2"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// stepNames returns distinct names: long, similar, invalid and in need of escapes.
func stepNames() map[string]bool {
	names := map[string]bool{"charge": true, "charge ": true, "reserve:SKU-1": true, "a/key/2": true}
	parts := []string{"a", `"`, `\`, "/", "'", " ", "\n", "\x00", "\xff", "é", "\u2028", "<", "😀", "~"}
	for _, part := range parts {
		for _, n := range []int{1, 24, 25, MaxName, MaxName + 1, 5000} {
			names[strings.Repeat(part, n)] = true
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var name strings.Builder
		for range 1 + random.IntN(60) {
			name.WriteString(parts[random.IntN(len(parts))])
		}
		names[name.String()] = true
	}
	return names
}

func TestEntry_WithoutAValueTakesAtMost100Bytes(t *testing.T) {
	for name := range stepNames() {
		for _, e := range []Entry{{Kind: KindStep}, {Kind: KindRead}, {Kind: KindUndo, Undoes: 9999}, {Kind: KindSleep}, {Kind: KindSignal}, {Kind: KindTimeout}, {Kind: KindPatch}} {
			e.Name, e.At = StoredName(name), time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
			if text, err := json.Marshal(e); err != nil || len(text)+len(",") > 100 {
				t.Fatalf("%s has %d bytes: %v", text, len(text), err)
			}
		}
	}
}

func TestStoredName_GivesEveryNameItsOwnSafeKey(t *testing.T) {
	safe, owners := regexp.MustCompile(`^82f3/[A-Za-z0-9._~-]{1,24}$`), map[string]string{}
	for name := range stepNames() {
		stored := StoredName(name)
		key := new(Journal).Key("82f3", stored)
		if other, taken := owners[key]; taken || !safe.MatchString(key) {
			t.Fatalf("%q has the key %q, as has %q", name, key, other)
		}
		owners[key] = name
		if StoredName(stored) != stored || message.Line(stored) != stored {
			t.Fatalf("%q is stored as %q, which an operator cannot name in a resolve", name, stored)
		}
	}
}

// If a release changed a step's stored name or key, running workflows would repeat the step. The expected hashes
// can be reproduced with sha256sum.
func TestStoredName_AndKeyNeverChange(t *testing.T) {
	for _, test := range []struct{ name, stored, key string }{
		{"charge", "charge", "82f3/charge"},
		{"reserve:SKU-1", "reserve:SKU-1", "82f3/~0d1437f3cb4f61f09151ad"},
		{strings.Repeat("a", 49), "aaaaaaaaaaaaaaaaaaaaaaaaaaaa…~8f9bec6a62dd28eb", "82f3/~952eb90f6b8c94fba61afd"},
	} {
		stored := StoredName(test.name)
		if first, second := new(Journal).Key("82f3", stored), (&Journal{KeyRun: 2}).Key("82f3", stored); stored != test.stored || first != test.key || second != test.key+"/key/2" {
			t.Errorf("%+v: stored as %q, with the keys %s and %s", test, stored, first, second)
		}
	}
}

func workflowOf(entries ...Entry) *Journal {
	return &Journal{Workflow: &Workflow{Entries: entries}, Plan: NoStep()}
}

func TestFinalEffect_IsCompensatedOnlyIfEveryAppliedStepWasUndone(t *testing.T) {
	applied, rejected := Entry{Name: "a"}, Entry{Name: "r", Rejection: &handler.Rejection{}}
	undo := func(position int) Entry { return Entry{Kind: KindUndo, Undoes: position} }
	for _, test := range []struct {
		entries []Entry
		want    string
	}{
		{nil, EffectNone},
		{[]Entry{{Kind: KindRead}, {Kind: KindSignal}, {Kind: KindPatch}, rejected}, EffectNone},
		{[]Entry{applied, rejected}, EffectPartial},
		{[]Entry{applied, rejected, undo(1)}, EffectCompensated},
		{[]Entry{applied, applied, undo(1)}, EffectPartial},
		{[]Entry{applied, applied, undo(2), undo(2)}, EffectPartial},
		{[]Entry{{Kind: KindSleep}, applied, applied, undo(3), undo(2)}, EffectCompensated},
	} {
		if got := workflowOf(test.entries...).FinalEffect(); got != test.want {
			t.Errorf("%+v: %s, want %s", test.entries, got, test.want)
		}
	}
}

func TestEffect_OfAWorkflowWhoseWorkerDied(t *testing.T) {
	for name, test := range map[string]struct {
		step    handler.Step
		undoes  int
		started bool
		want    string
	}{
		"idempotent":                 {handler.Step{Idempotent: true}, 0, false, EffectUnknown},
		"at most once, not started":  {handler.Step{}, 0, false, EffectPartial},
		"at most once, started":      {handler.Step{}, 0, true, EffectUnknown},
		"read-only":                  {handler.Step{Idempotent: true, ReadOnly: true}, 0, false, EffectPartial},
		"an idempotent compensation": {handler.Step{Idempotent: true}, 1, false, EffectUnknown},
	} {
		j := workflowOf(Entry{Name: "charge"})
		test.step.Name = "next"
		j.Begin(NextStep(test.step, test.undoes), time.Time{})
		j.Pending.CallStarted = test.started
		j.Supersede()
		j.StartAttempt()
		// Even after a replay, a step that may have been applied stays binding: the workflow cannot skip it.
		j.Edit().Replayed = true
		if _, _, binding := j.Binding(); j.EffectIfNotApplied() != test.want || binding != (test.want == EffectUnknown) {
			t.Errorf("%s: effect %s, binding %t; want %s", name, j.EffectIfNotApplied(), binding, test.want)
		}
	}
}

// A worker may apply the same change to several copies of one claim, so changing one copy must not affect another.
func TestWorkflow_ChangesLeaveCopiesAlone(t *testing.T) {
	entries := func() []Entry { return append(make([]Entry, 0, 8), Entry{Name: "a"}, Entry{Name: "b"}) }
	for name, change := range map[string]func(*Journal){
		"Append":    func(j *Journal) { j.Append(Entry{Name: "c"}) },
		"Retract":   func(j *Journal) { j.Retract(); j.Append(Entry{Name: "c"}) },
		"MarkValue": func(j *Journal) { j.MarkValue("too large", Example{}) },
		"BeginWait": func(j *Journal) { j.BeginWait(Timer{Name: "w"}) },
	} {
		original := workflowOf(entries()...)
		changed := *original
		change(&changed)
		if want := workflowOf(entries()...); !reflect.DeepEqual(original, want) || reflect.DeepEqual(&changed, want) || original.Workflow.Entries[:3][2].Name != "" {
			t.Errorf("%s: the original is %+v, and the copy %+v", name, original.Workflow, changed.Workflow)
		}
	}
}

func TestEffect_IsCompensatedOnlyAfterTheLastCompensation(t *testing.T) {
	j := workflowOf(Entry{Name: "charge"}, Entry{Name: "refund", Kind: KindUndo, Undoes: 1})
	j.Workflow.Undoing = "declined"
	want := func(when, effect string) {
		t.Helper()
		if got := j.EffectIfNotApplied(); got != effect {
			t.Errorf("%s: %s, want %s", when, got, effect)
		}
	}
	want("while the step may have another", EffectPartial)
	j.EndFailed()
	want("after the function's end", EffectCompensated)
	j.Begin(NextStep(handler.Step{Name: "added"}, 1), time.Time{})
	want("after another has begun", EffectPartial)
}

func TestFinalEffect_DoesNotCountACompensationWithoutTheValue(t *testing.T) {
	expects := Example{JSON: `{"id":""}`}
	for name, test := range map[string]struct {
		step     Entry
		resolved []Resolution
		want     string
	}{
		"resolved as empty":         {Entry{Value: `{}`, Expects: expects}, []Resolution{{Step: "reserve"}}, EffectPartial},
		"forced":                    {Entry{Value: `{"ref":"r"}`, Expects: expects}, []Resolution{{Step: "reserve"}}, EffectPartial},
		"no example was recorded":   {Entry{Value: `{}`}, []Resolution{{Step: "reserve"}}, EffectCompensated},
		"a result of type struct{}": {Entry{Value: `{}`, Expects: Example{JSON: `{}`}}, []Resolution{{Step: "reserve"}}, EffectCompensated},
		"resolved with its value":   {Entry{Value: `{"id":"r"}`, Expects: expects}, []Resolution{{Step: "reserve"}}, EffectCompensated},
		"no listed step reads it":   {Entry{Value: `{}`, KeepsPath: true}, []Resolution{{Step: "reserve"}}, EffectCompensated},
		"the downstream's own":      {Entry{Value: `{}`}, nil, EffectCompensated},
		"an operator has undone it": {Entry{Value: `{}`, Expects: expects}, []Resolution{{Step: "reserve"}, {Step: "release"}}, EffectCompensated},
	} {
		test.step.Name = "reserve"
		j := workflowOf(test.step, Entry{Name: "release", Kind: KindUndo, Undoes: 1})
		if j.Resolutions = test.resolved; j.FinalEffect() != test.want {
			t.Errorf("%s: got %s, want %s", name, j.FinalEffect(), test.want)
		}
	}
}

func TestUndone_RequiresEveryCompensationOfTheStep(t *testing.T) {
	for name, test := range map[string]struct {
		next                     int // the position of the step whose compensation is pending
		resolved, finished, want bool
	}{
		"another of its own is pending":  {next: 2},
		"an earlier step's is pending":   {next: 1, want: true},
		"a worker has found no other":    {want: true},
		"resolved, and not yet replayed": {resolved: true},
		"resolved, and replayed":         {resolved: true, finished: true, want: true},
	} {
		j := workflowOf(Entry{Name: "charge"}, Entry{Name: "reserve"}, Entry{Name: "release", Kind: KindUndo, Undoes: 2})
		if j.Workflow.UndoFinished = test.finished; test.next > 0 {
			j.Plan = NextStep(handler.Step{Name: "next"}, test.next)
		}
		if test.resolved {
			j.Resolutions = []Resolution{{Step: "release"}}
		}
		if done := j.PartialUndo(); (len(done) == 0) != test.want {
			t.Errorf("%s: PartialUndo returns %q", name, done)
		}
		if j.Undone(1) != test.want || j.Compensated(1) != test.want {
			t.Errorf("%s: undone %t, compensated %t, want %t", name, j.Undone(1), j.Compensated(1), test.want)
		}
	}
}
