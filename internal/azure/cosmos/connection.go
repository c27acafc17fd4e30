package cosmos

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/tracing"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"go.opentelemetry.io/otel/trace"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/message"
)

// connection is one SDK client. The SDK reads the account's metadata before the first request. If that read fails, the
// client is unusable for five minutes, so Database.discard drops it (cosmos/K7).
type connection struct {
	client     *azcosmos.Client
	items      map[string]*azcosmos.ContainerClient // by container name
	traced     bool                                 // the client creates spans for its operations
	discovered atomic.Bool
	// retired is set when the client is closed or replaced. Code that uses the SDK client without Database.do, such
	// as a projection's outbox, may still hold it. Its requests then fail with errRetired.
	retired atomic.Bool
}

// connections are a database's two clients, which share a transport. The SDK spends as
// much CPU on an unsampled span as on a sampled one, so unsampled operations use a client
// without tracing.
type connections struct{ traced, untraced *connection }

// drop closes and removes c if it is still one of the two clients, and reports whether it was.
func (cs *connections) drop(c *connection) bool {
	for _, at := range []**connection{&cs.traced, &cs.untraced} {
		if c != nil && *at == c {
			c.retired.Store(true)
			c.client.Close()
			*at = nil
			return true
		}
	}
	return false
}

func (cs *connections) dropAll() {
	cs.drop(cs.traced)
	cs.drop(cs.untraced)
}

// mayTrace reports whether an operation's span may be sampled. If ctx has no parent span, the sampler has not decided
// yet, so mayTrace assumes that the span will be sampled.
func (d *Database) mayTrace(ctx context.Context) bool {
	parent := trace.SpanContextFromContext(ctx)
	return d.traces && (!parent.IsValid() || parent.IsSampled())
}

// connect returns the current client, creating it if needed. It does no I/O.
func (d *Database) connect(ctx context.Context) (*connection, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, fmt.Errorf("%w: the database is closed", message.ErrRefused)
	}
	at, traced := &d.current.untraced, d.mayTrace(ctx)
	if traced {
		at = &d.current.traced
	}
	if *at == nil {
		c, err := d.dial(traced)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", message.ErrRefused, err)
		}
		*at = c
	}
	return *at, nil
}

// dial creates an SDK client. The SDK reads the account's metadata only when the client is first used.
func (d *Database) dial(traced bool) (*connection, error) {
	c, traces := &connection{traced: traced}, tracing.Provider{}
	if traced {
		traces = d.options.Tracing
	}
	var err error
	c.client, err = d.options.NewSDKClient(azcore.ClientOptions{
		TracingProvider:  traces,
		PerCallPolicies:  []policy.Policy{noDiagnostics{}, discovery{d}, direct{d, c}},
		PerRetryPolicies: []policy.Policy{attempts{c, &d.dates, d.options.Throttled}},
	})
	if err != nil {
		return nil, err
	}
	c.items = make(map[string]*azcosmos.ContainerClient)
	for _, name := range d.Containers() {
		if c.items[name], err = c.client.NewContainer(d.options.Database, name); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// NewSDKClient creates a client of the SDK for the account, with the given policies. It does no I/O.
func (o Options) NewSDKClient(pipeline azcore.ClientOptions) (*azcosmos.Client, error) {
	pipeline.Transport, pipeline.Telemetry.ApplicationID = o.Transport, o.ApplicationID
	options := &azcosmos.ClientOptions{ClientOptions: pipeline}
	if o.Credential != nil {
		return azcosmos.NewClient(o.Endpoint, o.Credential, options)
	}
	key, err := azcosmos.NewKeyCredential(o.Key)
	if err != nil {
		return nil, err
	}
	return azcosmos.NewClientWithKey(o.Endpoint, key, options)
}

// discard drops an SDK client that failed to read the account's metadata (GET /), so that the next operation creates a
// new client. All operations that waited for that read get its error, but only the first logs it.
func (d *Database) discard(ctx context.Context, c *connection) {
	d.mu.Lock()
	first := d.current.drop(c)
	d.mu.Unlock()
	if first {
		d.options.Log.LogAttrs(ctx, slog.LevelWarn, "Cosmos DB account discovery failed; the next operation will retry",
			slog.String("endpoint", d.options.Endpoint))
	}
}

// isDiscovery reports whether req reads the account's metadata (GET /). The SDK sends this request during the first
// operation, and later in the background. It reuses an operation's context for it, but the request is not part of that
// operation, so the context's values must not be used.
func isDiscovery(req *policy.Request) bool {
	return strings.Trim(req.Raw().URL.Path, "/") == ""
}

// discovery is a pipeline policy for the SDK's request for the account's metadata, such as its regions. It applies
// Options.Timeout to that request (cosmos/K3), and cancels the request when the Database is closed.
type discovery struct{ d *Database }

func (p discovery) Do(req *policy.Request) (*http.Response, error) {
	if !isDiscovery(req) {
		return req.Next()
	}
	if !p.d.discover() {
		return nil, context.Canceled
	}
	defer p.d.discoveries.Done()
	ctx, cancel := context.WithTimeout(withoutValues{req.Raw().Context()}, p.d.options.Timeout)
	defer cancel()
	defer context.AfterFunc(p.d.life, cancel)()
	req = req.WithContext(ctx)
	req.Raw().Close = true // a reused connection would not follow the account's DNS name to a new region
	response, err := req.Next()
	if err == nil {
		p.d.saveAccount(ctx, response)
	}
	return response, err
}

// withoutValues is a context that hides its parent's values. The SDK reads the account's metadata (GET /) with the
// context of a running operation. The tracing state in that context is not safe for concurrent use.
type withoutValues struct{ context.Context }

func (withoutValues) Value(any) any { return nil }

// discover records that the SDK has started to read the account's metadata (GET /), so that Close waits for that
// request. It returns false if the database is already closed.
func (d *Database) discover() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		d.discoveries.Add(1)
		d.discoveredAt = time.Now()
	}
	return !d.closed
}

