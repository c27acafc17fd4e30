package queues_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

// redeploy replaces the worker with one that handles every message type.
func (s *shop) redeploy(configure func(*workersvc.Config)) {
	s.stopWorker()
	_, s.stopWorker = services.StartWorker(s.Fixture, "worker", func(c *workersvc.Config, _ *process.Deps) {
		c.Queue, c.EventsTopic, c.Format, c.Key, c.Type, c.HandlersFile = "orders", "", "json", ".body.id", "ship", ""
		c.Handlers = []*handler.Handler{s.carrier.handler()}
		s.Deploying("orders", c.Format, c.Key, c.TypeFrom)
		configure(c)
		s.Deploying("orders", c.Format, c.Key, c.TypeFrom)
	})
	time.Sleep(time.Minute)
	var err error
	s.op.Fleet, err = s.db.Fleet(s.Context())
	s.Must(err)
}

// Invariant deadletter/O15.
func TestResend_UnderAnotherType(t *testing.T) {
	for _, id := range []string{"00000000-0000-4000-8000-%012d", "message-%d"} {
		inShop(t, false, func(t *testing.T, s *shop) {
			typed := func(prefix, key string, n int) *azservicebus.Message {
				m := order(key)
				m.MessageID, m.Subject = new(fmt.Sprintf(id, n)), new(prefix+fmt.Sprintf(id, n))
				return m
			}
			record := func(messageType string) {
				s.Must(s.db.Finder().AddScopes(t.Context(), []registry.Scope{{Consumer: "orders", Type: messageType}}))
			}
			// Release 0.8.0 has completed order a.
			earlier := *typed("Placed ", "a", 0).Subject
			c := claim.Claim{ID: decoder.ClaimID("orders", earlier, "a"), Status: claim.StatusCompleted, TTL: 86400, Fingerprint: "f", Origin: &claim.Origin{Consumer: "orders", Type: earlier, Key: "a"}}
			_, err := s.db.Claims().Record(c.ID).Create(t.Context(), c)
			s.Must(err)
			record(earlier)

			s.redeploy(func(*workersvc.Config) {})
			s.send("orders", typed("Placed ", "a", 1), typed("Cancelled ", "a", 2), typed("Placed ", "b", 3))
			s.redeploy(func(c *workersvc.Config) { c.TypeFrom = `.subject | split(" ")[0]` })
			resend := s.letters()[0]
			for _, o := range []deadletter.ReplayOptions{fixed, asserted, {Body: []byte(`{"id":"c"}`)}} {
				if err := resend.CheckReplay(o); err == nil || !strings.Contains(err.Error(), c.ID+", COMPLETED") {
					t.Errorf("replay with %+v: %v", o, err)
				}
			}
			if resend.Text(delivery.PropertyKey) != "a" || resend.Effect() != "unknown" || s.letters()[2].Effect() != "none" {
				t.Errorf("got the properties %v and the effect %q", resend.Properties, resend.Effect())
			}

			s.redeploy(func(*workersvc.Config) {})
			inert := tasks.Action{Selection: tasks.Selection{Filter: deadletter.Filter{Verdict: deadletter.Inert}}}
			s.wantProgress(deadletter.Progress{Total: 3, Done: 2, Skipped: 1})(s.op.Replay(t.Context(), inert, fixed))
			time.Sleep(time.Minute)

			for n := range registry.MaxScopes {
				record(*typed("Placed ", "", 100+n).Subject)
			}
			for _, m := range s.letters() {
				if m.Effect() != "unknown" || m.CheckReplay(fixed) == nil || m.CheckReplay(asserted) != nil || !strings.Contains(m.Why, "downstream") {
					t.Errorf("with a full record: effect %q, because %s", m.Effect(), m.Why)
				}
			}
		})
	}
}

