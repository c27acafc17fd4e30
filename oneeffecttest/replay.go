package oneeffecttest

import (
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
)

// replayAsAdvised replays the tasks that have failed because of the injected fault and are reported as safe to replay,
// oldest first. It returns what it observes afterwards, or nil if there are no such tasks.
func (s *System) replayAsAdvised(o, clean *observation) (after *observation) {
	s.t.Helper()
	// Do not replay if the test's downstream counts even reads, such as GETs, as effects. A replay that only reads
	// again would seem to repeat an effect.
	if o.countsReads() {
		return nil
	}
	for _, c := range o.claims {
		if c.Replay(s.hub.Now()) != claim.ReplaySafe || c.InDoubt() || sameEnd(c, findClaim(clean.claims, c.ID)) {
			continue
		}
		if c.HasStaleRead() || o.orderedKey(c) != "" && exclusive.LostPlace(&c) || failedBehindFailure(c, o.claims) { // a worker would refuse the run, or it might wait in vain
			continue
		}
		if !s.replay(c, o.scenario) {
			return nil
		}
		finished := s.await(func() bool { return findClaim(s.claims(), c.ID).Run > c.Run && s.drained() })
		after = s.observe(o.scenario, o.fault)
		if after.finished, after.replayed = finished, true; !finished {
			break
		}
	}
	return after
}

// replay requests the next run of a task. It returns false if the task's message is not known.
func (s *System) replay(c claim.Claim, scenario Scenario) bool {
	s.t.Helper()
	if c.Origin == nil {
		s.post("replay", "/v1/executions/"+url.PathEscape(c.ID)+"/replay", []byte(`{"reason":"crash test"}`), http.StatusOK)
		return true
	}
	if c.Parent != nil {
		return s.replayChild(c)
	}
	m, found := scenario.messageOf(c)
	if s.started.Properties[delivery.PropertyOriginalID] == c.ID {
		m, found = s.started, true
		m.MessageID = c.ID
	} else if !found {
		m, found = s.deadStart(c)
	}
	if found {
		properties := map[string]any{delivery.PropertyRun: strconv.Itoa(c.Run + 1)}
		maps.Copy(properties, m.Properties)
		m.Properties = properties
		target := s.entities[0]
		// Like taskctl, replay a subscription's message to its retry queue.
		if retries := scenario.Config.RetryQueue; target.subscription != "" && retries != "" {
			target = entity{name: retries}
		}
		s.send(target.name, m.toSDK())
	}
	return found
}

// deadStart returns the message of a task that a handler has started, from its dead letter.
func (s *System) deadStart(c claim.Claim) (Message, bool) {
	s.t.Helper()
	for _, e := range s.entities {
		for _, m := range s.peek(e, azservicebus.SubQueueDeadLetter, math.MaxInt) {
			if p := m.ApplicationProperties; p[delivery.PropertyStart] != nil && p[delivery.PropertyOriginalID] == c.ID {
				properties := map[string]any{delivery.PropertyStart: p[delivery.PropertyStart], delivery.PropertyHandler: c.TaskType, delivery.PropertyOriginalID: c.ID}
				return Message{MessageID: c.ID, Subject: text(m.Subject), Body: string(m.Body), Properties: properties}, true
			}
		}
	}
	return Message{}, false
}

// messageOf returns the message that has created a claim.
func (s Scenario) messageOf(c claim.Claim) (Message, bool) {
	same := slices.DeleteFunc(s.numbered(), func(m Message) bool { return m.MessageID != c.Origin.MessageID })
	if len(same) != 1 {
		return Message{}, false
	}
	return same[0], true
}
