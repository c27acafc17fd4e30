package sim

import (
	"slices"
	"time"

	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/orchestratorsvc"
)

const (
	notifyTopic      = "finished"
	fillsNotifyTopic = "the notification topic is full"
)

const (
	checkNotice = "NOTICE" // every final status is published
	checkStall  = "STALL"  // a full notification topic delays no completion
)

func init() {
	register(feature{
		name: "notifications", chance: 0.5, steady: true, requires: []string{orchestrated}, ambient: true, stage: stageSteps,
		checks: []string{checkNotice, checkStall}, counts: []string{fillsNotifyTopic},
		generate: func(c *choice) {
			if !c.oneIn(3) {
				full := control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Entity: notifyTopic}, Do: "answer", Condition: "amqp:resource-limit-exceeded"}
				c.add(step{For: c.time(8*time.Minute, faultPhase), Kind: fillsNotifyTopic, Rule: &full})
			}
		},
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Topics = append(c.Namespace.Topics, engine.TopicConfig{Name: notifyTopic, Subscriptions: []engine.SubscriptionConfig{{Name: "listener"}}})
		},
		orchestrator: func(_ *simulation, c *orchestratorsvc.Config) { c.NotifyTopic, c.Slots = notifyTopic, 1 },
		check: func(s *simulation) {
			for _, id := range s.executions() {
				s.checkNotified(s.report(id))
			}
		},
	})
}

var notificationTypes = map[string]string{"COMPLETED": "ExecutionCompleted", "FAILED": "ExecutionFailed", "CANCELLED": "ExecutionCancelled"}

func (s *simulation) checkNotified(r taskReport) {
	if notificationTypes[r.status] == "" {
		return
	}
	s.expect(checkNotice, slices.ContainsFunc(s.h.events, func(e control.Event) bool {
		return e.Kind == "enqueued" && e.Entity == notifyTopic+"/subscriptions/listener" && e.CorrelationID == r.id && e.Subject == notificationTypes[r.status]
	}), "%s is %s without a notification", r.id, r.status)
	responded, called := s.vendor.responded[r.id]
	prompt := !s.plan.causes(azureFails) && s.plan.Morning == 0 && !s.operator.resolved[r.id] && stateOf[unrulyMiddleware](s).history(r.id, blocksLate) == nil
	if prompt && called && r.status == "COMPLETED" {
		delay := r.finishedAt.Sub(responded)
		s.expect(checkStall, delay < 5*second, "%s is COMPLETED %v after the vendor's last response", r.id, delay)
	}
}