// attempts is the pipeline policy that records the result of each HTTP request in its operation, and retries
// after a 429. It runs inside all of the SDK's retry policies, so it sees their retries too.
type attempts struct {
	c         *connection
	dates     *dateClock
	throttled func() // called for each 429 response; may be nil
}

func (p attempts) Do(req *policy.Request) (*http.Response, error) {
	if isDiscovery(req) {
		return req.Next()
	}
	// Any other request proves that the SDK has read the account's metadata, because it always does that first.
	p.c.discovered.Store(true)
	op, ok := req.Raw().Context().Value(operationKey{}).(*operation)
	if !ok {
		return req.Next()
	}
	op.feed.setHeaders(req.Raw())
	for ctx := req.Raw().Context(); ; {
		response, err := p.send(req, op)
		delay, retry := throttleDelay(ctx, response, op.throttled)
		if err != nil || !retry {
			return response, err
		}
		runtime.Drain(response)
		if message.Pause(ctx, delay) != nil {
			return nil, ctx.Err()
		}
		req = req.Clone(ctx) // the transport may still be using the previous request
		if err := req.RewindBody(); err != nil {
			return nil, err
		}
	}
}

// send sends the HTTP request to Cosmos DB once, without retries.
func (p attempts) send(req *policy.Request, op *operation) (*http.Response, error) {
	if err := req.Raw().Context().Err(); err != nil {
		return nil, err // the request was not sent, so it was certainly not applied
	}
	if op.measured {
		op.verb = verbOf(req.Raw())
	}
	if err := bufferBody(req.Raw(), op.body); err != nil {
		return nil, err // the request was not sent
	}
	sent := time.Now()
	response, err := req.Next()
	p.dates.observe(response, sent)
	if p.c.traced {
		annotate(req.Raw().Context(), op, response)
	}
	if p.throttled != nil && response != nil && response.StatusCode == http.StatusTooManyRequests {
		p.throttled()
	}
	return response, op.attempted(response, err)
}

// maxBufferedBody is the largest body that bufferBody copies, in bytes.
const maxBufferedBody = 64 << 10

// bufferBody makes net/http send a request's headers and body in one write. net/http flushes the headers
// separately unless it knows that the body is in memory, and it does not recognise the SDK's body type. The
// extra write costs a system call and a packet at both ends. A body above maxBufferedBody is left alone, because
// copying it would cost more. The caller passes the body's bytes if it has them; otherwise they are copied from
// the request.
func bufferBody(r *http.Request, body []byte) error {
	if r.Body == nil || r.ContentLength <= 0 || r.ContentLength > maxBufferedBody {
		return nil
	}
	if body == nil {
		body = make([]byte, r.ContentLength)
		if _, err := io.ReadFull(r.Body, body); err != nil {
			return fmt.Errorf("read the request body: %w", err)
		}
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return nil
}

// lastAttempt is the minimum time that a retry needs: a request is not retried if its deadline is closer than this. A
// write that the deadline cuts off has an unknown outcome, whereas a write that is never sent is known not to be
// applied.
const lastAttempt = 100 * time.Millisecond

// throttleBackoff is the least wait after a 429. Its jitter spreads throttled callers out.
var throttleBackoff = backoff.Policy{Min: time.Millisecond, Max: 512 * time.Millisecond, Late: 1}

// throttleDelay returns the wait after the nth 429 of an operation. The SDK would stop after three retries,
// however short the waits are. This package retries until the operation's timeout instead. A 429 that requests no
// delay is left to the SDK, whose own backoff lasts about as long as that timeout.
func throttleDelay(ctx context.Context, response *http.Response, n int64) (delay time.Duration, retry bool) {
	if response == nil || response.StatusCode != http.StatusTooManyRequests {
		return 0, false
	}
	requested, err := strconv.ParseFloat(response.Header.Get("X-Ms-Retry-After-Ms"), 64)
	deadline, bounded := ctx.Deadline()
	if err != nil || !bounded {
		return 0, false
	}
	delay = max(time.Duration(requested*float64(time.Millisecond)), throttleBackoff.Delay(int(n)))
	if time.Until(deadline) < delay+lastAttempt {
		delay += lastAttempt
	}
	return delay, true
}
