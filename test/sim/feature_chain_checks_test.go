package sim

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"oneeffect/outbox"
)

// The checks of the feature "chain" (see feature_chain_test.go). The feature also uses two general checks. checkOnce
// fails if an order is counted twice or sent under two MessageIds, and checkEnds if an outbox entry is left over.
const (
	checkDelivered = "DELIVERED" // a message from a committed outbox batch reaches every queue on its way
	checkPhantom   = "PHANTOM"   // no message of an uncommitted batch is sent
	checkTold      = "TOLD"      // a batch was applied if Commit succeeded, and was not if Commit reported a rejection
)

const (
	commitSucceeds  = "a commit succeeds"
	commitIsLost    = "a commit fails and was not applied"
	commitIsUnknown = "a commit fails and was applied"
	commitConflicts = "a repeated request is rejected"
	sendsTwice      = "a message is sent twice by the role "
	killsStage      = "a kill in the role "
)

var chainCounts = []string{
	commitSucceeds, commitIsLost, commitIsUnknown, commitConflicts, brokerIsDown, losesRequest,
	sendsTwice + producer, sendsTwice + counter, sendsTwice + approver, killsStage + producer, killsStage + counter, killsStage + approver,
}

// chainState is the final content of the containers "orders" and "totals", which the feature "chain" writes.
type chainState struct {
	stored  map[string]string // for each order, the id of the request that stored it
	totals  map[string]int    // for each customer, the number of orders that the projection has counted
	entries map[string]bool   // the outbox entries that still exist
}

// chainState rebuilds the content of the containers "orders" and "totals" from the recorded Cosmos DB writes. It
// decodes them without the product's types.
func (s *simulation) chainState() chainState {
	state := chainState{map[string]string{}, map[string]int{}, map[string]bool{}}
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	for _, c := range s.h.commits {
		for _, v := range c.versions {
			if v.container != ordersContainer && v.container != totalsContainer || strings.HasPrefix(v.id, "r:") {
				continue
			}
			var document struct {
				Customer, Request string
				State             int
			}
			switch _ = json.Unmarshal(v.text, &document); { // a deleted item has no text to decode, so ignore the error
			case strings.HasPrefix(v.id, "order-"):
				state.stored[v.id] = document.Request
			case v.id == "item":
				state.totals[document.Customer] = document.State
			case v.text == nil:
				delete(state.entries, v.container+"/"+v.id)
			default:
				state.entries[v.container+"/"+v.id] = true
			}
		}
	}
	return state
}

// checkChain checks that each outbox batch that Cosmos DB committed had its messages sent, and that no message of
// an uncommitted batch was sent.
func (s *simulation) checkChain() {
	state, sent, totals := s.chainState(), s.sentByStage(), map[string]int{}
	s.expect(checkEnds, len(state.entries) == 0, "%d outbox entries are left", len(state.entries))
	for _, r := range stateOf[chainRun](s).requests {
		committed := state.stored[r.For] == r.Request
		s.checkCommit(r, committed, state)
		for role, correlation := range map[string]string{producer: r.Request, counter: r.Request, approver: r.For} {
			ids := sent[role+" "+correlation]
			if committed {
				s.expect(checkDelivered, len(ids) > 0 || role != producer && s.plan.has(failover), "%s was committed, but no %s sent it on", r.For, role)
				s.expect(checkOnce, len(ids) <= 1, "the %s sent %s under %d MessageIds", role, r.For, len(ids))
			} else if role != approver {
				s.expect(checkPhantom, len(ids) == 0, "%s of %s was not committed, but the %s sent it", r.Request, r.For, role)
			}
		}
		if committed {
			totals[r.Customer]++
		}
	}
	// A total may be too low after a failover, which loses the messages in the queues.
	for customer, want := range totals {
		got := state.totals[customer]
		s.expect(checkOnce, got == want || got < want && s.plan.has(failover), "the projection counts %d orders of %s, want %d", got, customer, want)
	}
}

// sentByStage returns the MessageIds that each kind of process in the feature "chain" has sent to the next queue. The
// map's key is "<role> <correlation id>", where the role is producer, counter or approver.
func (s *simulation) sentByStage() map[string]map[string]bool {
	sent := map[string]map[string]bool{}
	next := map[string]string{producer: placed, counter: counted, approver: s.plan.taskEntities()[0]}
	alone := !slices.ContainsFunc(s.features, func(f *feature) bool { return f.name != chain && f.causes&azureFails != 0 })
	for _, e := range s.h.events {
		role := roleOf(e.Client)
		switch {
		case e.Kind == "dead-lettered" && (e.Entity == placed || e.Entity == counted) && alone:
			s.expect(checkEnds, false, "%s was dead-lettered in %s: %s", e.CorrelationID, e.Entity, e.Reason)
		case e.Kind == "ended" && next[roleOf(e.Key)] != "":
			s.count(killsStage + roleOf(e.Key))
		// Count only sends to the next queue. A retry in the consumer's own queue rightly has a new MessageId.
		case (e.Kind == "enqueued" || e.Kind == "duplicate-dropped") && e.Entity == next[role]:
			at := role + " " + e.CorrelationID
			if sent[at] == nil {
				sent[at] = map[string]bool{}
			} else if sent[at][e.Key] {
				s.count(sendsTwice + role)
			}
			sent[at][e.Key] = true
		}
	}
	return sent
}

func (s *simulation) checkCommit(r chainRequest, committed bool, state chainState) {
	rejected := errors.Is(r.err, outbox.ErrRejected)
	s.expect(checkTold, committed && !rejected || !committed && r.err != nil, "the commit of %s returned %v, and applied is %t", r.For, r.err, committed)
	switch {
	case r.err == nil:
		s.count(commitSucceeds)
	case committed:
		s.count(commitIsUnknown)
	case rejected && state.stored[r.For] != "":
		s.count(commitConflicts)
	default:
		s.count(commitIsLost)
	}
}
