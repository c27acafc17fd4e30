package oneeffecttest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing/iotest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
)

// Call is a request that reached the downstream.
type Call struct {
	At     time.Time
	Method string
	URL    *url.URL
	Header http.Header
	Body   string
	Status int // 0 if the downstream has not responded
}

func newCall(r *http.Request, body []byte) Call {
	header := r.Header.Clone()
	header.Del(readHeader)
	return Call{At: time.Now(), Method: r.Method, URL: r.URL, Header: header, Body: string(body)}
}

// Calls returns the requests that have reached the downstream, oldest first.
func (s *System) Calls() []Call {
	s.downstream.mu.Lock()
	defer s.downstream.mu.Unlock()
	return slices.Clone(s.downstream.calls)
}

// request is a request that a handler has sent, whether or not it arrived. Its Status is the
// one that the handler got, which a fault may have replaced.
type request struct {
	Call
	by       *invocation // the run of a step's function that sent the request; nil outside any step
	late     bool        // the request arrived outside any running step
	effects  int         // how many effects the downstream applied for it; valid if counted is set
	counted  bool        // effects is valid: no other request was in progress when this one arrived
	cutOff   bool        // an injected fault truncated the response body
	response string

	byMiddleware   bool
	responseHeader http.Header
}

// downstream records the workers' HTTP requests, and injects the test's faults into them.
type downstream struct {
	life     context.Context
	hub      *control.Hub
	next     http.RoundTripper // nil: there is no downstream
	embedded bool              // next is the test's handler, not the network
	shutdown func()
	inFlight sync.WaitGroup
	steps    invocations

	// A crash test sets these before its first worker starts.
	crashTest bool
	effects   func() int // counts the downstream's effects; may be nil
	breakage  breakage

	mu          sync.Mutex
	calls       []Call
	requests    []request
	serving     int    // requests that the downstream is handling
	lost        string // the request whose response was dropped; its repeat gets breakage.repeatStatus
	outsideStep error  // describes the first request that a workflow function sent outside a step
}

// breakage describes how a dropped connection appears to the handler. The zero value is a connection reset.
type breakage struct {
	eof          bool // the server closes the connection, as it does after an idle timeout
	inBody       bool // the connection ends within the body of the response
	repeatStatus int  // the HTTP status that the first repeat of the request gets
}

func newDownstream(life context.Context, hub *control.Hub, handler http.Handler, realTime bool) *downstream {
	d := &downstream{life: life, hub: hub, embedded: handler != nil, shutdown: func() {}}
	if handler != nil {
		next := inprocess.Transport(handler)
		d.next, d.shutdown = next, next.Close
	} else if realTime {
		d.next = &http.Transport{DisableKeepAlives: true}
	}
	return d
}

func (d *downstream) close() {
	d.shutdown()
	d.inFlight.Wait()
}

var errReset = &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// reply is the result of a request. The body of its response is in memory.
type reply struct {
	response *http.Response
	err      error
}

// errorStatus returns a made-up response with the given status, to inject in place of the downstream's.
func errorStatus(status int) *reply {
	body := fmt.Sprintf(`{"error":{"message":%q}}`, http.StatusText(status))
	if status/100 == 3 { // a redirect gets no body, so a handler cannot decode it as a result
		body = ""
	}
	return &reply{response: &http.Response{
		StatusCode: status, Status: fmt.Sprint(status, " ", http.StatusText(status)), Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body)),
	}}
}

// transport returns one worker's RoundTripper. As on a network, a request can still arrive
// after its sender has given up.
func (d *downstream) transport(worker string) http.RoundTripper {
	return roundTripFunc(func(r *http.Request) (*http.Response, error) {
		r = r.Clone(r.Context())
		body, err := buffer(&r.Body)
		if err := cmp.Or(err, r.Context().Err()); err != nil {
			return nil, err
		}
		call, by := newCall(r, body), d.steps.sender(r.Context(), worker)
		if by != nil && by.intercept != nil {
			if got := by.intercept(call); got != nil {
				return got.response, got.err
			}
		}
		i := d.add(request{Call: call, by: by, late: !d.steps.isRunning(by), byMiddleware: by == nil && calledBy(callMiddleware)}, requestOutsideStep(r))
		if d.next == nil {
			return nil, errors.New("oneeffecttest: the test has no Downstream")
		}
		if d.embedded && by != nil && by.repeatable() && (by.workflow && by.inGo || by.step.ReadOnly || d.crashTest) && (isRead(r.Method) || call.requestsToken()) {
			r.Header.Set(readHeader, "true")
		}
		replies := make(chan reply, 1)
		d.inFlight.Go(func() { d.deliver(worker, r, i, replies) })
		select {
		case got := <-replies:
			if got.response != nil {
				d.update(i, func(sent *request) { sent.Status = got.response.StatusCode })
			}
			return got.response, got.err
		case <-r.Context().Done():
			return nil, r.Context().Err()
		case <-d.life.Done():
			return nil, errReset
		}
	})
}

