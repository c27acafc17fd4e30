package cli

import (
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
)

// enqueue sends a message with a session to a queue or topic.
func (s *system) enqueue(entity string) {
	sender, err := s.ServiceBusSDK("producer").NewSender(entity, nil)
	s.Must(err)
	s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{SessionID: new("s")}, nil))
}

func TestBacklog_InARetryQueue(t *testing.T) {
	t.Parallel()
	s := startExisting(t)
	s.register("w1", registry.Setup{Topic: "sales", Subscription: "shipping", RetryQueue: "retry", Format: "json"})
	s.enqueue("retry")
	s.Hub.Jump(30*time.Minute + 2*time.Second) // a little extra, because the clock of Cosmos DB has whole seconds
	wantAge := func(line string, code int) {
		t.Helper()
		if got := taskctl(t, s.env, line); got.code != code || !regexp.MustCompile(`sales/subscriptions/shipping.* 30m\d`).MatchString(got.out+got.errOut) {
			t.Errorf("%s: %+v, want exit code %d and a backlog of 30 minutes", line, got, code)
		}
	}
	wantAge("smoke", command.ExitFailed)
	s.enqueue("sales") // a new message in the subscription must not hide the old one in the retry queue
	wantAge("workers", command.ExitOK)
}

func TestBacklog_WithSessions(t *testing.T) {
	t.Parallel()
	s := startSystem(t, func(c *broker.Config) {
		c.Queues = []broker.QueueConfig{{Name: "ordered", RequiresSession: true}}
		c.Topics = []broker.TopicConfig{{Name: "sales", Subscriptions: []broker.SubscriptionConfig{{Name: "shipping", RequiresSession: true}}}}
	}, "")
	s.expect(t, "setup --claims-only", command.ExitOK, "claims")
	s.register("w1", registry.Setup{Queue: "ordered", Format: "json"})
	s.register("w2", registry.Setup{Topic: "sales", Subscription: "shipping", Format: "json"})
	for entity, smoke := range map[string]string{"ordered": "smoke --queue ordered", "sales": "smoke --topic sales --subscription shipping"} {
		s.expectOnly(t, smoke, command.ExitOK, "active", "1 active")
		s.enqueue(entity)
		s.expect(t, smoke, command.ExitOK, "sessions & 1 active")
	}
	s.Hub.Jump(30 * time.Minute)
	s.expect(t, "workers", command.ExitOK, "ordered & sessions & 1 active", "shipping & sessions & 1 active")
	s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "admin-read"}, Do: "answer", Status: http.StatusUnauthorized})
	s.expect(t, "workers", command.ExitOK, "sessions", "Manage")
}
