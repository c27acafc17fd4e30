package main

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
)

// known records whether an operation took effect. It is unknown until the client receives a response.
type known int

const (
	no known = iota
	unknown
	yes
)

// fate is the expected state of a message in the queue "work", based on the responses that clients received.
type fate struct {
	id        string
	sent      known
	scheduled bool
	gone      known // whether the message was completed or cancelled
	dead      known
	deferred  known
	count     uint32 // acknowledged abandons and deferrals
	failing   bool   // an abandon or deferral has had no response
	number    int64  // the message's sequence number, once a client has seen it
	held      *azservicebus.ReceivedMessage
}

// ledger records the Service Bus responses that clients have received across all restarts.
type ledger struct {
	t     *testing.T
	begun time.Time

	mu      sync.Mutex
	work    map[string]*fate
	batches [][]*fate        // batches sent since ledger.audit last checked the stored messages
	news    map[string]known // IDs sent to the topic "news"
	once    map[string]known // IDs sent twice to the queue "once"
	older   []string         // some IDs sent to the queue "once" before the last kill
	state   int              // last acknowledged session state
	asked   int              // last session state sent
	settled int              // number of acknowledged settlements
	markers int
	there   int // number of messages that ledger.audit last found in the queue "work"

	// renewed counts the locks renewed after a restart. resolved counts the messages that were checked after an
	// operation on them got no response.
	renewed, resolved int
}

func newLedger(t *testing.T) *ledger {
	return &ledger{t: t, begun: time.Now(), work: make(map[string]*fate), news: make(map[string]known), once: make(map[string]known)}
}

// counts returns how often the test reached each situation, such as a deferred message or a missing response.
func (l *ledger) counts() map[string]int {
	counts := map[string]int{
		"messages": len(l.work), "published": len(l.news), "sent twice": len(l.once), "states": l.state,
		"settled": l.settled, "locks found again": l.renewed, "answers missing": l.resolved,
	}
	for _, m := range l.work {
		for what, is := range map[string]bool{
			"completed or cancelled": m.gone == yes, "dead": m.dead == yes, "deferred": m.deferred == yes,
			"failed": m.count > 0, "scheduled": m.scheduled && m.gone == no,
		} {
			if counts[what] += 0; is {
				counts[what]++
			}
		}
	}
	return counts
}

func (l *ledger) begin(id string) *fate {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := &fate{id: id, sent: unknown}
	l.work[id] = m
	return m
}

// answered calls the function with l's mutex held.
func (l *ledger) answered(enter func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	enter()
}

func (l *ledger) together(all []*fate) { l.answered(func() { l.batches = append(l.batches, all) }) }

func (l *ledger) publishing(id string) { l.answered(func() { l.news[id] = unknown }) }

func (l *ledger) sendingOnce(id string) { l.answered(func() { l.once[id] = unknown }) }

// lastOnce returns the IDs of some messages that were sent before the emulator was last killed, to the queue with
// duplicate detection ("once"). sendTwice sends them again, to check that the detection survives a restart.
func (l *ledger) lastOnce() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.older
}

func (l *ledger) nextState() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asked++
	return l.asked
}

// received validates and records a delivery. A delivery proves that the message's send succeeded, even if the send
// was not acknowledged.
func (l *ledger) received(r *azservicebus.ReceivedMessage) *fate {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.work[r.MessageID]
	switch {
	case m == nil:
		l.t.Errorf("received %s, which nobody has sent", r.MessageID)
		return nil
	case m.gone == yes, m.dead == yes, m.deferred == yes, m.scheduled:
		l.t.Errorf("received %s, which is settled: %+v", m.id, *m)
	case m.held != nil:
		l.t.Errorf("received %s, which is locked until %v", m.id, m.held.LockedUntil)
	// The message was redelivered before its abandon was acknowledged, so m.count does not include that abandon yet.
	case m.failing && r.DeliveryCount == m.count+2:
	case r.DeliveryCount <= m.count || r.DeliveryCount > m.count+1 && !l.late():
		l.t.Errorf("received %s as delivery %d, want %d", m.id, r.DeliveryCount, m.count+1)
	}
	m.sent, m.number, m.count = yes, *r.SequenceNumber, r.DeliveryCount-1
	return m
}

