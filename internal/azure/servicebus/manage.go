package servicebus

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"
	"github.com/sosodev/duration"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/message"
)

// Entity holds the settings of a queue, or of a subscription and its topic. Unknown settings
// are zero.
type Entity struct {
	Name               string
	Lock               time.Duration
	MaxDelivery        int
	TTL                time.Duration // for a subscription, the shorter of its own and its topic's time to live
	DeadLetterExpired  bool
	DetectsDuplicates  bool
	DuplicateWindow    time.Duration
	MaxMessage         int // in bytes; zero means the tier's limit
	RequiresSession    bool
	Forwards           bool
	ForwardsDead       bool // the entity forwards its dead letters
	ForwardsDeadTo     string
	Partitioned        bool
	Unordered          bool // the subscription's topic has SupportOrdering set to false
	DisabledForReceive bool
	DeleteAfterIdle    time.Duration // AutoDeleteOnIdle when creating an entity; zero means five minutes, the minimum
}

// CheckOrder returns why the entity does not number its messages in the order in which they were sent, and the fix, or nil.
func (e Entity) CheckOrder() error {
	switch {
	case e.Partitioned:
		return fmt.Errorf("%s is partitioned, so its messages have no common order: use an entity without partitions", e.Name)
	case e.Unordered:
		return fmt.Errorf("the topic of %s lacks SupportOrdering, so it may reorder messages: run az servicebus topic update --enable-ordering true", e.Name)
	}
	return nil
}

// Manager reads entity settings and queue lengths, and creates temporary entities. It requires
// management rights.
type Manager struct {
	sdk      *admin.Client
	emulator bool
}

// Manage creates a manager without any I/O.
func Manage(o Options) (*Manager, error) {
	if err := o.check(); err != nil {
		return nil, fmt.Errorf("create Service Bus management client: %w", err)
	}
	options := &admin.ClientOptions{ClientOptions: azcore.ClientOptions{
		Transport: o.Management, Telemetry: policy.TelemetryOptions{ApplicationID: o.ApplicationID},
	}}
	m := Manager{emulator: o.usesEmulator()}
	if m.emulator {
		options.APIVersion = emulatorAPIVersion
	}
	var err error
	if o.ConnectionString == "" {
		m.sdk, err = admin.NewClient(o.Namespace, o.Credential, options)
	} else {
		if o.Management == nil && m.emulator {
			options.Transport = emulatorTransport{new(net.Dialer).DialContext}
		}
		m.sdk, err = admin.NewClientFromConnectionString(o.ConnectionString, options)
	}
	if err != nil {
		return nil, fmt.Errorf("create Service Bus management client: %w", err)
	}
	return &m, nil
}

// Queue reads a queue's properties from the management API.
func (m *Manager) Queue(ctx context.Context, name string) (Entity, error) {
	response, err := m.sdk.GetQueue(ctx, name, nil)
	if err := translateRead("read queue "+name, response, err); err != nil {
		return Entity{}, err
	}
	var errs []error
	p := response.QueueProperties
	e := Entity{
		Name: name, Lock: parseDuration(p.LockDuration, &errs), MaxDelivery: int(nullable.Value(p.MaxDeliveryCount)), TTL: parseDuration(p.DefaultMessageTimeToLive, &errs),
		DeadLetterExpired: nullable.Value(p.DeadLetteringOnMessageExpiration), DetectsDuplicates: nullable.Value(p.RequiresDuplicateDetection),
		DuplicateWindow: parseDuration(p.DuplicateDetectionHistoryTimeWindow, &errs), MaxMessage: int(nullable.Value(p.MaxMessageSizeInKilobytes)) << 10,
		RequiresSession: nullable.Value(p.RequiresSession), Forwards: nullable.Value(p.ForwardTo) != "", DisabledForReceive: disabled(p.Status),
		ForwardsDead: nullable.Value(p.ForwardDeadLetteredMessagesTo) != "", ForwardsDeadTo: entityName(p.ForwardDeadLetteredMessagesTo), Partitioned: nullable.Value(p.EnablePartitioning),
	}
	return e, errors.Join(errs...)
}

// Subscription reads a topic and one of its subscriptions.
func (m *Manager) Subscription(ctx context.Context, topic, name string) (Entity, error) {
	parent, err := m.sdk.GetTopic(ctx, topic, nil)
	if err := translateRead("read topic "+topic, parent, err); err != nil {
		return Entity{}, err
	}
	return m.subscription(ctx, topic, name, parent.TopicProperties)
}

