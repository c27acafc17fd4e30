package claim

import (
	"encoding/json/v2"
	"errors"
	"strings"
	"testing"

	"oneeffect/internal/core/journal"
)

// An erased claim has none of its task's data, and keeps its effect, fingerprints and retention (claim/C35).
func TestErase_RetainsOnlyWhatADuplicateNeeds(t *testing.T) {
	const data = `"id":"a","run":2,"fence":3,"cleanFence":3,"ttl":99,"fingerprint":"new","warning":"ADA","laterField":"ADA",
		"origin":{"consumer":"q","key":"ADA","messageId":"ADA"},"signals":[{"name":"ADA","value":"ADA"}],"attempts":[{"wait":"ADA"}],
		"repairs":[{"run":2,"fingerprint":"old","reason":"ADA","before":"ADA","after":"ADA"}],"cancellation":{"reason":"ADA"},
		"replays":[{"run":2,"by":"bo","reason":"ADA"}]`
	for state, effect := range map[string]string{
		`"COMPLETED","result":{"ref":"ADA","value":"ADA"}`:                 journal.EffectApplied,
		`"FAILED","failure":{"description":"ADA","outcome":"compensated"}`: journal.EffectCompensated,
		`"CANCELLED"`:                                journal.EffectNone,
		`"CANCELLED","steps":{"ADA":{}}`:             journal.EffectPartial,
		`"CANCELLED","accepted":{"operation":"ADA"}`: journal.EffectUnknown,
	} {
		var c Claim
		decodeErr := json.Unmarshal([]byte(`{`+data+`,"status":`+state+`}`), &c)
		c, _, stopErr := StopForErase(c, 0, Erasure{}, "operator", Policy{})
		c, write, eraseErr := Erase(c, 0, Erasure{By: "first"})
		text, err := json.Marshal(c.ForStorage())
		if err := errors.Join(decodeErr, stopErr, eraseErr, err, json.Unmarshal(text, &c), c.check()); err != nil {
			t.Fatal(state, err)
		}
		if !write || strings.Contains(string(text), "ADA") || !c.Stopped() || c.Effect() != effect || c.TTL != 99 || c.Fingerprint != "new" || c.Repairs[0].Fingerprint != "old" || c.Replays[0].By != "bo" {
			t.Errorf("%s becomes %s", state, text)
		}
		if _, write, err := Erase(c, 0, Erasure{By: "second"}); write || err != nil {
			t.Errorf("%s: a repeat writes, or fails with %v", state, err)
		}
	}
}

// An erase does not cancel a task that is running or waiting (claim/C35).
func TestErase_RejectsAnUnfinishedTask(t *testing.T) {
	if _, write, err := StopForErase(Claim{Status: StatusInProgress, Released: true}, 0, Erasure{}, "operator", Policy{}); write || !errors.Is(err, ErrUnfinished) {
		t.Errorf("write %t, error %v", write, err)
	}
}

// An erase ends no task that may be half done, unless an operator has cancelled it (claim/C35).
func TestErase_RejectsAHalfDoneTask(t *testing.T) {
	for effect, want := range map[string]error{
		journal.EffectPartial: ErrHalfDone, journal.EffectUnknown: ErrHalfDone, journal.EffectNone: nil, journal.EffectCompensated: nil,
	} {
		c := Claim{Status: StatusFailed, Journal: journal.Journal{Failure: &journal.Failure{Outcome: effect}}}
		if _, write, err := StopForErase(c, 0, Erasure{}, "operator", Policy{}); write != (want == nil) || !errors.Is(err, want) {
			t.Errorf("%s: write %t, error %v", effect, write, err)
		}
		c.CancelRequested = true
		if _, write, err := StopForErase(c, 0, Erasure{}, "operator", Policy{}); !write || err != nil {
			t.Errorf("%s, after a cancel: write %t, error %v", effect, write, err)
		}
	}
}