// add records a request, and returns its index.
func (d *downstream) add(r request, outsideStep error) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.outsideStep = cmp.Or(d.outsideStep, outsideStep)
	d.requests = append(d.requests, r)
	return len(d.requests) - 1
}

func (d *downstream) update(i int, change func(*request)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(&d.requests[i])
}

func (d *downstream) sent() (requests []request, outsideStep error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.requests), d.outsideStep
}

// deliver passes request i to the downstream, and sends the result to the channel. It sends nothing if an injected
// fault suppresses the response.
func (d *downstream) deliver(worker string, r *http.Request, i int, replies chan<- reply) {
	if d.crashTest {
		// Delay the request slightly. A handler that does not wait for it then returns first, and parallel requests
		// arrive in a fixed order.
		time.Sleep(time.Duration(1+i) * time.Microsecond)
	}
	op := control.Op{Service: "downstream", Operation: "call", Client: worker}
	var got reply
	decision := d.hub.Before(r.Context(), op)
	if decision.Kind == control.Proceed && d.repeatsLost(i) {
		decision = control.Decision{Kind: control.Answer, Status: d.breakage.repeatStatus}
	}
	if decision.Kind == control.Proceed {
		if r.Context().Err() != nil {
			r = r.WithContext(d.life)
		}
		got = d.forward(worker, r, i)
		decision = d.hub.After(r.Context(), op)
	}
	switch decision.Kind {
	case control.Proceed:
		replies <- got
	case control.Answer:
		replies <- *errorStatus(decision.Status)
	case control.Silence:
	default:
		replies <- d.drop(i, got)
	}
}

// drop returns what the sender of request i sees when its connection breaks. got is the downstream's actual reply.
func (d *downstream) drop(i int, got reply) reply {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch sent := d.requests[i]; {
	case d.breakage.eof:
		return reply{err: io.EOF}
	case d.breakage.inBody && got.response != nil:
		d.requests[i].cutOff = true
		got.response.Body = io.NopCloser(io.MultiReader(strings.NewReader(sent.response[:len(sent.response)/2]), iotest.ErrReader(io.ErrUnexpectedEOF)))
		return got
	case d.breakage.repeatStatus != 0:
		d.lost = sent.request()
	}
	return reply{err: errReset}
}

// repeatsLost reports whether request i is the first repeat of the request whose response was dropped.
func (d *downstream) repeatsLost(i int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lost == "" || d.lost != d.requests[i].request() {
		return false
	}
	d.lost = ""
	return true
}

func (d *downstream) forward(worker string, r *http.Request, i int) reply {
	var call Call
	var position int
	var alone bool // no other request is being served, so any new effect belongs to this one
	d.update(i, func(sent *request) {
		call, position, alone = sent.Call, len(d.calls), d.serving == 0
		call.At, sent.late = time.Now(), !d.steps.isRunning(sent.by)
		d.calls, d.serving = append(d.calls, call), d.serving+1
	})
	before := d.countEffects(alone)
	response, err := d.next.RoundTrip(r)
	var body []byte
	if err == nil {
		body, err = buffer(&response.Body)
	}
	if err != nil {
		response = nil
	} else {
		call.Status = response.StatusCode
		d.update(i, func(sent *request) { sent.responseHeader = response.Header.Clone() })
	}
	d.update(i, func(*request) { alone = alone && len(d.calls) == position+1 })
	after := d.countEffects(alone)
	d.update(i, func(sent *request) {
		d.calls[position].Status, d.serving = call.Status, d.serving-1
		if sent.response = string(body); alone && len(d.calls) == position+1 {
			sent.effects, sent.counted = after-before, d.effects != nil
		}
	})
	d.hub.Record(control.Event{Service: "downstream", Kind: "call", Client: worker, Method: r.Method, Path: r.URL.Path, Key: call.key(), Status: call.Status})
	return reply{response, err}
}

func (d *downstream) countEffects(alone bool) int {
	if !alone || d.effects == nil {
		return 0
	}
	return d.effects()
}

// maxBody limits the size in bytes of a recorded request or response body.
const maxBody = 64 << 20

// buffer reads and closes a body, and replaces it with a copy in memory.
func buffer(body *io.ReadCloser) ([]byte, error) {
	if *body == nil || *body == http.NoBody {
		return nil, nil
	}
	defer (*body).Close()
	content, err := io.ReadAll(http.MaxBytesReader(nil, *body, maxBody))
	*body = io.NopCloser(bytes.NewReader(content))
	return content, err
}

// credential stands in for Entra ID in YAML handlers.
type credential struct{}

func (credential) GetToken(context.Context, policy.TokenRequestOptions) (azcore.AccessToken, error) {
	return azcore.AccessToken{Token: "oneeffecttest", ExpiresOn: time.Now().Add(time.Hour)}, nil
}