// SubscriptionAlone reads a subscription's settings but not its topic's, so it needs no permission on the topic. In the
// result, the topic's settings are zero. So is TTL, which is the shorter of the topic's and the subscription's.
func (m *Manager) SubscriptionAlone(ctx context.Context, topic, name string) (Entity, error) {
	return m.subscription(ctx, topic, name, admin.TopicProperties{})
}

// MaxMessage returns the size limit of a message to a queue or topic, in bytes, or 0 if Service Bus reports none.
func (m *Manager) MaxMessage(ctx context.Context, queueOrTopic string) (int, error) {
	if queue, err := m.Queue(ctx, queueOrTopic); err == nil && queue.MaxMessage > 0 { // the SDK reads a topic as a queue without settings
		return queue.MaxMessage, nil
	}
	topic, err := m.sdk.GetTopic(ctx, queueOrTopic, nil)
	if err := translateRead("read queue or topic "+queueOrTopic, topic, err); err != nil {
		return 0, err
	}
	return int(nullable.Value(topic.MaxMessageSizeInKilobytes)) << 10, nil
}

// CheckTopic returns message.ErrNotFound if the topic does not exist.
func (m *Manager) CheckTopic(ctx context.Context, topic string) error {
	response, err := m.sdk.GetTopic(ctx, topic, nil)
	return translateRead("read topic "+topic, response, err)
}

func (m *Manager) subscription(ctx context.Context, topic, name string, t admin.TopicProperties) (Entity, error) {
	response, err := m.sdk.GetSubscription(ctx, topic, name, nil)
	if err := translateRead("read subscription "+topic+"/"+name, response, err); err != nil {
		return Entity{}, err
	}
	var errs []error
	p := response.SubscriptionProperties
	e := Entity{
		Name: topic + "/" + name, Lock: parseDuration(p.LockDuration, &errs), MaxDelivery: int(nullable.Value(p.MaxDeliveryCount)),
		TTL:               min(parseDuration(t.DefaultMessageTimeToLive, &errs), parseDuration(p.DefaultMessageTimeToLive, &errs)),
		DeadLetterExpired: nullable.Value(p.DeadLetteringOnMessageExpiration), DetectsDuplicates: nullable.Value(t.RequiresDuplicateDetection),
		DuplicateWindow: parseDuration(t.DuplicateDetectionHistoryTimeWindow, &errs), MaxMessage: int(nullable.Value(t.MaxMessageSizeInKilobytes)) << 10,
		RequiresSession: nullable.Value(p.RequiresSession), Forwards: nullable.Value(p.ForwardTo) != "", DisabledForReceive: disabled(p.Status),
		ForwardsDead: nullable.Value(p.ForwardDeadLetteredMessagesTo) != "", ForwardsDeadTo: entityName(p.ForwardDeadLetteredMessagesTo), Partitioned: nullable.Value(t.EnablePartitioning),
		Unordered: t.SupportOrdering != nil && !*t.SupportOrdering,
	}
	return e, errors.Join(errs...)
}

// MakeQueue creates a queue that Service Bus deletes when it is idle.
func (m *Manager) MakeQueue(ctx context.Context, e Entity) error {
	_, err := m.sdk.CreateQueue(ctx, e.Name, &admin.CreateQueueOptions{Properties: &admin.QueueProperties{
		LockDuration: isoDuration(e.Lock), MaxDeliveryCount: new(int32(e.MaxDelivery)), DefaultMessageTimeToLive: isoDuration(e.TTL),
		DeadLetteringOnMessageExpiration: &e.DeadLetterExpired, RequiresDuplicateDetection: &e.DetectsDuplicates,
		DuplicateDetectionHistoryTimeWindow: isoDuration(e.DuplicateWindow), AutoDeleteOnIdle: e.autoDelete(),
	}})
	return translateManagement("create queue "+e.Name, err)
}

