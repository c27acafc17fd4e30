// Package downstream emulates two APIs for workers to call, and records their side effects in a ledger:
//
//	POST /customers   a CRM that honours Idempotency-Key
//	POST /letters     a print shop that ignores Idempotency-Key
//	GET  /ledger      recorded calls and effects; /ledger/{key} selects one key
//
// Invariants:
//
//	S1  The CRM applies one effect per key, even for repeated or concurrent calls. The first call gets 201 with
//	    a Location. Later calls get 200 with the same Location and Idempotent-Replayed: true.
//	S2  The CRM returns 422 for a key reused with a different payload, 409 while the first call is in progress,
//	    and 400 for a missing key. These calls have no effect.
//	S3  Every call that the print shop accepts has a new effect.
//	S4  A call has no effect if it is rejected, is dropped before it is applied, or has the payload {"fail":
//	    500}. The CRM stores such a requested failure and replays it with Idempotent-Replayed: true until the
//	    key expires. A call dropped after it is applied has an effect, which the ledger shows. Every effect
//	    emits an event immediately, even if no response is sent.
//	S5  CRM keys expire after 24 hours of emulator time. A call with an expired key has a new effect.
//	S6  With the switch downstream.idempotency off, every call creates a new effect and resource. The ledger
//	    still counts them by key.
//	S7  A 3xx response injected by a rule without "gateway" has a Location on another host. With the switch
//	    downstream.reply-ends off, response bodies never end.
//	S8  A rule with "gateway" responds as a gateway in front of the API: in JSON, in HTML or with no body, and without
//	    the API's Location and replay headers. The call has its effect only if the rule fires after it is applied.
//
// Fault rules (package control) match the operation "call", with the path as its entity. While a call is held
// before it is applied, its key is not yet registered. While it is held afterwards, its effect exists and other
// calls with the same key get 409.
package downstream

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"
	"mime"
	"net/http"
	"strconv"
	"strings"

	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
)

const (
	bodyLimit = 1 << 20
	keyLimit  = 255
)

// Server serves the CRM and print shop APIs.
type Server struct {
	hub       *control.Hub
	ledger    *ledger
	mux       *http.ServeMux
	transport *inprocess.RoundTripper
}

// New returns a server with an empty ledger.
func New(h *control.Hub) *Server {
	s := &Server{hub: h, ledger: newLedger(), mux: http.NewServeMux()}
	s.mux.HandleFunc("POST /customers", func(w http.ResponseWriter, r *http.Request) { s.call(w, r, "/customers") })
	s.mux.HandleFunc("POST /letters", func(w http.ResponseWriter, r *http.Request) { s.call(w, r, "/letters") })
	s.mux.HandleFunc("GET /customers/{number}", func(w http.ResponseWriter, r *http.Request) { s.resource(w, r, "/customers") })
	s.mux.HandleFunc("GET /letters/{number}", func(w http.ResponseWriter, r *http.Request) { s.resource(w, r, "/letters") })
	s.mux.HandleFunc("GET /ledger", func(w http.ResponseWriter, _ *http.Request) {
		write(w, http.StatusOK, s.Ledger())
	})
	s.mux.HandleFunc("GET /ledger/{key...}", s.ledgerOf)
	s.mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		write(w, http.StatusOK, map[string]string{"status": "ok"})
	})
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		problem(w, http.StatusNotFound, fmt.Errorf("no route for %s %s; use POST /customers, POST /letters, "+
			"GET /ledger, GET /ledger/{key} or GET /healthz", r.Method, r.URL.Path))
	})
	s.transport = inprocess.Transport(s)
	return s
}

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { s.mux.ServeHTTP(w, r) }

// Transport returns an in-process transport to the server.
func (s *Server) Transport() *inprocess.RoundTripper { return s.transport }

// Close cancels calls made through Transport and waits for them. A fault rule can hold a call even after its client has
// gone (control.Rule.Late). Such a call ignores the cancellation, and returns when the control.Hub is closed.
func (s *Server) Close() error {
	s.transport.Close()
	return nil
}

// Ledger returns the record of all calls and their effects, as GET /ledger does.
func (s *Server) Ledger() Summary { return s.ledger.summary(func(Entry) bool { return true }) }

