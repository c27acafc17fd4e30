package oneeffecttest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"syscall"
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

// downstream records the workers' requests and subjects them to the hub's fault rules.
type downstream struct {
	life     context.Context
	hub      *control.Hub
	next     http.RoundTripper // nil: there is no downstream
	embedded bool              // next is the test's handler, not the network
	shutdown func()
	inFlight sync.WaitGroup

	mu          sync.Mutex
	calls       []Call
	readOnly    []string // the requests of read-only steps
	outsideStep error    // describes the first request of a workflow function itself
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

// transport returns one worker's RoundTripper. As on a network, a request can still arrive
// after its sender has given up.
func (d *downstream) transport(worker string, steps *runningSteps) http.RoundTripper {
	return roundTripFunc(func(r *http.Request) (*http.Response, error) {
		r = r.Clone(r.Context())
		body, err := buffer(&r.Body)
		if err := cmp.Or(err, r.Context().Err()); err != nil {
			return nil, err
		}
		d.noteSender(r, body, steps)
		if d.next == nil {
			return nil, errors.New("oneeffecttest: the test has no Downstream")
		}
		if d.embedded && isRead(r.Method) && steps.repeatable.Load() > 0 {
			r.Header.Set(readHeader, "true")
		}
		replies := make(chan reply, 1)
		d.inFlight.Go(func() { d.deliver(worker, r, body, replies) })
		select {
		case got := <-replies:
			return got.response, got.err
		case <-r.Context().Done():
			return nil, r.Context().Err()
		case <-d.life.Done():
			return nil, errReset
		}
	})
}

// noteSender records which part of a workflow sends a request. It must run on the sender's goroutine.
func (d *downstream) noteSender(r *http.Request, body []byte, steps *runningSteps) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.outsideStep = cmp.Or(d.outsideStep, requestOutsideStep(r))
	if steps.readOnly.Load() > 0 {
		d.readOnly = append(d.readOnly, newCall(r, body).request())
	}
}

func (d *downstream) senders() (readOnly []string, outsideStep error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.readOnly), d.outsideStep
}

// deliver sends at most one reply, and none if a rule silences the request.
func (d *downstream) deliver(worker string, r *http.Request, body []byte, replies chan<- reply) {
	op := control.Op{Service: "downstream", Operation: "call", Client: worker}
	var got reply
	decision := d.hub.Before(r.Context(), op)
	if decision.Kind == control.Proceed {
		if r.Context().Err() != nil {
			r = r.WithContext(d.life)
		}
		got = d.forward(worker, r, body)
		decision = d.hub.After(r.Context(), op)
	}
	switch decision.Kind {
	case control.Proceed:
		replies <- got
	case control.Silence:
	default:
		replies <- reply{err: errReset}
	}
}

func (d *downstream) forward(worker string, r *http.Request, body []byte) reply {
	d.mu.Lock()
	i := len(d.calls)
	d.calls = append(d.calls, newCall(r, body))
	event := control.Event{Service: "downstream", Kind: "call", Client: worker, Method: r.Method, Path: r.URL.Path, Key: d.calls[i].key()}
	d.mu.Unlock()
	defer func() { d.hub.Record(event) }()

	response, err := d.next.RoundTrip(r) //nolint:bodyclose // buffer closes it
	if err == nil {
		_, err = buffer(&response.Body)
	}
	if err != nil {
		return reply{err: err}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls[i].Status, event.Status = response.StatusCode, response.StatusCode
	return reply{response: response}
}

// maxBody limits a recorded request or response.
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