// MakeTopic creates a topic that Service Bus deletes when it is idle, and its subscription e.
func (m *Manager) MakeTopic(ctx context.Context, topic string, e Entity) error {
	_, err := m.sdk.CreateTopic(ctx, topic, &admin.CreateTopicOptions{Properties: &admin.TopicProperties{
		DefaultMessageTimeToLive: isoDuration(e.TTL), AutoDeleteOnIdle: e.autoDelete(),
	}})
	if err == nil {
		_, err = m.sdk.CreateSubscription(ctx, topic, e.Name, &admin.CreateSubscriptionOptions{Properties: &admin.SubscriptionProperties{
			LockDuration: isoDuration(e.Lock), MaxDeliveryCount: new(int32(e.MaxDelivery)), DefaultMessageTimeToLive: isoDuration(e.TTL),
			DeadLetteringOnMessageExpiration: &e.DeadLetterExpired, RequiresSession: &e.RequiresSession,
		}})
	}
	return translateManagement("create topic "+topic, err)
}

func (e Entity) autoDelete() *string { return isoDuration(max(e.DeleteAfterIdle, 5*time.Minute)) }

// isoDuration formats d as an ISO 8601 duration. For zero it returns nil, so that Service Bus uses its default.
func isoDuration(d time.Duration) *string {
	if d == 0 {
		return nil
	}
	return new(duration.FromTimeDuration(d).String())
}

// DeleteTopic deletes a topic and its subscriptions.
func (m *Manager) DeleteTopic(ctx context.Context, name string) error {
	_, err := m.sdk.DeleteTopic(ctx, name, nil)
	return translateManagement("delete topic "+name, err)
}

// DeleteQueue deletes a queue.
func (m *Manager) DeleteQueue(ctx context.Context, name string) error {
	_, err := m.sdk.DeleteQueue(ctx, name, nil)
	return translateManagement("delete queue "+name, err)
}

// translateRead is like translateManagement, but for a read. The SDK reports a missing entity as a nil response.
func translateRead[Response any](op string, response *Response, err error) error {
	if err == nil && response == nil {
		return fmt.Errorf("%s: %w", op, message.ErrNotFound)
	}
	return translateManagement(op, err)
}

// translateManagement wraps a management error in one of the errors of package message.
func translateManagement(op string, err error) error {
	failure, ok := errors.AsType[*azcore.ResponseError](err)
	switch {
	case err == nil:
		return nil
	case ok && failure.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s: %w", op, message.ErrNotFound)
	case ok && (failure.StatusCode == http.StatusTooManyRequests || failure.StatusCode == http.StatusServiceUnavailable):
		return fmt.Errorf("%s: %w: %w: %w", op, message.ErrUnknown, ErrThrottled, err)
	case ok && failure.StatusCode < http.StatusInternalServerError:
		return fmt.Errorf("%s: %w: %w", op, message.ErrRefused, err)
	}
	return fmt.Errorf("%s: %w: %w", op, message.ErrUnknown, err)
}

func disabled(s *admin.EntityStatus) bool {
	return s != nil && *s != admin.EntityStatusActive && *s != admin.EntityStatusSendDisabled
}

// maxDuration caps a duration. Service Bus reports "never" as about 30,000 years, which overflows
// time.Duration.
const maxDuration = 100_000 * 24 * time.Hour

func parseDuration(text *string, errs *[]error) time.Duration {
	if text == nil {
		return 0
	}
	d, err := duration.Parse(*text)
	if err != nil {
		*errs = append(*errs, fmt.Errorf("parse duration %q: %w", *text, err))
		return 0
	}
	if d.Years > 0 || d.Days+d.Weeks*7+d.Months*31 > maxDuration.Hours()/24 {
		return maxDuration
	}
	return d.ToTimeDuration()
}

// emulatorAPIVersion is the latest version of the management API that Microsoft's emulator is known to accept.
const emulatorAPIVersion = "2021-05"

// Microsoft's emulator serves management on a port of its own. Ours uses the AMQP port.
const emulatorManagementPort = "5300"

// emulatorTransport sends management requests to an emulator over plain HTTP. The SDK itself supports only HTTPS.
type emulatorTransport struct {
	dial func(ctx context.Context, network, address string) (net.Conn, error)
}

func (t emulatorTransport) Do(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = "http"
	host, port := r.URL.Hostname(), r.URL.Port()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: t.dial}
	if port == "" || port == emulatorPort {
		transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			brief, cancel := context.WithTimeout(ctx, 2*time.Second) // a firewall may silently drop packets to this port
			defer cancel()
			if conn, err := t.dial(brief, network, net.JoinHostPort(host, emulatorManagementPort)); err == nil {
				return conn, nil
			}
			return t.dial(ctx, network, net.JoinHostPort(host, emulatorPort))
		}
	}
	return transport.RoundTrip(r)
}
