package dashboard_test

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/ui/dashboard"
)

// subscriber records an event stream.
type subscriber struct {
	*httptest.ResponseRecorder
	mu   sync.Mutex
	text strings.Builder
	hold chan struct{} // if set, blocks writes until it is closed
}

func (*subscriber) SetWriteDeadline(time.Time) error { return nil }
func (*subscriber) SetReadDeadline(time.Time) error  { return nil }
func (*subscriber) Flush()                           {}

func (b *subscriber) Write(text []byte) (int, error) {
	if b.hold != nil {
		<-b.hold
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(text)
}

func (b *subscriber) got() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// subscribe opens the dashboard's stream of live updates. done is closed when the stream ends.
func subscribe(ctx context.Context, p *dashboard.Server, path string, header ...string) (b *subscriber, done chan struct{}) {
	b, done = &subscriber{ResponseRecorder: httptest.NewRecorder()}, make(chan struct{})
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	go func() {
		defer close(done)
		p.Handler().ServeHTTP(b, r)
	}()
	synctest.Wait()
	return b, done
}

func startLive(t *testing.T, maxSubscribers int) (*dashboard.Server, context.CancelFunc) {
	t.Helper()
	p, err := dashboard.New(dashboard.Options{API: http.NotFoundHandler(), MaxSubscribers: maxSubscribers, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		if err := p.Live.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	return p, stop
}

// streamURL returns the URL that a page rendered now would subscribe to.
func streamURL(p *dashboard.Server) string { return fmt.Sprint("/live?after=", p.Live.LastEventID()) }

func changed(ids ...string) []execution.Summary {
	var page []execution.Summary
	for _, id := range ids {
		page = append(page, execution.Summary{Summary: wire.Summary{ExecutionID: id, Type: "<b>", Status: execution.Running}})
	}
	return page
}

// Changes that follow each other quickly are batched into one event. If there are too many, subscribers are notified
// to reload instead (dashboard/P3).
func TestLive_BatchesChangesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, stop := startLive(t, 2)
		ctx, disconnect := context.WithCancel(t.Context())
		base := p.Live.LastEventID()
		b, done := subscribe(ctx, p, streamURL(p))
		if got := b.got(); got != "retry: 3000\n\n" {
			t.Errorf("before any change: %q", got)
		}
		p.Live.Publish(changed("a"))
		synctest.Wait()
		p.Live.Publish(changed("b"))
		p.Live.Publish(changed("c", "b"))
		synctest.Wait()
		if got := strings.Count(b.got(), "event: changed"); got != 1 {
			t.Errorf("%d events at once", got)
		}
		time.Sleep(time.Second)
		if got := b.got(); strings.Count(got, "event: changed") != 2 || strings.Count(got, `"executionId":"b"`) != 1 || !strings.Contains(got, fmt.Sprintf("id: %d\n", base+2)) {
			t.Errorf("%s", got)
		}
		var many []string
		for i := range 300 {
			many = append(many, fmt.Sprint(i))
		}
		p.Live.Publish(changed(many...))
		time.Sleep(time.Second)
		if got := b.got(); !strings.HasSuffix(got, fmt.Sprintf("id: %d\nevent: missed\ndata: -\n\n", base+3)) {
			t.Errorf("after too many changes: %s", got[max(len(got)-300, 0):])
		}
		late, lateDone := subscribe(ctx, p, fmt.Sprint("/live?after=", base+1), "Last-Event-ID", fmt.Sprint(base+2))
		if got := late.got(); !strings.Contains(got, fmt.Sprintf("id: %d\nevent: missed", base+3)) {
			t.Errorf("after reconnecting: %q", got)
		}
		time.Sleep(time.Minute)
		if !strings.HasSuffix(b.got(), ":\n\n") {
			t.Error("no heartbeat")
		}
		disconnect()
		<-done
		<-lateDone
		stop()
	})
}

