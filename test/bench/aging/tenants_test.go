package aging

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/inprocess"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/fleet/admission"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
	"oneeffect/measure"
	"oneeffect/test/fixture/services"
)

const tenantSlots, tenantLimit, tenantBacklog = 8, 4, 500

var byTenant = oneeffect.WithTenant(func(tenant string) string { return tenant }, tenantLimit)

func TestTenants(t *testing.T) {
	run(t, "tenants.json", backlogPart("wait", measureTenantWait), backlogPart("rate", measureTenantRate), backlogPart("memory", measureTenantMemory))
}

// tenantSite is a queue whose payloads are the names of the tenants "large" and "small". Each call takes a second.
type tenantSite struct {
	*backlogSite
	status int          // the response to the large tenant
	small  atomic.Int64 // the calls of the small tenant that have started
	sent   int
}

func (s *tenantSite) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status := s.status
	if r.URL.Path == "/small" {
		status = http.StatusOK
		s.small.Add(1)
	}
	time.Sleep(time.Second)
	switch status {
	case http.StatusOK:
		s.effects.Add(1)
	case http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "30")
	}
	w.WriteHeader(status)
	fmt.Fprint(w, "{}")
}

func (s *tenantSite) queue(tenant string, n int) {
	for range n {
		s.Must(s.sender.SendMessage(s.Context(), &azservicebus.Message{MessageID: new(fmt.Sprint(s.sent)), Body: fmt.Appendf(nil, "%q", tenant)}, nil))
		if s.sent++; s.sent%50 == 0 {
			s.pass(200 * time.Millisecond)
		}
	}
}

func (s *tenantSite) start(id string, opts ...oneeffect.Option) {
	var at process.Settings
	deps := services.Connect(s.Fixture, &at, id)
	w := oneeffect.NewWorker(oneeffect.Config{
		ID: id, Queue: backlogQueue, Format: oneeffect.FormatJSON, Key: ".messageId", Type: "payout", Concurrency: tenantSlots, Logger: deps.Log,
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, HTTPTransport: inprocess.Transport(s),
	})
	oneeffect.Handle(w, "payout", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t oneeffect.Task[string]) (struct{}, error) {
		return oneeffect.PostJSON[struct{}](ctx, t, "http://payments.example/"+t.Payload, t.Payload)
	}, opts...)
	s.Go(w.Run)
}

// measureTenantWait measures the longest wait of a small tenant's 20 tasks. The first is directly behind the backlog.
// The others arrive while its postponed tasks return.
func measureTenantWait(t *testing.T, table *measure.Table, scale int) {
	for _, status := range []int{http.StatusOK, http.StatusTooManyRequests, http.StatusUnauthorized} {
		n, goal := tenantBacklog*scale, measure.AtMost(float64(10*scale))
		name := fmt.Sprintf("a tenant behind %d tasks that get %d", n, status)
		table.Row(name+": wait", "s", goal, "").Add(longestTenantWait(t, n, status, 20, byTenant).Seconds())
		if scale == 1 && status != http.StatusUnauthorized { // with 401, each trial of the breaker lets only one task pass
			table.Row(name+", without WithTenant: wait", "s", measure.Goal{}, "").Add(longestTenantWait(t, n, status, 1).Seconds())
		}
	}
}

func longestTenantWait(t *testing.T, backlog, status int, tasks int64, opts ...oneeffect.Option) (longest time.Duration) {
	withBacklogSite(t, func(site *backlogSite) {
		s := &tenantSite{backlogSite: site, status: status}
		s.queue("large", backlog)
		for n := range tasks {
			if s.queue("small", 1); n == 0 {
				s.start("worker", opts...)
			}
			longest = max(longest, s.until(func() bool { return s.small.Load() > n }))
			s.pass(5 * time.Second)
		}
	})
	return longest
}

// measureTenantRate repeats the run of two workers, because its time ends with the last postponed message, whose delay is random.
func measureTenantRate(t *testing.T, table *measure.Table, scale int) {
	for _, workers := range []int{1, 2, 2, 2, 2, 2} {
		n := tenantBacklog * scale * workers
		withBacklogSite(t, func(site *backlogSite) {
			s := &tenantSite{backlogSite: site, status: http.StatusOK}
			s.queue("large", n)
			for i := range workers {
				s.start(fmt.Sprint("worker-", i), byTenant)
			}
			name, shortest := fmt.Sprintf("%d tasks under %d × WithTenant: ", n, workers), float64(n)/float64(tenantLimit*workers)
			table.Row(name+"time ÷ shortest", "ratio", measure.AtMost(1/0.8), "").Add(s.untilEffects(n).Seconds() / shortest)
			table.Row(name+"deliveries", "per task", measure.Goal{}, "").Add(float64(s.total.deliveries) / float64(n))
		})
	}
}

// measureTenantMemory compares the live heap before and after many tenants, of which every tenth gets one 429. It
// drives the worker's admission directly, because the emulators would retain every task in the same heap.
func measureTenantMemory(t *testing.T, table *measure.Table, scale int) {
	synctest.Test(t, func(t *testing.T) {
		step := handler.Step{Idempotent: true}
		tenants := &handler.Tenants{Concurrency: tenantLimit, Of: func(_ context.Context, c handler.Call) (string, error) { return c.Task, nil }}
		c, err := admission.New(admission.Options{Slots: tenantSlots, Handlers: map[string]*handler.Handler{"t": {Steps: []handler.Step{step}, Tenants: tenants}}})
		if err != nil {
			t.Fatal(err)
		}
		call := func(tenant int, o handler.Outcome) {
			p, later := c.Admit(t.Context(), message.Task{Type: "t", ExecutionID: fmt.Sprint(tenant)}, delivery.Delivery{}, nil)
			if p == nil || p.Before(t.Context(), step) > 0 {
				t.Fatalf("tenant %d is held back: %+v", tenant, later)
			}
			p.Observe(step, o)
			p.Done()
		}
		heapAfter := func(from, n int) float64 {
			for tenant := from; tenant < from+n; tenant++ {
				if tenant%10 == 0 {
					call(tenant, handler.Outcome{Kind: handler.NotApplied, Report: handler.Report{Class: message.FailureThrottled}})
				}
				call(tenant, handler.Outcome{Kind: handler.Applied})
			}
			return liveHeap()
		}
		n, before := 100_000*scale, heapAfter(0, 1000)
		table.Row(fmt.Sprintf("%d tenants come and go: live heap ÷ before", n), "ratio", measure.AtMost(1.01), "").Add(heapAfter(1000, n) / before)
		runtime.KeepAlive(c)
	})
}