// late reports whether the test has run long enough for message locks to expire. If the emulator is killed while it
// delivers a message, the message can be locked although no client received it. The expiry of that lock raises the
// delivery count without the test's knowledge, so the checks then accept higher counts.
func (l *ledger) late() bool { return time.Since(l.begun) > 4*time.Minute }

// crowded reports whether senders should stop. Without a limit, checking all messages would take longer after each
// restart.
func (l *ledger) crowded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.there > 3_000
}

// someHeld returns up to 20 messages that were left locked.
func (l *ledger) someHeld() (taken []*fate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.work {
		if m.held != nil && len(taken) < 20 {
			taken = append(taken, m)
		}
	}
	return taken
}

// place is a peeked message and whether it is in the dead-letter queue.
type place struct {
	dead bool
	m    *azservicebus.ReceivedMessage
}

// audit checks the stored messages against the recorded responses. For an operation that had no response, it
// records the outcome that it finds.
func (l *ledger) audit(v *victim) {
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	c := v.client("auditor")
	defer func() { _ = c.Close(ctx) }()
	l.awaitRelay(ctx, v, c)
	found := make(map[string][]place)
	live, dead := l.receiver(c.NewReceiverForQueue("work", nil)), l.receiver(c.NewReceiverForQueue("work", &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter}))
	for _, m := range l.all(ctx, live) {
		found[m.MessageID] = append(found[m.MessageID], place{false, m})
	}
	for _, m := range l.all(ctx, dead) {
		found[m.MessageID] = append(found[m.MessageID], place{true, m})
	}
	l.there = len(found)
	for id := range found {
		if l.work[id] == nil {
			l.t.Errorf("%s is there and was never sent", id)
		}
	}
	l.auditBatches(found)
	for _, m := range l.work {
		l.auditOne(m, found[m.id])
		if m.held == nil {
			continue
		}
		if err := live.RenewMessageLock(ctx, m.held, nil); err != nil {
			l.t.Errorf("%s was locked until %v, and the lock is not there: %v", m.id, m.held.LockedUntil, err)
		}
		l.renewed++
	}
	l.auditRest(ctx, c)
}

// awaitRelay waits until the queue "relay" has forwarded all its messages to "work". Forwarding preserves order,
// so it sends a marker message and waits for that.
func (l *ledger) awaitRelay(ctx context.Context, v *victim, c *azservicebus.Client) {
	l.markers++
	m := l.begin(fmt.Sprintf("marker-%d", l.markers))
	s, err := c.NewSender("relay", nil)
	if err == nil {
		err = s.SendMessage(ctx, newMessage(m.id), nil)
	}
	if err == nil {
		err = v.await(ctx, func(e control.Event) bool { return e.Kind == "enqueued" && e.Entity == "work" && e.Key == m.id })
	}
	if err != nil {
		l.t.Fatalf("send through the relay: %v", err)
	}
	m.sent = yes
}

func (l *ledger) receiver(r *azservicebus.Receiver, err error) *azservicebus.Receiver {
	if err != nil {
		l.t.Fatal(err)
	}
	return r
}

// all peeks every message.
func (l *ledger) all(ctx context.Context, r *azservicebus.Receiver) (all []*azservicebus.ReceivedMessage) {
	for from := int64(0); ; {
		got, err := r.PeekMessages(ctx, 250, &azservicebus.PeekMessagesOptions{FromSequenceNumber: &from})
		if err != nil {
			l.t.Fatalf("peek: %v", err)
		}
		if len(got) == 0 {
			return all
		}
		all = append(all, got...)
		from = *got[len(got)-1].SequenceNumber + 1
	}
}