// There are at most MaxSubscribers, and a slow subscriber is disconnected (dashboard/P3).
func TestLive_LimitsSubscribersAndDropsSlowOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, stop := startLive(t, 2)
		start := streamURL(p)
		slow := &subscriber{ResponseRecorder: httptest.NewRecorder(), hold: make(chan struct{})}
		slowDone := make(chan struct{})
		go func() {
			defer close(slowDone)
			p.Handler().ServeHTTP(slow, httptest.NewRequestWithContext(t.Context(), http.MethodGet, streamURL(p), nil))
		}()
		synctest.Wait()
		fast, fastDone := subscribe(t.Context(), p, streamURL(p))
		third, thirdDone := subscribe(t.Context(), p, streamURL(p))
		<-thirdDone
		if third.Code != http.StatusServiceUnavailable || third.Header().Get("Retry-After") == "" {
			t.Errorf("one too many: %d", third.Code)
		}
		for i := range 20 {
			p.Live.Publish(changed(fmt.Sprint(i)))
			time.Sleep(300 * time.Millisecond)
		}
		if got := strings.Count(fast.got(), "event: changed"); got != 20 {
			t.Errorf("the fast subscriber received %d of 20", got)
		}
		again, againDone := subscribe(t.Context(), p, start)
		if !strings.Contains(again.got(), "event: missed") {
			t.Errorf("the slow subscriber was not dropped: %d %q", again.Code, again.got())
		}
		close(slow.hold)
		<-slowDone
		if got := strings.Count(slow.got(), "event: changed"); got == 0 || got == 20 {
			t.Errorf("the slow subscriber received %d of 20", got)
		}
		stop() // closes every stream
		<-fastDone
		<-againDone
		rejected, rejectedDone := subscribe(t.Context(), p, "/live")
		<-rejectedDone
		if rejected.Code != http.StatusServiceUnavailable {
			t.Errorf("after Run returned: %d", rejected.Code)
		}
	})
}

// A subscriber that reconnects, or connects shortly after its page was rendered, receives the retained events
// and need not reload (dashboard/P3).
func TestLive_ResendsMissedEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, stop := startLive(t, 2)
		base := p.Live.LastEventID()
		publish := func(id string) {
			p.Live.Publish(changed(id))
			time.Sleep(300 * time.Millisecond)
		}
		publish("a")
		publish("b")
		b, done := subscribe(t.Context(), p, fmt.Sprint("/live?after=", base))
		if got := b.got(); strings.Contains(got, "event: missed") || !strings.Contains(got, fmt.Sprintf("id: %d\nevent: changed\ndata: [{\"executionId\":\"a\"", base+1)) ||
			!strings.Contains(got, fmt.Sprintf("id: %d\nevent: changed\ndata: [{\"executionId\":\"b\"", base+2)) {
			t.Errorf("with an older page: %q", got)
		}
		again, againDone := subscribe(t.Context(), p, fmt.Sprint("/live?after=", base), "Last-Event-ID", fmt.Sprint(base+1))
		if got := again.got(); strings.Contains(got, "event: missed") || strings.Contains(got, `"a"`) || !strings.Contains(got, `"b"`) {
			t.Errorf("after missing one event: %q", got)
		}
		for i := range 15 {
			publish(fmt.Sprint(i))
		}
		stop()
		<-done
		<-againDone
	})
}

// A subscriber whose missed events are no longer retained is notified to reload (dashboard/P3).
func TestLive_ReloadsWhenTooFarBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, stop := startLive(t, 1)
		base := p.Live.LastEventID()
		for i := range 17 {
			p.Live.Publish(changed(fmt.Sprint(i)))
			time.Sleep(300 * time.Millisecond)
		}
		for after, want := range map[uint64]string{
			base: fmt.Sprintf("retry: 3000\n\nid: %d\nevent: missed\ndata: -\n\n", base+17),
			// This process has not issued the following ID, so it must come from another process.
			base + 18: fmt.Sprintf("retry: 3000\n\nid: %d\nevent: missed\ndata: -\n\n", base+17),
			base + 17: "retry: 3000\n\n",
		} {
			ctx, disconnect := context.WithCancel(t.Context())
			b, done := subscribe(ctx, p, fmt.Sprint("/live?after=", after))
			if got := b.got(); got != want {
				t.Errorf("after event %d of 17: %q, want %q", after-base, got, want)
			}
			disconnect()
			<-done
		}
		stop()
	})
}

// Publish(nil) means that anything may have changed, so subscribers are notified to reload (dashboard/P3).
func TestLive_ReloadsWhenChangesAreUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, stop := startLive(t, 1)
		base := p.Live.LastEventID()
		b, done := subscribe(t.Context(), p, streamURL(p))
		// The first change is sent at once. The next three arrive during the pause that follows, and are sent together.
		p.Live.Publish(changed("first"))
		synctest.Wait()
		before := b.got()
		p.Live.Publish(changed("a"))
		p.Live.Publish(nil)
		p.Live.Publish(changed("b"))
		time.Sleep(time.Second)
		if got, want := b.got(), before+fmt.Sprintf("id: %d\nevent: missed\ndata: -\n\n", base+2); got != want {
			t.Errorf("received %q, want %q", got, want)
		}
		stop()
		<-done
	})
}

