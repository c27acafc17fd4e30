package cli

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/dashboard"
	"oneeffect/test/support/prose"
)

// pipeListener is an in-memory net.Listener, which works under testing/synctest's virtual time.
type pipeListener struct {
	accepted chan net.Conn
	closed   chan struct{}

	mu    sync.Mutex
	conns []net.Conn
}

func (p *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.accepted:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipeListener) Close() error   { close(p.closed); return nil }
func (p *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080} }

func (p *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case p.accepted <- server:
	case <-p.closed:
		return nil, net.ErrClosed
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = append(p.conns, client)
	return client, nil
}

func (p *pipeListener) disconnectAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
	p.conns = nil
}

// watchTest runs a watch against the dashboard's event stream and a stub timeline.
type watchTest struct {
	t         *testing.T
	dashboard *dashboard.Server
	network   *pipeListener
	intercept func(w http.ResponseWriter, r *http.Request) (done bool) // optional; returns true if it has handled the request

	mu      sync.Mutex
	current tasks.Timeline
	reads   []time.Time // when the timeline was read
	streams []string    // the Last-Event-ID of each stream request

	interrupt context.CancelFunc
	done      chan error
	out       bytes.Buffer
	close     func()
}

// startWatch starts watching the running execution 82f3.
func startWatch(t *testing.T, subscribers int, intercept func(w http.ResponseWriter, r *http.Request) bool) *watchTest {
	t.Helper()
	s := &watchTest{t: t, intercept: intercept, network: &pipeListener{accepted: make(chan net.Conn), closed: make(chan struct{})}, done: make(chan error, 1)}
	s.setStatus(execution.Running, "created")
	var err error
	if s.dashboard, err = dashboard.New(dashboard.Options{API: http.HandlerFunc(s.timeline), MaxSubscribers: subscribers, Log: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = s.dashboard.Live.Run(ctx) }) // Run always returns nil
	server := &http.Server{Handler: http.HandlerFunc(s.serve), ReadHeaderTimeout: time.Minute}
	running.Go(func() { _ = server.Serve(s.network) }) // returns when closed
	transport := &http.Transport{DialContext: s.network.dial}
	a := &app{App: command.App{Stdout: &s.out, Stderr: io.Discard, OrchestratorURL: "http://127.0.0.1:8080"}, transport: transport}
	if err := a.connect(http.Header{}); err != nil {
		t.Fatal(err)
	}
	var watching context.Context
	watching, s.interrupt = context.WithCancel(t.Context())
	running.Go(func() { s.done <- a.follow(watching, []string{"82f3"}, time.Hour) })
	s.close = func() {
		s.interrupt()
		stop()
		transport.CloseIdleConnections()
		_ = server.Close()
		running.Wait()
	}
	return s
}

func (s *watchTest) serve(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/live" {
		s.mu.Lock()
		s.streams = append(s.streams, r.Header.Get("Last-Event-ID"))
		s.mu.Unlock()
	}
	if s.intercept == nil || !s.intercept(w, r) {
		s.dashboard.Handler().ServeHTTP(w, r)
	}
}

func (s *watchTest) timeline(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads = append(s.reads, time.Now())
	w.Header().Set("Content-Type", "application/json")
	_ = json.MarshalWrite(w, s.current)
}

// setStatus changes the execution without publishing the change.
func (s *watchTest) setStatus(status execution.Status, what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entry := wire.Moment{At: time.Now(), Source: wire.FromExecution, What: what, From: s.current.Status, To: status, Run: 1}
	s.current = tasks.Timeline{ExecutionID: "82f3", Status: status, Run: 1, Entries: append(slices.Clone(s.current.Entries), entry)}
}

func (s *watchTest) publish(id string) {
	s.dashboard.Live.Publish([]execution.Summary{{Summary: wire.Summary{ExecutionID: id, Status: execution.Completed}}})
}

func (s *watchTest) requests() (reads int, streams []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.reads), slices.Clone(s.streams)
}

// wantExit waits for the watch to return, and checks how long that took.
func (s *watchTest) wantExit(within time.Duration) error {
	s.t.Helper()
	started := time.Now()
	err := <-s.done
	if took := time.Since(started); took > within {
		s.t.Errorf("the watch returned after %v, want at most %v", took, within)
	}
	return err
}

// While the event stream is connected, a watch shows changes at once, without polling every second.
func TestWatch_ReactsToStreamedChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startWatch(t, 1, nil)
		defer s.close()
		time.Sleep(7 * time.Second)
		// The three reads are at the start, when the stream connects, and at the first poll for claim changes.
		if reads, streams := s.requests(); reads != 3 || len(streams) != 1 {
			t.Errorf("%d reads in 7 seconds, %q", reads, streams)
		}
		s.publish("another")
		time.Sleep(time.Second)
		if reads, _ := s.requests(); reads != 3 {
			t.Errorf("%d reads, want none for a change to another execution", reads)
		}
		s.setStatus(execution.Completed, "completed")
		s.publish("82f3")
		if err := s.wantExit(300 * time.Millisecond); err != nil || strings.Count(s.out.String(), "completed") != 1 {
			t.Errorf("%v\n%s", err, s.out.String())
		}
	})
}

