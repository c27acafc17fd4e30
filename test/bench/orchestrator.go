package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/measure"
)

// The numbers of concurrent requests to the orchestrator's API.
const (
	fewAtOnce  = 8
	manyAtOnce = 64
)

// office is a running orchestrator process, with an HTTP client for its API.
type office struct {
	site   *site
	server *measure.Server
	client *http.Client
}

func (b *bench) open(ctx context.Context, s *site) (*office, error) {
	return openOrchestrator(ctx, s, b.orchestrator)
}

func openOrchestrator(ctx context.Context, s *site, binary string, flags ...string) (*office, error) {
	flags = append(flags, "-id=bench", "-listen=127.0.0.1:0", "-cosmos-endpoint="+s.cosmosURL(), "-log-level=warn")
	server, err := measure.Launch(ctx, s.environment(), binary, flags...)
	if err != nil {
		return nil, err
	}
	return &office{s, server, &http.Client{Transport: &http.Transport{MaxIdleConns: manyAtOnce, MaxIdleConnsPerHost: manyAtOnce}}}, nil
}

func (o *office) close() error {
	o.client.CloseIdleConnections()
	return o.server.Stop()
}

// ask sends a request and returns the response body. It returns an error unless the response has the wanted status.
func (o *office) ask(ctx context.Context, method, path, body string, want int) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+o.server.HTTP+path, strings.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("ask: %w", err)
	}
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	answer, err := o.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != want {
		err = fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, text)
	}
	return text, err
}

// create posts the same submission n times, with atOnce requests in parallel, and returns each request's duration.
func (o *office) create(ctx context.Context, n, atOnce int, asked string) ([]time.Duration, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	took := make([]time.Duration, n)
	var next atomic.Int64
	var asking sync.WaitGroup
	for range atOnce {
		asking.Go(func() {
			line, err := o.call(ctx)
			if err != nil {
				fail(err)
				return
			}
			defer line.close()
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				began := time.Now()
				if err := line.create(asked); err != nil {
					fail(err)
				}
				took[i] = time.Since(began)
			}
		})
	}
	asking.Wait()
	return took, context.Cause(ctx)
}

// line is one client's persistent connection to the orchestrator. Unlike http.Client it starts no goroutines, so
// it takes less CPU time away from the orchestrator.
type line struct {
	connection net.Conn
	in         *bufio.Reader
	hangUp     func() bool
}

func (o *office) call(ctx context.Context) (*line, error) {
	connection, err := (&net.Dialer{}).DialContext(ctx, "tcp", o.server.HTTP)
	if err != nil {
		return nil, fmt.Errorf("call the orchestrator: %w", err)
	}
	return &line{connection, bufio.NewReader(connection), context.AfterFunc(ctx, func() { _ = connection.Close() })}, nil
}

func (l *line) close() {
	l.hangUp()
	_ = l.connection.Close()
}

// create submits one execution and reads the whole response.
func (l *line) create(asked string) error {
	const head = "POST /v1/executions HTTP/1.1\r\nHost: localhost\r\nUser-Agent: bench\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"
	if _, err := fmt.Fprintf(l.connection, head, len(asked), asked); err != nil {
		return fmt.Errorf("create: %w", err)
	}
	answer, err := http.ReadResponse(l.in, nil)
	if err != nil {
		return fmt.Errorf("create: %w", err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusCreated {
		err = fmt.Errorf("create: %s: %s", answer.Status, text)
	}
	return err
}

func requestFor(taskType, payload string) string {
	return `{"type":"` + taskType + `","payload":` + payload + `}`
}

// quantile returns the given percentile of the durations. It sorts them in place.
func quantile(all []time.Duration, percent int) time.Duration {
	slices.Sort(all)
	return all[(len(all)*percent+99)/100-1]
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
