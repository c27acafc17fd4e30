package sim

import (
	"encoding/json"
	"strings"
)

const (
	checkOvertakes = "OVERTAKES" // checks that a session's ordered messages first reach the queue in commit order
	resendsOrdered = "an ordered message is sent twice"
)

// orderedState is what the processes of the feature "ordered-outbox" have committed to Cosmos DB.
type orderedState struct {
	applied   map[string]bool // the ids of the batches that were committed
	revisions map[string]int  // the revision number that the projection has stored, by partition key
	unsent    map[string]bool // the ids of the outbox entries that are not sent yet
}

func (s *simulation) orderedState() orderedState {
	state := orderedState{map[string]bool{}, map[string]int{}, map[string]bool{}}
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	for _, c := range s.h.commits {
		for _, v := range c.versions {
			if v.container != draftsContainer && v.container != editionsContainer {
				continue
			}
			var document struct {
				Customer        string
				State           int
				OneeffectOutbox struct{ MessageID string }
			}
			switch _ = json.Unmarshal(v.text, &document); { // fails harmlessly for a deleted item
			case strings.HasPrefix(v.id, "edit-"):
				state.applied[v.id] = true
			case v.id == "item":
				state.revisions[document.Customer] = document.State
			case document.OneeffectOutbox.MessageID != "":
				state.unsent[v.id] = true
			default:
				delete(state.unsent, v.id)
			}
		}
	}
	return state
}

// checkOrdered checks that messages reached their queues in the order in which their batches were committed.
func (s *simulation) checkOrdered() {
	state, first := s.orderedState(), s.firstEnqueued()
	follows := func(later, earlier string) {
		s.expect(checkOvertakes, first[later] == 0 || first[earlier] != 0 && first[earlier] < first[later],
			"%s (event %d) overtook %s (event %d)", later, first[later], earlier, first[earlier])
	}
	for _, c := range stateOf[orderedRun](s).commits {
		for i, session := range editSessions {
			id := c.messageID(i)
			s.expect(checkDelivered, first[id] != 0 || !state.applied[c.id] && !c.succeeded, "%s was committed, but not sent", id)
			s.expect(checkPhantom, first[id] == 0 || state.applied[c.id], "%s was sent, but not committed", id)
			for j, other := range editSessions {
				if other != session {
					continue
				}
				if j < i {
					follows(id, c.messageID(j))
				}
				for _, earlier := range c.after {
					follows(id, earlier.messageID(j))
				}
			}
		}
	}
	for draft, last := range state.revisions {
		s.expect(checkDelivered, first[revisionID(draft, last)] != 0, "%s was committed, but not sent", revisionID(draft, last))
		for n := 1; n < last; n++ {
			follows(revisionID(draft, n+1), revisionID(draft, n))
		}
	}
}

// firstEnqueued returns, by MessageId, the position in the event log at which a message first reached the queue
// "edits" or "revisions".
func (s *simulation) firstEnqueued() map[string]uint64 {
	first := map[string]uint64{}
	for _, e := range s.h.events {
		switch {
		case e.Kind != "enqueued" || e.Entity != edits && e.Entity != revisions:
		case first[e.Key] == 0:
			first[e.Key] = e.Seq
		default:
			s.count(resendsOrdered)
		}
	}
	return first
}
