package sim

import (
	"net/http"
	"time"

	brokeremulator "oneeffect/emulator/servicebus"
)

// shortLock is the feature that shortens the message lock. Workers derive their lease from the lock, so calls
// and most faults then outlast the lease.
const shortLock = "short-lock"

const (
	outOfCredits   = "broker: the namespace is out of credits"
	splitsClaims   = "the partitions split"
	rejectsPatches = "store: rejects patch conditions"
)

// lastingThrottle is how long Service Bus throttling continues after the other faults. Throttling must end at some
// point: with a few credits a second, the operator cannot remove a dead letter that is behind dozens of others.
const lastingThrottle = 30 * time.Minute

// rejections are the statuses with which Cosmos DB may reject an unsupported feature, such as a conditional patch.
var rejections = []int{http.StatusBadRequest, http.StatusInternalServerError, http.StatusPreconditionFailed, http.StatusNotImplemented}

type deploymentPlan struct {
	Credits     int // the namespace's throttling credits per second
	RejectForms int // the HTTP status with which Cosmos DB rejects requests such as a conditional patch; see Fixture.RejectForms
}

func init() {
	register(feature{
		name: "replicas", chance: 0.25, steady: true, ambient: true,
		generate: func(c *choice) {
			c.plan.Workers = oneOf(c, 2, 2, 3, 3, 3, 4, 5)
			c.plan.Orchestrators *= oneOf(c, 1, 2, 2, 3)
		},
	})
	register(feature{name: shortLock, chance: 0.08, steady: true, ambient: true})
	// This feature throttles the namespace by credits, as the Standard tier of Service Bus does.
	register(feature{
		name: "credits", chance: 0.08, causes: azureFails, ambient: true, stage: stageSteps, counts: []string{outOfCredits},
		// Allow 2 to 6 credits per second for every eight tasks. For comparison, one task costs five credits.
		generate: func(c *choice) { planning[deploymentPlan](c).Credits = (2 + c.IntN(5)) * max(len(c.plan.Specs), 8) / 8 },
		entities: func(p *plan, c *brokeremulator.Config) { c.Credits = planned[deploymentPlan](p).Credits },
		resume:   func(s *simulation) { time.AfterFunc(lastingThrottle, s.ServiceBus.EndThrottling) },
		check: func(s *simulation) {
			for _, e := range s.h.events {
				if e.Kind == "throttled" {
					s.count(outOfCredits)
				}
			}
		},
	})
	register(feature{
		name: "rejected-forms", chance: 0.13, steady: true, ambient: true, counts: []string{rejectsPatches},
		generate: func(c *choice) { planning[deploymentPlan](c).RejectForms = oneOf(c, rejections...) },
		start: func(s *simulation) {
			s.RejectForms(planned[deploymentPlan](s.plan).RejectForms)
			s.count(rejectsPatches)
		},
	})
	register(feature{
		name: "partition-splits", chance: 0.15, stage: stageSteps, counts: []string{splitsClaims},
		generate: func(c *choice) { c.add(step{At: c.time(0, 12*time.Minute), Kind: splitsClaims}) },
		actions: map[string]func(*simulation, step){splitsClaims: func(s *simulation, st step) {
			s.split("claims", "executions")
			s.actedOnRunning(st.Feature)
			s.count(st.Kind)
		}},
	})
}

func (s *simulation) split(containers ...string) {
	for _, container := range containers {
		if err := s.Cosmos.Split("oneeffect", container, 2); err != nil {
			s.reportProblem(err.Error())
		}
	}
}

// pace returns the simulation's lock duration, lease and other timing settings.
func (p *plan) pace() pace {
	pace := fastPace
	if p.has(shortLock) {
		pace.lock, pace.lease, pace.publish = 15*time.Second, 0, 0
	}
	return pace
}