// The producer may have begun to put ids into its types after the first message (deadletter/O15).
func TestResend_OfATypeWithoutAnID(t *testing.T) {
	for _, id := range []string{"00000000-0000-4000-8000-%012d", "%032d", "message-%d"} {
		inShop(t, false, func(t *testing.T, s *shop) {
			typed := func(subject, key string, n int) *azservicebus.Message {
				m := order(key)
				m.MessageID = new(fmt.Sprintf(id, n))
				m.Subject = new(strings.Replace(subject, "ID", *m.MessageID, 1))
				return m
			}
			s.redeploy(func(*workersvc.Config) {})
			s.send("orders", typed("Order.Placed", "a", 0))
			resends := []string{"Order.Placed/ID", "Order.Placed-ID", "Order.PlacedID", "ID Order.Placed", "Order.ID.Placed", "Order.Placed for ID"}
			for n, subject := range resends {
				s.send("orders", typed(subject, "a", 1+n))
			}
			s.send("orders", typed("Order.Cancelled/ID", "a", 8), typed("Order.Placed/ID", "b", 9))
			s.redeploy(func(c *workersvc.Config) { c.TypeFrom = `"placed"` })
			letters := s.letters()[1:] // the first is that of the original, which the carrier has rejected
			if len(letters) != len(resends)+2 {
				t.Fatalf("got %d dead letters", len(letters))
			}
			for n, m := range letters {
				if err := m.CheckReplay(fixed); (err != nil) != (n < len(resends)) || m.CheckReplay(asserted) != nil {
					t.Errorf("the replay of message %d returns %v, and with an assertion %v", n, err, m.CheckReplay(asserted))
				}
			}

			// A task that has run since the deployment counts too, unless the replay would find its claim.
			s.redeploy(func(c *workersvc.Config) { c.TypeFrom = ".subject" })
			s.send("orders", typed("Order.Placed", "b", 10))
			if s.letters()[len(letters)].CheckReplay(fixed) == nil {
				t.Error("order b would run under a second type")
			}
			s.redeploy(func(c *workersvc.Config) { c.TypeFrom = `.subject | split("/")[0]` })
			s.Must(s.letters()[len(letters)].CheckReplay(fixed))
		})
	}
}

// Another event may have a type that only looks like a resend's. It runs once, after an assertion (deadletter/O15).
func TestResend_AnotherEventRunsAfterAnAssertion(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		const placed, placedAgain = `{"id":"a","n":1}`, `{"id":"a","n":2}`
		s.redeploy(func(*workersvc.Config) {})
		s.send("orders", &azservicebus.Message{Subject: new("Placed"), Body: []byte(placed)})
		s.send("orders", &azservicebus.Message{Subject: new("PlacedAgain/00000000-0000-4000-8000-000000000001"), Body: []byte(placedAgain)})
		s.redeploy(func(c *workersvc.Config) { c.TypeFrom = `.subject | split("/")[0]` })
		var second tasks.Action
		second.IDs = []string{s.letters()[1].ID}

		s.wantProgress(deadletter.Progress{Total: 1, Skipped: 1})(s.op.Replay(t.Context(), second, fixed))
		time.Sleep(time.Minute)
		if got := s.carrier.counts(); !maps.Equal(got, map[string]int{placed: 1}) {
			t.Fatalf("without an assertion, got the calls %v", got)
		}
		s.wantProgress(deadletter.Progress{Total: 1, Done: 1})(s.op.Replay(t.Context(), second, asserted))
		time.Sleep(time.Minute)
		if got := s.carrier.counts(); !maps.Equal(got, map[string]int{placed: 1, placedAgain: 1}) {
			t.Errorf("with an assertion, got the calls %v", got)
		}
	})
}

