package oneeffecttest

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"

	"oneeffect/emulator/inprocess"
	"oneeffect/internal/wiring/embedded"
)

// createOutput creates a destination queue, unless a queue or topic of that name exists. It ignores errors,
// because the send that follows then reports the missing queue.
func (s *System) createOutput(name string) {
	if slices.Contains(s.outputs.all(), name) {
		return
	}
	client, closeClient, err := s.openAdmin()
	defer closeClient()
	if err != nil {
		return
	}
	properties := &admin.QueueProperties{RequiresSession: new(s.output(name).sessions)}
	if _, err := client.CreateQueue(s.ctx, name, &admin.CreateQueueOptions{Properties: properties}); err == nil {
		s.outputs.add(name)
	}
}

func (s *System) output(name string) entity {
	return entity{name: name, sessions: slices.ContainsFunc(s.options.SessionDestinations, func(listed string) bool { return strings.EqualFold(listed, name) })}
}

// openAdmin returns a management client. The caller must call closeClient, even after an error.
func (s *System) openAdmin() (client *admin.Client, closeClient func(), err error) {
	transport := inprocess.Transport(s.emulators.ServiceBus.Admin())
	client, err = admin.NewClientFromConnectionString(embedded.ConnectionString("bus.example"), &admin.ClientOptions{ClientOptions: azcore.ClientOptions{Transport: transport}})
	return client, transport.Close, err
}

// Sent returns what Workflow.Send and ProjectAndSend have sent to a queue or topic, oldest first, and without
// repeats of a MessageID. The System creates every such destination as a queue. Sent returns nothing for a queue
// or topic that the worker itself receives from.
func (s *System) Sent(queueOrTopic string) (messages []Message) {
	s.t.Helper()
	if !slices.Contains(s.outputs.all(), queueOrTopic) {
		return nil
	}
	for _, m := range s.peek(s.output(queueOrTopic), 0, math.MaxInt) {
		if !slices.ContainsFunc(messages, func(earlier Message) bool { return earlier.MessageID == m.MessageID }) {
			messages = append(messages, Message{
				Body: string(m.Body), MessageID: m.MessageID, Properties: m.ApplicationProperties,
				Subject: text(m.Subject), ContentType: text(m.ContentType), CorrelationID: text(m.CorrelationID), SessionID: text(m.SessionID),
			})
		}
	}
	return messages
}

// countSent counts the messages in all queues that workflows and projections have sent to.
func (s *System) countSent() (n int) {
	s.t.Helper()
	for _, name := range s.outputs.all() {
		n += len(s.Sent(name))
	}
	return n
}

// judgeSent checks that this run sent as many distinct messages as the run without faults (clean). It skips
// projections, which may rightly send different messages when a fault has reordered their events.
func (o *observation) judgeSent(clean *observation) *finding {
	if len(o.states) > 0 || o.sent == clean.sent {
		return nil
	}
	return &finding{problem: fmt.Sprintf("the workflow sent messages with %d MessageIDs, want %d", o.sent, clean.sent)}
}