// LedgerOf returns the ledger entries for one key. The result is empty if the key was never used.
func (s *Server) LedgerOf(key string) Summary {
	return s.ledger.summary(func(e Entry) bool { return e.Key == key })
}

func (s *Server) ledgerOf(w http.ResponseWriter, r *http.Request) {
	key := r.PathValue("key")
	summary := s.LedgerOf(key)
	if len(summary.Entries) == 0 {
		problem(w, http.StatusNotFound, fmt.Errorf("no call was received with key %q", key))
		return
	}
	write(w, http.StatusOK, summary)
}

func (s *Server) resource(w http.ResponseWriter, r *http.Request, path string) {
	text := r.PathValue("number")
	n, err := strconv.Atoi(text)
	if err != nil || !s.ledger.made(path, n) {
		problem(w, http.StatusNotFound, fmt.Errorf("%s not found", r.URL.Path))
		return
	}
	write(w, http.StatusOK, map[string]string{"id": text})
}

// call handles a POST. It records the call, evaluates the "before" fault rules, applies the effect,
// evaluates the "after" rules and responds.
func (s *Server) call(w http.ResponseWriter, r *http.Request, path string) {
	client := clientOf(r)
	if s.hub.Isolated(client) {
		// Never respond, but wait for the client to disconnect. net/http notices a disconnect only after the request
		// body has been read.
		_, _ = io.Copy(io.Discard, http.MaxBytesReader(w, r.Body, bodyLimit))
		<-r.Context().Done()
		panic(http.ErrAbortHandler)
	}
	c, body, refused := read(w, r, path, client)
	event := control.Event{
		Service: "downstream", Kind: "call", Entity: path, Client: client, Key: c.key,
		Operation: "call", Method: r.Method, Path: path, Traceparent: c.traceparent,
	}
	if !s.ledger.arrive(c) {
		problem(w, http.StatusServiceUnavailable, errFull)
		return
	}
	s.hub.Record(event)
	event.Kind = "reply"
	if refused.problem != nil {
		s.reply(w, c, refused, event)
		return
	}
	op := control.Op{Service: "downstream", Operation: "call", Entity: path, Client: client, Key: c.key, Body: body}
	if d := s.hub.Before(r.Context(), op); d.Kind != control.Proceed {
		s.obey(w, r, c, d, event)
		return
	}
	c.at = s.hub.Now()
	c.keyed = path == "/customers" && !s.hub.Off("downstream.idempotency")
	o := s.ledger.decide(c)
	event.Effects, event.Resource = o.effects, o.resource
	if o.first {
		done := event
		done.Kind = "effect"
		s.hub.Record(done)
	}
	d := s.hub.After(r.Context(), op)
	if o.first {
		s.ledger.settled(c)
	}
	if d.Kind != control.Proceed {
		s.obey(w, r, c, d, event)
		return
	}
	s.reply(w, c, o, event)
}

// obey carries out a fault rule's decision other than Proceed. Panicking with http.ErrAbortHandler drops
// the connection, both on a socket and on the in-process transport.
func (s *Server) obey(w http.ResponseWriter, r *http.Request, c call, d control.Decision, event control.Event) {
	if d.Kind == control.Answer {
		if d.RetryAfter > 0 {
			w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(d.RetryAfter.Seconds()))))
		}
		if d.Status >= 300 && d.Status <= 399 {
			w.Header().Set("Location", "http://elsewhere.invalid"+c.path)
		}
		s.reply(w, c, outcome{
			status:   cmp.Or(d.Status, http.StatusInternalServerError),
			problem:  errors.New(cmp.Or(d.Description, "response injected by a fault rule")),
			effects:  event.Effects,
			resource: event.Resource,
			gateway:  GatewayBody(d.Gateway),
		}, event)
		return
	}
	if d.Kind == control.Silence {
		<-r.Context().Done()
	}
	panic(http.ErrAbortHandler)
}