// auditBatches checks that each batch was enqueued completely or not at all.
func (l *ledger) auditBatches(found map[string][]place) {
	for _, batch := range l.batches {
		there := 0
		for _, m := range batch {
			if m.gone == no && len(found[m.id]) > 0 || m.gone != no {
				there++
			}
		}
		if there != 0 && there != len(batch) {
			l.t.Errorf("%d of the batch from %s are there", there, batch[0].id)
		}
	}
	l.batches = nil
}

func (l *ledger) auditOne(m *fate, found []place) {
	before := *m
	fail := func(format string, args ...any) {
		l.t.Helper()
		l.t.Errorf("%s %s; the client knows %+v", m.id, fmt.Sprintf(format, args...), before)
	}
	if len(found) > 1 {
		fail("is there %d times", len(found))
		return
	}
	if m.sent == unknown || m.gone == unknown || m.dead == unknown || m.deferred == unknown || m.failing {
		l.resolved++
	}
	if len(found) == 0 {
		if m.sent == yes && m.gone == no {
			fail("is lost")
		}
		// Record the message as completed, even if its send failed. A later audit then fails if the message appears.
		m.sent, m.gone, m.held = yes, yes, nil
		return
	}
	p := found[0]
	if m.gone == yes {
		fail("is back")
		return
	}
	m.sent, m.gone = yes, no
	if m.dead == yes && !p.dead || m.dead == no && p.dead && m.count+1 < 10 && !l.late() {
		fail("is in the dead letters: %t", p.dead)
	}
	if !p.dead && m.number != 0 && *p.m.SequenceNumber != m.number {
		fail("has number %d", *p.m.SequenceNumber)
	}
	count := p.m.DeliveryCount - 1
	if count < m.count || (count > m.count+1 || count > m.count && !m.failing) && !l.late() {
		fail("has failed %d times", count)
	}
	deferred := p.m.State == azservicebus.MessageStateDeferred
	if (m.deferred == yes) != deferred && m.deferred != unknown && !p.dead {
		fail("is in state %v", p.m.State)
	}
	if m.scheduled != (p.m.State == azservicebus.MessageStateScheduled) {
		fail("is in state %v", p.m.State)
	}
	m.dead, m.deferred, m.count, m.failing = no, no, count, false
	if p.dead {
		m.dead = yes
	}
	if deferred {
		m.deferred = yes
	}
}

// auditRest checks the topic, the queue with duplicate detection, and the session state.
func (l *ledger) auditRest(ctx context.Context, c *azservicebus.Client) {
	ids := func(r *azservicebus.Receiver) map[string]int {
		counts := make(map[string]int)
		for _, m := range l.all(ctx, r) {
			counts[m.MessageID]++
		}
		return counts
	}
	left := ids(l.receiver(c.NewReceiverForSubscription("news", "left", nil)))
	right := ids(l.receiver(c.NewReceiverForSubscription("news", "right", nil)))
	for id, sent := range l.news {
		if n := left[id]; n != right[id] || n > 1 || n == 0 && sent == yes {
			l.t.Errorf("%s is %d times on the left and %d times on the right, and was sent: %d", id, n, right[id], sent)
		} else if n == 0 {
			delete(l.news, id)
		} else {
			l.news[id] = yes
		}
	}
	once := ids(l.receiver(c.NewReceiverForQueue("once", nil)))
	l.older = nil
	for id, sent := range l.once {
		switch n := once[id]; {
		case n > 1 || n == 0 && sent == yes:
			l.t.Errorf("%s is %d times in a queue without duplicates, and was sent: %d", id, n, sent)
		case n == 0:
			delete(l.once, id)
		case len(l.older) < 10:
			l.older = append(l.older, id)
		}
	}
	r, err := c.AcceptSessionForQueue(ctx, "steps", "s", nil)
	if err != nil {
		l.t.Fatalf("accept the session: %v", err)
	}
	defer func() { _ = r.Close(ctx) }()
	text, err := r.GetSessionState(ctx, nil)
	state, _ := strconv.Atoi(string(text)) // 0 if there is none
	if err != nil || state < l.state || state > l.asked {
		l.t.Errorf("the session's state is %q, %v, and %d was answered and %d asked for", text, err, l.state, l.asked)
	}
	l.state = state
}
