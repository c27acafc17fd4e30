package sim

import (
	"slices"
	"strings"
)

// signalRepeats is the feature that sends accepted signals again, like a webhook sender that has missed the
// response.
const signalRepeats = "signal-repeats"

// checkRepeat names the check that an accepted signal succeeds when it is sent again with the same key, unless a repair
// has made its task forget it. Another check, checkSignal, requires that it is stored only once.
const checkRepeat = "REPEAT"

const (
	repeatsNextRound = "a signal is repeated after a Continue has removed it"
	repeatsAfterEnd  = "a signal is repeated after its task has ended"
)

// signalRepeater records the occasion on which each signal was last repeated: repeatsNextRound or repeatsAfterEnd.
// Only the operator's goroutine uses it.
type signalRepeater struct{ done map[int]string }

func init() {
	register(feature{
		name: signalRepeats, chance: 0.4, requires: []string{signalling}, checks: []string{checkRepeat}, counts: []string{repeatsNextRound, repeatsAfterEnd},
		start: func(s *simulation) { stateOf[signalRepeater](s).done = map[int]string{} },
		round: func(s *simulation) bool {
			for n, sent := range stateOf[signalSender](s).all() {
				if !sent.accepted.IsZero() && !sent.superseded && !s.isClosed(sent.Task) && !s.cancelledUnderNewType(sent) {
					s.repeatSignal(n, sent)
				}
			}
			return false
		},
	})
}

func (s *simulation) repeatSignal(n int, sent sentSignal) {
	done, occasion := stateOf[signalRepeater](s).done, repeatsAfterEnd
	if r := s.report(sent.Task); r.repairAllowed && s.plan.has(repairs) {
		return // the task may have been repaired, and a repaired task ignores earlier signals
	} else if !s.ended(r) {
		occasion = repeatsNextRound
		if c := s.h.claim(s.claimID(sent.Task)); c == nil || c.doc == nil || !slices.Contains(c.doc.earlier, sent.Value) {
			return
		}
	}
	if done[n] == occasion {
		return
	}
	done[n] = occasion
	s.actedOn(signalRepeats, sent.Task)
	s.count(occasion)
	succeeded := s.signal(n)
	refusal := stateOf[signalSender](s).all()[n].refusal
	// The repeat may fail without a rejection if Azure has faults, or if the worker that sends it is restarting.
	unavailable := refusal == "" && (s.plan.causes(azureFails) || !s.recovered.Load())
	// A lagging Cosmos DB replica may still show the claim as failed, as it was before the signal.
	stale := s.plan.claimsLag() && !s.recovered.Load()
	// A success would tell the sender that the repaired workflow has the signal.
	forgotten := s.precedesRepair(sent) && strings.Contains(refusal, "another key")
	s.expect(checkRepeat, succeeded || unavailable || stale || forgotten, "%s: %s of %s fails: %s", occasion, sent.Value, sent.Task, refusal)
}