// A browser that reconnects with an event ID from another replica, or from before a restart, is notified to reload.
// This holds even if both processes have sent the same number of events (dashboard/P3).
func TestLive_ReloadsOnAnotherProcessID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, stopBefore := startLive(t, 1)
		after, stopAfter := startLive(t, 1)
		before.Live.Publish(changed("a"))
		after.Live.Publish(changed("b"))
		time.Sleep(time.Second)
		b, done := subscribe(t.Context(), after, streamURL(before))
		if !strings.Contains(b.got(), "event: missed") {
			t.Errorf("received %q", b.got())
		}
		stopBefore()
		stopAfter()
		<-done
	})
}

// All browsers share one reader of the Cosmos DB change feed (dashboard/P3).
func TestLive_SubscribersShareOneChangeFeed(t *testing.T) {
	withDashboard(t, func(t *testing.T, b *testDashboard) {
		requestsPerMinute := func(while func()) int {
			last := b.Fixture.Hub.Last()
			while()
			time.Sleep(time.Minute)
			return len(b.Fixture.Hub.Events(last))
		}
		time.Sleep(500 * time.Millisecond) // so that each measured minute starts between two polls of the change feed
		ctx, disconnect := context.WithCancel(t.Context())
		var all []*subscriber
		var done []chan struct{}
		open := func() {
			sub, end := subscribe(ctx, b.server, streamURL(b.server))
			all, done = append(all, sub), append(done, end)
		}
		requestsPerMinute(open) // warm-up: with a subscriber, the change feed's polling stops backing off
		one := requestsPerMinute(func() {})
		three := requestsPerMinute(func() { open(); open() })
		if three != one || one == 0 {
			t.Errorf("%d Cosmos DB requests in a minute with three browsers, %d with one", three, one)
		}
		b.submit(`{"executionId":"82f3","type":"customer.create","payload":{}}`)
		disconnect()
		for i, end := range done {
			if <-end; !strings.Contains(all[i].got(), `"executionId":"82f3"`) {
				t.Errorf("browser %d received %q", i, all[i].got())
			}
		}
	})
}

// The server closes a stream after ten minutes, so that the browser must reconnect and authenticate again.
func TestLive_ClosesStreamAfterTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, stop := startLive(t, 2)
		start := time.Now()
		_, done := subscribe(t.Context(), p, streamURL(p))
		<-done
		if took := time.Since(start); took != 10*time.Minute {
			t.Errorf("after %v", took)
		}
		stop()
	})
}

// BenchmarkHundredBrowsers sends one change to a hundred subscribers over loopback, including
// their reads. %core is the CPU use at the maximum rate of four events per second.
//
//	go test -run=NONE -bench=HundredBrowsers -benchtime=40x ./internal/ui/dashboard
func BenchmarkHundredBrowsers(b *testing.B) {
	p, err := dashboard.New(dashboard.Options{API: http.NotFoundHandler(), MaxSubscribers: 100, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(b.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = p.Live.Run(ctx) })
	server := httptest.NewServer(p.Handler())
	received := make(chan struct{}, 100)
	for range 100 {
		r, err := http.Get(server.URL + streamURL(p))
		if err != nil {
			b.Fatal(err)
		}
		running.Go(func() {
			defer r.Body.Close()
			lines := bufio.NewScanner(r.Body)
			for lines.Scan() {
				if strings.HasPrefix(lines.Text(), "data:") {
					received <- struct{}{}
				}
			}
		})
	}
	start := cpu(b)
	for i := 0; b.Loop(); i++ {
		p.Live.Publish(changed(fmt.Sprint(i, "a"), fmt.Sprint(i, "b"), fmt.Sprint(i, "c"), fmt.Sprint(i, "d"), fmt.Sprint(i, "e")))
		for range 100 {
			<-received
		}
	}
	each := (cpu(b) - start) / time.Duration(b.N)
	b.ReportMetric(float64(each.Microseconds()), "cpu-µs/change")
	b.ReportMetric(each.Seconds()*4*100, "%core")
	stop()
	running.Wait()
	server.Close()
}

func cpu(b *testing.B) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
