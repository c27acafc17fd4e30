package evidence

import (
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/message"
)

// Class classifies the record, for example as Applied or Duplicate, from its observations alone (evidence/V2).
func (r Record) Class() Class {
	switch {
	case r.Kind == KindCell && r.Cell != nil:
		return verdict(slices.Contains(r.Cell.Expected, r.Cell.Observed))
	case r.Kind == KindPreflight && r.Preflight != nil:
		return verdict(r.Preflight.Holds)
	case r.Kind == KindProbe && r.Probe != nil && len(r.Probe.Subject) > 0:
		return classOfSubject(r.Probe.Subject)
	case r.Kind == KindProbe:
		return classify(r.Fields)
	}
	return ""
}

func verdict(holds bool) Class {
	if holds {
		return Held
	}
	return Broken
}

// classOfSubject classifies the JSON record that a probe has tested for completeness (Probe.Subject). It returns
// Incomplete if that record lacks any of the ten required Fields, and Unclassified otherwise.
func classOfSubject(text []byte) Class {
	var subject Fields
	if message.Decode(text, &subject) == nil && len(subject.Missing()) > 0 {
		return Incomplete
	}
	return Unclassified
}

// classify decides what happened to an event, such as Applied or Duplicate, from the stored state before and after
// each delivery. It shares no logic with the projector. If the projector reported something else, the result is
// Unclassified.
func classify(f Fields) Class {
	var sent *Sent
	var states []State
	for _, o := range f.Evidence.LocalObservations {
		if o.Sent != nil {
			sent = o.Sent
		}
		if o.State != nil {
			states = append(states, *o.State)
		}
	}
	if sent == nil || len(states) < 2 || len(f.DeliveryAttempt) == 0 ||
		sent.EventKey != f.EventKey || sent.Entity != f.BusinessEntity || sent.Version != f.Version {
		return Unclassified
	}
	last := f.DeliveryAttempt[len(f.DeliveryAttempt)-1]
	if torn(*sent, states) {
		// A repeated effect is expected only from the deliberately faulty consumer. That consumer is recognised by two
		// signs: it reports no class, and it was killed in its first delivery.
		if last.Reported != "" || f.DeliveryAttempt[0].Ended != Killed {
			return Unclassified
		}
		return NonAtomic
	}
	if effects := countEffects(*sent, states); effects < 0 || effects > 1 {
		return Unclassified
	}
	if !last.acknowledged() {
		return Unclassified // the message will be redelivered, so the outcome is not final
	}
	class := step(*sent, states[len(states)-2], states[len(states)-1], last)
	if class != last.Reported {
		return Unclassified
	}
	return class
}

// Killed is what os.ProcessState.String returns for a process that SIGKILL terminated.
const Killed = "signal: killed"

// acknowledged reports whether the delivery ended for good: the message was completed or dead-lettered, or
// the webhook responded with 200 or 409.
func (a Attempt) acknowledged() bool {
	return a.Ended == "complete" || a.Ended == "dead-letter" || strings.HasPrefix(a.Ended, "200 ") || strings.HasPrefix(a.Ended, "409 ")
}

// step classifies the last attempt by comparing the stored state before and after it.
func step(sent Sent, before, after State, last Attempt) Class {
	stood, stands := before.receipt(sent.EventKey), after.receipt(sent.EventKey)
	same := before.sameEntity(after)
	switch {
	case stands == nil:
		return Unclassified
	case stood == nil && stands.Digest == sent.Digest && stands.Outcome == "applied":
		if sent.Version > before.Version && after.Version == sent.Version && after.has(sent, before) && stands.Found == before.Version {
			return Applied
		}
	case stood == nil && stands.Digest == sent.Digest && stands.Outcome == "stale":
		if same && sent.Version <= before.Version && stands.Found == before.Version {
			return Stale
		}
	case stood == nil || *stood != *stands || !same:
		return Unclassified
	case stands.Digest != sent.Digest:
		return Conflict
	// The last attempt is a duplicate if an earlier delivery wrote the receipt. That was either another message, or an
	// earlier delivery of the same message.
	case last.ID != stands.Delivery || last.Count > 1:
		return Duplicate
	}
	return Unclassified
}

// torn reports whether the states show a non-atomic write: at some point the event had changed the stock but had no
// receipt, and by the end it had changed the stock more than once.
func torn(sent Sent, states []State) bool {
	if sent.Delta == 0 {
		return false
	}
	bare := false
	for i := range states[1:] {
		before, after := states[i], states[i+1]
		bare = bare || after.Stock-before.Stock == sent.Delta && after.receipt(sent.EventKey) == nil
	}
	first, last := states[0], states[len(states)-1]
	change := last.Stock - first.Stock
	return bare && change%sent.Delta == 0 && change/sent.Delta > 1
}

// countEffects counts how often the event took effect across all attempts. It returns -1 if the entity
// changed in a way that the event does not explain.
func countEffects(sent Sent, states []State) int {
	effects := 0
	for i := range states[1:] {
		before, after := states[i], states[i+1]
		switch {
		case before.sameEntity(after):
		case after.has(sent, before):
			effects++
		default:
			return -1
		}
	}
	return effects
}

// has reports whether s is the result of applying the sent event to the given earlier state.
func (s State) has(sent Sent, before State) bool {
	if sent.Content != "" {
		return s.Content == sent.Content
	}
	return sent.Delta != 0 && s.Stock == before.Stock+sent.Delta
}

func (s State) sameEntity(other State) bool {
	return s.Version == other.Version && s.Stock == other.Stock && s.Content == other.Content
}

// receipt returns the receipt for key, or nil unless there is exactly one.
func (s State) receipt(key string) *ReceiptSeen {
	var found *ReceiptSeen
	for i := range s.Receipts {
		if s.Receipts[i].Key == key {
			if found != nil {
				return nil
			}
			found = &s.Receipts[i]
		}
	}
	return found
}

// String describes the state in one line.
func (s State) String() string {
	what := "nothing"
	switch {
	case s.Content != "":
		what = fmt.Sprintf("%s at version %d", s.Content, s.Version)
	case s.Version > 0:
		what = fmt.Sprintf("stock %d at version %d", s.Stock, s.Version)
	}
	if len(s.Receipts) == 1 {
		return what + ", 1 receipt"
	}
	return fmt.Sprintf("%s, %d receipts", what, len(s.Receipts))
}
