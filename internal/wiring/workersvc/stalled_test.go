package workersvc_test

import (
	"net/http"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/fleet/registry"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

func TestRegistration_ShowsAStallAndItsCause(t *testing.T) {
	for name, c := range map[string]struct {
		fault        control.Rule
		within       time.Duration
		state, cause string
	}{
		"no receiver role": {
			control.Rule{Match: control.Match{Client: "a", Service: "servicebus", Operation: "attach", Entity: "orders"}, Do: "answer", Condition: "amqp:unauthorized-access"},
			70 * time.Second, registry.StateStalled, "not receiving & orders",
		},
		"claims cannot be created": {
			control.Rule{Match: control.Match{Client: "a", Operation: "create"}, Do: "answer", Status: http.StatusForbidden},
			12 * time.Minute, registry.StateStalled, "403",
		},
		"every complete is rejected": {
			control.Rule{Match: control.Match{Client: "a", Operation: "complete"}, Do: "answer", Condition: "amqp:unauthorized-access"},
			7 * time.Minute, registry.StateStalled, "complete:",
		},
		"every lock is lost": {
			control.Rule{Match: control.Match{Client: "a", Operation: "complete"}, Do: "answer", Condition: "com.microsoft:message-lock-lost"},
			7 * time.Minute, registry.StateStalled, "the lock is lost",
		},
		"no Cosmos DB role": {
			control.Rule{Match: control.Match{Client: "a", Service: "cosmos"}, Do: "answer", Status: http.StatusForbidden},
			registry.LiveFor + time.Second, registry.StateLost, "Cosmos DB role",
		},
	} {
		t.Run(name, func(t *testing.T) {
			withOrders(t, func(t *testing.T, f *fixture.Fixture) {
				tool := services.Open(f, "tool")
				startShipping(f, "a")
				time.Sleep(time.Second)
				rule := f.Arm(c.fault)
				// An open link is not authorised again. Detach it, so that the worker attaches and meets the fault.
				if c.fault.Match.Operation == "attach" {
					f.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "deliver"}, Do: "detach", Condition: c.fault.Condition, Times: 1})
				}
				sendOrders(f, 1)
				time.Sleep(c.within)
				if w := report(f, tool).Workers[0]; w.State != c.state || !prose.Names(w.Cause, c.cause) {
					t.Errorf("%s: %q, want %s: %q", w.State, w.Cause, c.state, c.cause)
				}
				f.Disarm(rule)
				if c.fault.Match.Operation == "complete" {
					// The redelivered task is a duplicate, so handling it does not count as finished work. The worker
					// is reported as stalled until its failures are too old to count, so wait longer.
					time.Sleep(5 * time.Minute)
				}
				time.Sleep(7 * time.Minute)
				if w := report(f, tool).Workers[0]; w.State != registry.StateLive || w.Cause != "" || completed(f) == 0 {
					t.Errorf("after the repair: %s: %q, %d completed", w.State, w.Cause, completed(f))
				}
			})
		})
	}
}

func TestRegistration_OccasionalLostLocksAreNoStall(t *testing.T) {
	withOrders(t, func(t *testing.T, f *fixture.Fixture) {
		tool := services.Open(f, "tool")
		startShipping(f, "a")
		for i := range 5 { // after the first, these are duplicates: no work finishes
			f.Arm(control.Rule{Match: control.Match{Client: "a", Service: "servicebus", Operation: "complete"}, Do: "lose-lock", Times: 2})
			sendOrders(f, 1)
			time.Sleep(3 * time.Minute)
			if w := report(f, tool).Workers[0]; w.State != registry.StateLive || f.Log.Count("not settled") != 2*(i+1) {
				t.Fatalf("%s: %q after %d lost locks, want live after %d", w.State, w.Cause, f.Log.Count("not settled"), 2*(i+1))
			}
		}
	})
}