// reply records the response in the ledger and event log, then sends it.
func (s *Server) reply(w http.ResponseWriter, c call, o outcome, event control.Event) {
	s.ledger.replied(c, Reply{At: s.hub.Now(), Status: o.status, Replayed: o.replayed, Resource: o.resource})
	event.Status, event.Replayed = o.status, o.replayed
	s.hub.Record(event)
	if o.gateway != "" {
		GatewayError{Status: o.status, Body: o.gateway}.Write(w)
		return
	}
	if o.replayed {
		w.Header().Set("Idempotent-Replayed", "true")
	}
	if o.problem != nil {
		problem(w, o.status, o.problem)
		return
	}
	w.Header().Set("Location", o.resource)
	write(w, o.status, map[string]string{"id": o.resource[strings.LastIndexByte(o.resource, '/')+1:]})
	if s.hub.Off("downstream.reply-ends") {
		endless(w)
	}
}

// endless writes spaces until the client disconnects.
func endless(w io.Writer) {
	line := bytes.Repeat([]byte(" "), 4096)
	for {
		if _, err := w.Write(line); err != nil {
			return
		}
	}
}

// read parses and validates a request. If it is invalid, refused.problem is set and c contains the fields
// parsed so far.
func read(w http.ResponseWriter, r *http.Request, path, client string) (c call, body []byte, refused outcome) {
	c = call{path: path, client: client, traceparent: r.Header.Get("Traceparent")}
	refuse := func(status int, err error) (call, []byte, outcome) {
		return c, nil, outcome{status: status, problem: err}
	}
	keys := r.Header.Values("Idempotency-Key")
	if len(keys) == 1 && validKey(keys[0]) {
		c.key = keys[0]
	}
	if path == "/customers" && c.key == "" {
		return refuse(http.StatusBadRequest, fmt.Errorf(
			"Idempotency-Key: send this header once, with 1 to %d visible ASCII characters", keyLimit))
	}
	mediaType, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || mediaType != "application/json" && !strings.HasSuffix(mediaType, "+json") {
		return refuse(http.StatusUnsupportedMediaType, errors.New("Content-Type: send application/json"))
	}
	body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, bodyLimit))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return refuse(http.StatusRequestEntityTooLarge, fmt.Errorf("the body is larger than %d bytes", bodyLimit))
	}
	if err != nil {
		return refuse(http.StatusBadRequest, fmt.Errorf("read the body: %w", err))
	}
	object, err := parse(body)
	if err != nil {
		return refuse(http.StatusBadRequest, err)
	}
	if c.fail, err = failOf(object); err != nil {
		return refuse(http.StatusBadRequest, err)
	}
	if c.payload, err = normalForm(object); err != nil {
		return refuse(http.StatusBadRequest, err)
	}
	return c, body, outcome{}
}

// parse decodes one JSON object. It rejects duplicate fields and trailing data.
func parse(body []byte) (map[string]any, error) {
	if value := jsontext.Value(body); !value.IsValid() {
		return nil, errors.New("the body must be one valid JSON document without duplicate fields")
	}
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	var object map[string]any
	if err := decoder.Decode(&object); err != nil || object == nil {
		return nil, errors.New("the body must be a JSON object")
	}
	return object, nil
}

// failOf returns the error status that the payload's "fail" field requests, or 0 if the field is absent.
func failOf(object map[string]any) (int, error) {
	value, asked := object["fail"]
	if !asked {
		return 0, nil
	}
	number, _ := value.(json.Number)
	status, err := strconv.Atoi(number.String())
	if err != nil || status < 400 || status > 599 {
		return 0, errors.New("fail: must be an HTTP status from 400 to 599")
	}
	return status, nil
}

func validKey(key string) bool {
	return key != "" && len(key) <= keyLimit && !strings.ContainsFunc(key, func(c rune) bool { return c <= ' ' || c > '~' })
}

// clientOf returns the first product name in the User-Agent header, or "" if there is none.
func clientOf(r *http.Request) string {
	product, _, _ := strings.Cut(strings.TrimSpace(r.UserAgent()), " ")
	name, _, _ := strings.Cut(product, "/")
	return name
}

// problem writes RFC 9457 problem details.
func problem(w http.ResponseWriter, status int, err error) {
	w.Header().Set("Content-Type", "application/problem+json")
	write(w, status, map[string]any{"title": http.StatusText(status), "status": status, "detail": err.Error()})
}

func write(w http.ResponseWriter, status int, body any) {
	if w.Header().Get("Content-Type") == "" {
		w.Header().Set("Content-Type", "application/json")
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // a write error means that the client disconnected
}
