package oneeffecttest

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
)

// countLookups fails every DNS query without sending it. The test must not be parallel.
func countLookups(t *testing.T) *atomic.Int32 {
	var lookups atomic.Int32
	original := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = original })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		lookups.Add(1)
		return nil, errors.New("the test has no network")
	}}
	// The first DNS lookup creates channels that all later ones share, so it must run outside a synctest bubble.
	_, _ = net.DefaultResolver.LookupHost(t.Context(), "bus.example")
	lookups.Store(0)
	return &lookups
}

// Requests to the Service Bus management API must go to the emulator, and not to the network. A worker makes such
// a request when it finds an overdue claim and its queue has many scheduled messages.
func TestRun_KeepsManagementRequestsOffTheNetwork(t *testing.T) {
	lookups := countLookups(t)
	var logs strings.Builder
	Run(t, Options{
		Config: oneeffect.Config{Format: oneeffect.FormatJSON, Type: "t", Key: ".messageId", Logger: slog.New(slog.NewTextHandler(&logs, nil))},
		Register: func(w *oneeffect.Worker) {
			oneeffect.HandleWorkflow(w, "t", func(wf *oneeffect.Workflow[int]) (string, error) {
				wf.Sleep("pause", 10*time.Minute)
				return "", nil
			})
		},
	}, func(_ *testing.T, s *System) {
		s.Send(Message{Body: "1"})
		time.Sleep(time.Minute)
		sender, err := s.bus.NewSender(s.entities[0].name, nil)
		s.must(err)
		timer := s.peek(s.entities[0], 0, 1)[0]
		s.must(sender.CancelScheduledMessages(s.ctx, []int64{*timer.SequenceNumber}, nil))
		for range 20 {
			_, err := sender.ScheduleMessages(s.ctx, slices.Repeat([]*azservicebus.Message{{Body: []byte("2")}}, 100), time.Now().Add(24*time.Hour), nil)
			s.must(err)
		}
		time.Sleep(35 * time.Minute)
	})
	if n := lookups.Load(); n > 0 || !strings.Contains(logs.String(), `msg="overdue claims"`) || strings.Contains(logs.String(), "may be wrong") {
		t.Errorf("%d DNS queries; the log:\n%s", n, &logs)
	}
}
