package servicebus

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"golang.org/x/sync/errgroup"

	"oneeffect/internal/backoff"
	"oneeffect/internal/concurrency"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// A message is stranded if it arrived between two receive calls, and the SDK's release
// failed. No receiver has it, so it would stay locked for a lock duration (S1).

// strandedMessages passes their lock tokens from a client's connections to its receivers.
type strandedMessages struct {
	mu     sync.Mutex
	tokens map[string]chan [16]byte // by entity, in lower case
	closed map[string][][16]byte    // likewise: the unsettled messages of the link that closed last

	releasing sync.Map // the delivery tags that are being released
}

func (s *strandedMessages) of(entity string) chan [16]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	entity = strings.ToLower(entity)
	if s.tokens[entity] == nil {
		s.tokens[entity] = make(chan [16]byte, concurrency.MaxParked)
	}
	return s.tokens[entity]
}

// reordered converts between a lock token and its delivery tag, which has the byte order of a .NET Guid.
func reordered(id [16]byte) [16]byte {
	slices.Reverse(id[:4])
	slices.Reverse(id[4:6])
	slices.Reverse(id[6:8])
	return id
}

// Stranded implements amqpfilter.Observer.
func (s *strandedMessages) Stranded(entity string, tag [16]byte) {
	select {
	case s.of(entity) <- reordered(tag):
	default: // its lock expires
	}
}

// Closed implements amqpfilter.Observer.
func (s *strandedMessages) Closed(entity string, tags [][16]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed[strings.ToLower(entity)] = tags
}

// release makes abandoning a message on its link a release, until done is called.
func (s *strandedMessages) release(token [16]byte) (done func()) {
	s.releasing.Store(reordered(token), true)
	return func() { s.releasing.Delete(reordered(token)) }
}

// Releases implements amqpfilter.Observer.
func (s *strandedMessages) Releases(tag [16]byte) bool {
	_, ok := s.releasing.Load(tag)
	return ok
}

// linkClosed reports whether the link of a message has closed. A receive call that has messages does not
// report that. The next call and a settlement would then each open a link, and the SDK would forget one
// of them with its credit.
func (s *strandedMessages) linkClosed(entity string, m *azservicebus.ReceivedMessage) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.closed[strings.ToLower(entity)], reordered(m.LockToken))
}

// maxReturning limits the links on which a receiver abandons stranded messages.
const maxReturning = 16

// returnStranded abandons stranded messages until the receiver has stopped and none is left.
func (r *receiveLoop) returnStranded(work context.Context) {
	tokens := r.Client.stranded.of(r.entity)
	var returning errgroup.Group
	returning.SetLimit(maxReturning)
	for !r.isStopping() || len(tokens) > 0 {
		select {
		case token := <-tokens:
			returning.Go(func() error {
				r.abandonStranded(work, token)
				return nil
			})
		case <-r.stopping:
		}
	}
	_ = returning.Wait() // none returns an error
}

// strandedBackoff does not grow, because a task is waiting.
var strandedBackoff = backoff.Policy{Min: throttledWait, Max: throttledWait, Late: 0.5}

// abandonStranded tries for one lock duration, or until the grace period expires. It uses its own
// link, because the receive loop may replace the others.
func (r *receiveLoop) abandonStranded(work context.Context, token [16]byte) {
	r.Log.LogAttrs(work, slog.LevelWarn, "Service Bus did not take back an unhandled message, usually because of throttling; abandoning it, which counts as a delivery")
	l, err := r.openLink()
	if err != nil {
		return // the client is closed
	}
	defer closeWithin(work, r.SettleTimeout, l.sdk)
	d := &lockedMessage{sdk: &azservicebus.ReceivedMessage{LockToken: token}}
	for start := time.Now(); ; {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(work), r.SettleTimeout)
		err = r.settleByToken(ctx, l, d, delivery.Abandon, delivery.Redeliver())
		cancel()
		if err == nil || errors.Is(err, errLockLost) {
			return
		}
		if time.Since(start) >= r.LockDuration || message.Pause(work, strandedBackoff.Delay(0)) != nil {
			r.Log.LogAttrs(work, slog.LevelWarn, "an unhandled message was not abandoned, and is redelivered when its lock expires", slog.Any("err", err))
			return
		}
	}
}