// After a rollback has removed -type-from, the message of an unfinished task looks like its resend (deadletter/O15).
func TestResend_OfAnUnfinishedTaskNamesTheLostFlag(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		s.redeploy(func(*workersvc.Config) {})
		s.Must(s.db.Finder().AddScopes(t.Context(), []registry.Scope{{Consumer: "orders", Type: "Placed"}}))
		tasksByKey := []struct {
			key            string
			status         claim.Status
			typeFrom, lost bool
		}{{"a", claim.StatusInProgress, true, true}, {"b", claim.StatusCompleted, true, false}, {"c", claim.StatusInProgress, false, false}}
		for _, task := range tasksByKey {
			origin := claim.Origin{Consumer: "orders", Type: "Placed", Key: task.key, TypeFrom: task.typeFrom}
			c := claim.Claim{ID: decoder.ClaimID("orders", "Placed", task.key), Status: task.status, TTL: 86400, Fingerprint: "f", Origin: &origin}
			_, err := s.db.Claims().Record(c.ID).Create(t.Context(), c)
			s.Must(err)
			m := order(task.key)
			m.Subject = new("Placed/00000000-0000-4000-8000-000000000001")
			s.send("orders", m)
		}
		for i, task := range tasksByKey {
			if m := s.letters()[i]; strings.Contains(m.Why, "-type-from") != task.lost || m.CheckReplay(fixed) == nil {
				t.Errorf("%+v: got the advice %q, and the replay returns %v", task, m.Why, m.CheckReplay(fixed))
			}
		}
		s.redeploy(func(c *workersvc.Config) { c.TypeFrom = `.subject | split("/")[0]` })
		s.Must(s.letters()[0].CheckReplay(fixed))
	})
}

// Of several tasks with its key, the one that restricts a message most decides, in any order of their types (deadletter/O15).
func TestResend_OfSeveralTasks(t *testing.T) {
	const withID = "Order.Placed/00000000-0000-4000-8000-00000000000"
	for _, c := range []struct {
		other, want string
		replayable  bool // with an assertion
	}{
		{withID + "1", "a type with another id", false},
		{"Order", "-type-from", true},
		{"Placed", "-type-from", true},
	} {
		for _, types := range [][]string{{"Order.Placed", c.other}, {c.other, "Order.Placed"}} {
			inShop(t, false, func(t *testing.T, s *shop) {
				s.redeploy(func(*workersvc.Config) {})
				for _, messageType := range types {
					origin := claim.Origin{Consumer: "orders", Type: messageType, Key: "a"}
					task := claim.Claim{ID: decoder.ClaimID("orders", messageType, "a"), Status: claim.StatusCompleted, TTL: 86400, Fingerprint: "f", Origin: &origin}
					if messageType != c.other {
						origin.TypeFrom, task.Status = true, claim.StatusInProgress
					}
					_, err := s.db.Claims().Record(task.ID).Create(t.Context(), task)
					s.Must(err)
					s.Must(s.db.Finder().AddScopes(t.Context(), []registry.Scope{{Consumer: "orders", Type: messageType}}))
				}
				resend := order("a")
				resend.Subject = new(withID + "2")
				s.send("orders", resend)
				if m := s.letters()[0]; !strings.Contains(m.Why, c.want) || (m.CheckReplay(asserted) == nil) != c.replayable {
					t.Errorf("%q: got the advice %q, and an asserted replay returns %v", types, m.Why, m.CheckReplay(asserted))
				}
			})
		}
	}
}

// With -strict-key, release 0.8.0 dead-letters a resend without looking for its claim.
func TestResend_DeadLetterOfAnEarlierRelease(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		s.redeploy(func(c *workersvc.Config) { c.Key, c.AllowNullKeyParts = `"\(.body.id)-\(.body.part)"`, true })
		const original = `{"id":"a","part":null}`
		s.send("orders", &azservicebus.Message{Body: []byte(original)})
		old := s.rollBack()
		for _, body := range []string{original, `{"id":"a","part":null,"sentAt":1}`, `{"id":"b","part":null}`} {
			m := &azservicebus.Message{Body: []byte(body)}
			m.ApplicationProperties = map[string]any{delivery.PropertyOriginalID: "resend"}
			old.reject(m, message.InvalidMessage)
		}
		for i, want := range []deadletter.ResendKind{deadletter.ResendFound, deadletter.ResendOrOther, deadletter.NoResend} {
			if m := s.letters()[i+1]; m.Resend.Kind != want || (m.Repairable() != nil) != (want == deadletter.ResendFound) {
				t.Errorf("%s: got %+v, want the kind %d", m.Body, m.Resend, want)
			}
		}
		if m, err := s.op.Letter(t.Context(), tasks.Selection{Tasks: []tasks.Ref{{Key: "a-null"}}}); err != nil || m.Claim == nil {
			t.Errorf("the key does not select the failed task's own dead letter: %v", err)
		}
	})
}