func TestWatch_ResumesABrokenStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startWatch(t, 1, nil)
		defer s.close()
		time.Sleep(2100 * time.Millisecond)
		s.publish("another")
		time.Sleep(time.Second)
		s.network.disconnectAll()
		time.Sleep(100 * time.Millisecond)
		s.setStatus(execution.Running, "part a")
		s.publish("82f3")
		time.Sleep(2 * time.Second)
		_, streams := s.requests()
		if len(streams) != 2 || streams[0] != "" || streams[1] == "" {
			t.Errorf("Last-Event-ID of the streams: %q", streams)
		}
		if !strings.Contains(s.out.String(), "part a") {
			t.Errorf("the watch missed a change:\n%s", s.out.String())
		}
		s.setStatus(execution.Completed, "completed")
		s.publish("82f3")
		if err := s.wantExit(300 * time.Millisecond); err != nil {
			t.Error(err)
		}
	})
}

// The server ends each stream after ten minutes. The client drops a silent one after three
// missed heartbeats.
func TestWatch_ReplacesExpiredAndSilentStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startWatch(t, 1, nil)
		defer s.close()
		time.Sleep(25 * time.Minute)
		if _, streams := s.requests(); len(streams) != 3 {
			t.Errorf("%d streams in 25 minutes", len(streams))
		}
		s.setStatus(execution.Failed, "failed")
		s.publish("82f3")
		if err := s.wantExit(300 * time.Millisecond); err == nil || !prose.Names(err.Error(), "82f3 & FAILED") {
			t.Error(err)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		s := startWatch(t, 1, func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path != "/live" {
				return false
			}
			w.Header().Set("Content-Type", "text/event-stream")
			_ = http.NewResponseController(w).Flush() // send only the headers, like a proxy that buffers the body
			<-r.Context().Done()
			return true
		})
		defer s.close()
		time.Sleep(100 * time.Second)
		if _, streams := s.requests(); len(streams) != 3 {
			t.Errorf("%d streams in 100 seconds", len(streams))
		}
		s.setStatus(execution.Completed, "completed")
		if err := s.wantExit(claimPollPeriod); err != nil {
			t.Error(err)
		}
	})
}

// If the orchestrator's event stream is unavailable, taskctl watch polls every second. When interrupted, it
// prints how to resume.
func TestWatch_PollsWithoutAStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startWatch(t, 0, nil) // with a limit of 0 subscribers, the server rejects every event stream
		defer s.close()
		time.Sleep(10500 * time.Millisecond)
		if reads, streams := s.requests(); reads != 11 || len(streams) < 3 || len(streams) > 5 {
			t.Errorf("%d reads and %d streams in 10 seconds", reads, len(streams))
		}
		s.interrupt()
		err := s.wantExit(0)
		p, ok := errors.AsType[*command.Error](err)
		if !ok || p.Code != command.ExitFailed || !prose.Names(p.Error(), "interrupted & 82f3") || !prose.Names(p.Next, "taskctl watch 82f3") {
			t.Errorf("%+v", err)
		}
	})
}

// watchOverAProxy tests "taskctl watch" against the real orchestrator, behind a proxy that breaks the event stream
// once.
func (p *binaries) watchOverAProxy(t *testing.T) {
	target, err := url.Parse(p.env.Get("ONEEFFECT_TASKCTL_ORCHESTRATOR_URL"))
	if err != nil {
		t.Fatal(err)
	}
	first, second := make(chan struct{}), make(chan string, 1)
	var mu sync.Mutex
	streams := 0
	proxy := &httputil.ReverseProxy{FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}
	proxy.ModifyResponse = func(w *http.Response) error {
		if w.Request.URL.Path != "/live" {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		switch streams++; streams {
		case 1:
			w.Body = &firstEventReader{ReadCloser: w.Body, forwarded: first}
		case 2:
			second <- w.Request.Header.Get("Last-Event-ID")
		}
		return nil
	}
	proxy.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError) // the disconnect is deliberate
	server := httptest.NewServer(proxy)
	defer server.Close()
	p.rule(t, "slow", `{"entity":"/customers"}`, `"do":"hold"`)
	if got := taskctl(t, p.env, "submit", "customer.create", "--execution-id=told"); got.code != command.ExitOK {
		t.Fatalf("%+v", got)
	}
	p.control(t, "GET", "rules/slow?for=reached&wait=30s", "")
	watched := make(chan result, 1)
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { watched <- taskctl(t, p.env, "watch", "told", "--orchestrator-url="+server.URL) })
	select {
	case <-first:
	case got := <-watched:
		t.Fatalf("%+v", got)
	}
	server.CloseClientConnections()
	if last := <-second; last == "" {
		t.Error("the stream was reopened without Last-Event-ID")
	}
	p.control(t, "POST", "rules/slow/release", `{"action":"go"}`)
	p.control(t, "DELETE", "rules/slow", "")
	if got := <-watched; got.code != command.ExitOK || strings.Count(got.out, "COMPLETED") != 1 || !got.names("fence 1 & in progress") {
		t.Errorf("%+v", got)
	}
}

// firstEventReader wraps an event stream that a proxy copies to a client. It closes forwarded once the first event has
// been copied. The proxy alternates reads and writes, so a further Read proves that it has written the event.
type firstEventReader struct {
	io.ReadCloser
	forwarded chan struct{}
	read      []byte
	once      sync.Once
}

func (u *firstEventReader) Read(into []byte) (int, error) {
	if _, event, found := bytes.Cut(u.read, []byte("event: ")); found && bytes.Contains(event, []byte("\n\n")) {
		u.once.Do(func() { close(u.forwarded) })
	}
	n, err := u.ReadCloser.Read(into)
	u.read = append(u.read, into[:n]...)
	return n, err
}
