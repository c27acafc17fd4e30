package aging

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture/services"
)

// The usual latencies, as in bin/bench.
const cosmosLatency, busLatency, usualCall = 5 * time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond

// change is the payload of a task that changes an account.
type change struct {
	Account string        `json:"account"`
	Call    time.Duration `json:"call"`    // how long each call takes
	Retries int           `json:"retries"` // how many calls ask for a retry after a second
}

var byAccount = oneeffect.WithExclusive(func(c change) string { return c.Account })

// accountSite is a queue with two workers of 40 slots, and the usual latencies.
type accountSite struct {
	*backlogSite
	stops []func() // each stops a worker
	sent  int

	deliveries map[string]int // by task
	units      float64        // for claims and keys, without the workers' background work
	requests   int            // likewise

	mu       sync.Mutex
	calls    map[string]int // by task
	accounts map[string]*account
	overlaps int
	lastEnd  time.Time
}

// account is what the handler has seen of one key.
type account struct {
	running, ended    int
	firstEnd, lastEnd time.Time
}

func (s *accountSite) account(name string) account {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *cmp.Or(s.accounts[name], &account{})
}

func withAccounts(t *testing.T, opts []oneeffect.Option, work func(*accountSite)) {
	withBacklogSite(t, func(site *backlogSite) {
		s := &accountSite{backlogSite: site, deliveries: map[string]int{}, calls: map[string]int{}, accounts: map[string]*account{}}
		s.observe = s.count
		s.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "delay", Delay: control.Duration(cosmosLatency)})
		for _, id := range []string{"worker-1", "worker-2"} {
			for _, operation := range []string{"send", "schedule", "complete"} {
				s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: operation, Client: id}, Do: "delay", Delay: control.Duration(busLatency)})
			}
			s.stops = append(s.stops, s.start(id, opts))
		}
		s.pass(5 * time.Second)
		if work(s); s.overlaps > 0 {
			t.Errorf("%d calls overlapped with another of their account", s.overlaps)
		}
	})
}

func (s *accountSite) start(id string, opts []oneeffect.Option) (stop func()) {
	var at process.Settings
	deps := services.Connect(s.Fixture, &at, id)
	w := oneeffect.NewWorker(oneeffect.Config{
		ID: id, Queue: backlogQueue, Format: oneeffect.FormatJSON, Key: ".messageId", Type: "change", Concurrency: 40, Logger: deps.Log,
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey, CosmosTransport: deps.CosmosTransport,
		ServiceBusDialer: deps.Dial,
	})
	oneeffect.Handle(w, "change", oneeffect.Idempotent(24*time.Hour), s.call, append(opts, oneeffect.WithTimeout(61*time.Minute), oneeffect.WithBackoff(time.Second, time.Second))...)
	return s.Go(w.Run)
}

func (s *accountSite) call(_ context.Context, t oneeffect.Task[change]) (struct{}, error) {
	c := t.Payload
	s.mu.Lock()
	a := cmp.Or(s.accounts[c.Account], &account{})
	s.accounts[c.Account] = a
	if a.running++; a.running > 1 {
		s.overlaps++
	}
	s.mu.Unlock()
	time.Sleep(c.Call)
	s.mu.Lock()
	defer s.mu.Unlock()
	a.running--
	if s.calls[t.ID]++; s.calls[t.ID] <= c.Retries {
		return struct{}{}, oneeffect.RetryAfter(time.Second, nil)
	}
	s.lastEnd = time.Now()
	a.ended, a.firstEnd, a.lastEnd = a.ended+1, cmp.Or(a.firstEnd, s.lastEnd), s.lastEnd
	s.effects.Add(1)
	return struct{}{}, nil
}

func (s *accountSite) count(e control.Event) {
	switch {
	case e.Kind == "delivered":
		s.deliveries[e.CorrelationID]++
	case e.Disposition == "released": // by the SDK, between two receive calls: no worker has seen the message
		s.deliveries[e.CorrelationID]--
	case e.Key != "" && !strings.HasPrefix(e.Key, "~"), strings.HasPrefix(e.Key, "~exclusive:"), strings.HasPrefix(e.Key, "~line:"):
		if s.units += e.Charge; e.Service == "cosmos" && e.Kind == "request" {
			s.requests++
		}
	}
}

// queue sends n tasks at once, and returns the time at which it began.
func (s *accountSite) queue(n int, c change) (began time.Time) {
	began = time.Now()
	for range n {
		id := fmt.Sprint(s.sent)
		body := fmt.Appendf(nil, `{"account":%q,"call":%d,"retries":%d}`, c.Account, c.Call, c.Retries)
		s.Must(s.sender.SendMessage(s.Context(), &azservicebus.Message{MessageID: &id, CorrelationID: &id, Body: body}, nil))
		if s.sent++; s.sent%100 == 0 { // stay within the namespace's credits
			s.pass(500 * time.Millisecond)
		}
	}
	return began
}

// finish waits for n effects in all, and returns the time of the last.
func (s *accountSite) finish(n int) time.Time {
	s.untilEffects(n)
	s.pass(time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastEnd
}

func (s *accountSite) mostDeliveries() float64 {
	return float64(slices.Max(slices.Collect(maps.Values(s.deliveries))))
}

// keyItems counts the stored items of exclusive keys.
func (s *accountSite) keyItems() (n int) {
	container, err := s.CosmosSDK("reader").NewContainer(cosmos.DefaultDatabase, "claims")
	s.Must(err)
	for pager := container.NewQueryItemsPager(`SELECT c.id FROM c WHERE STARTSWITH(c.id, "~exclusive:")`, azcosmos.NewPartitionKey(), nil); pager.More(); {
		page, err := pager.NextPage(s.Context())
		s.Must(err)
		n += len(page.Items)
	}
	return n
}
