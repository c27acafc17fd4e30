package gateway

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/test/support/pki"
)

const (
	applied, none, unknown = journal.EffectApplied, journal.EffectNone, journal.EffectUnknown

	underscored = "Idempotency_Key" // nginx drops a header with this name
)

// call is a handler with one task, and what must become of it.
type call struct {
	listener   string // default PLAIN; the others require a client certificate, which has expired at first
	method     string // default POST
	path       string // the location in nginxConfig, and the ledger's behaviour
	keyHeader  string // empty for an at-most-once call
	anySuccess bool   // the handler does not test the body of a 2xx

	effect  string // what the claim records
	effects int    // what the ledger counts
	warning string // if these contradict each other: what the worker's warning names
}

const keyed = "Idempotency-Key"

var calls = []call{
	{path: "/proxy/ok", effect: applied, effects: 1},
	{path: "/proxy/ok", keyHeader: keyed, effect: applied, effects: 1},
	{path: "/proxy/reject", effect: none},
	{path: "/proxy/reject", keyHeader: keyed, effect: none},

	// nginx loses the response, and reports that as 502, 504, 404 or 405.
	{path: "/proxy/drop", effect: unknown, effects: 1},
	{path: "/proxy/drop", keyHeader: keyed, effect: applied, effects: 1},
	{path: "/timeout/hang", effect: unknown, effects: 1},
	{path: "/timeout/hang", keyHeader: keyed, effect: applied, effects: 1},
	{path: "/page404/hang", effect: unknown, effects: 1},
	{path: "/page404/hang", keyHeader: keyed, effect: applied, effects: 1},
	{path: "/page405/hang", effect: unknown, effects: 1},
	{path: "/page405/hang", keyHeader: keyed, effect: applied, effects: 1},

	// The API is down, and nginx serves a page with 200.
	{path: "/maintenance/ok", effect: unknown},
	{path: "/maintenance/ok", anySuccess: true, effect: unknown},

	// nginx repeats a request, or drops its key.
	{path: "/retry/drop", effect: unknown, effects: 1},
	{path: "/retry/drop", method: "PUT", keyHeader: keyed, effect: applied, effects: 1},
	{path: "/retry/drop", method: "PUT", effect: applied, effects: 2, warning: "PUT"},
	{path: "/retry/drop", method: "DELETE", effect: applied, effects: 2, warning: "DELETE"},
	{path: "/retry-post/running", keyHeader: keyed, effect: applied, effects: 1},
	{path: "/proxy/drop", keyHeader: underscored, effect: applied, effects: 2, warning: "underscore"},

	{listener: "TLS12", path: "/proxy/ok", effect: none},
	{listener: "TLS12", path: "/proxy/ok", keyHeader: keyed, effect: applied, effects: 1},
	{listener: "TLS13", path: "/proxy/ok", effect: none},
	{listener: "TLS13", path: "/proxy/ok", keyHeader: keyed, effect: applied, effects: 1},
}

func name(i int) string { return fmt.Sprintf("call%02d", i) }

func (c call) url(n *nginx) string { return n.urls[cmp.Or(c.listener, "PLAIN")] + c.path }

// Behind nginx, a claim contradicts the ledger only if the worker has warned of the cause (httpcall/H5, httpcall/H7).
func TestNginx_NoClaimContradictsTheLedger(t *testing.T) {
	program := findNginx(t)
	for language, newWorker := range map[string]func(*system, *nginx, *pki.Authority, string) *oneeffect.Worker{"YAML": yamlWorker, "Go": goWorker} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			ca, book := pki.New(t), newLedger()
			api := httptest.NewServer(book)
			t.Cleanup(api.Close)
			n, s := startNginx(t, program, ca, api.Listener.Addr().String()), newSystem(t)
			cert := pki.Write(t, filepath.Join(t.TempDir(), "client.pem"), ca.Expired("client"))
			s.Go(newWorker(s, n, ca, cert).Run)

			var all, secure []string
			for i, c := range calls {
				if all = append(all, name(i)); c.listener != "" {
					secure = append(secure, name(i))
				}
				s.submit(name(i), name(i))
			}
			s.await(secure, wasRefused)
			pki.Write(t, cert, ca.Valid("client"))
			claims := s.await(all, finished)

			// A request may reach the ledger after nginx has given up on it.
			eventually(t, func() string {
				for i, c := range calls {
					if got := book.count(name(i)); got < c.effects {
						return fmt.Sprintf("%+v has %d effects", c, got)
					}
				}
				return ""
			})
			s.Close()
			n.stop()
			api.Close()
			for i, c := range calls {
				stored, effects := claims[name(i)], book.count(name(i))
				if stored.Effect() != c.effect || effects != c.effects {
					t.Errorf("%+v: the claim has the effect %s, and the ledger counts %d: %+v", c, stored.Effect(), effects, stored.Attempts)
				}
				// A YAML handler is reported by its line when it loads, and a Go handler by its type when it runs.
				warned := c.warning != "" && s.Log.Count(c.warning, map[string]string{"YAML": fmt.Sprintf("line %d:", i+1), "Go": name(i)}[language]) > 0
				if contradicts(stored.Effect(), effects) && !warned {
					t.Errorf("%+v: the claim contradicts the ledger without a warning", c)
				}
			}
			if s.Log.Count("client certificate needs renewal", "CN=client") == 0 {
				t.Error("the log has no warning about the certificate")
			}
		})
	}
}

func contradicts(effect string, effects int) bool {
	return effects > 1 || effect == applied && effects == 0 || effect == none && effects > 0
}

func wasRefused(c claim.Claim) bool {
	return slices.ContainsFunc(c.Attempts, func(a claim.Attempt) bool {
		return slices.ContainsFunc(a.Calls, func(r claim.CallRecord) bool { return strings.Contains(r.Error, "client certificate") })
	})
}

// yamlWorker declares calls[i] on line i+1.
func yamlWorker(s *system, n *nginx, _ *pki.Authority, cert string) *oneeffect.Worker {
	for i, c := range calls {
		request, rest := fmt.Sprintf("url: %q, method: %s", c.url(n), cmp.Or(c.method, "POST")), "idempotency: {honoured: false}"
		if c.keyHeader != "" {
			rest = "idempotency: {honoured: true, inProgress: 409, header: " + c.keyHeader + "}, retry: {attempts: 20, backoff: 1s..1s}"
		}
		if !c.anySuccess {
			rest += ", result: /id"
		}
		if c.listener != "" {
			request += ", headers: {Host: " + site + "}"
			rest += fmt.Sprintf(", tls: {ca: %q, cert: %[2]q, key: %[2]q, serverName: %s}", n.ca, cert, site)
		}
		s.config.HandlersYAML = fmt.Appendf(s.config.HandlersYAML, "- {type: %s, request: {%s, json: .payload}, %s}\n", name(i), request, rest)
	}
	return oneeffect.NewWorker(s.config)
}

func goWorker(s *system, n *nginx, ca *pki.Authority, cert string) *oneeffect.Worker {
	s.config.HTTPTransport = &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{
		RootCAs: ca.Roots(), ServerName: site,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair, err := tls.LoadX509KeyPair(cert, cert)
			return &pair, err
		},
	}}
	w := oneeffect.NewWorker(s.config)
	for i, c := range calls {
		handle := func(ctx context.Context, t oneeffect.Task[payload]) (struct{}, error) {
			return c.send(ctx, t, c.url(n))
		}
		if c.keyHeader == "" {
			oneeffect.Handle(w, name(i), oneeffect.AtMostOnce(), handle)
		} else {
			oneeffect.Handle(w, name(i), oneeffect.Idempotent(time.Hour), handle, oneeffect.WithAttempts(20), oneeffect.WithBackoff(time.Second, time.Second))
		}
	}
	return w
}

// send uses PostJSON if that can make the call, and otherwise CheckResponse.
func (c call) send(ctx context.Context, t oneeffect.Task[payload], url string) (result struct{}, err error) {
	if c.method == "" && c.keyHeader != underscored && !c.anySuccess {
		result, err = oneeffect.PostJSON[struct{}](ctx, t, url, t.Payload, http.Header{"Host": {site}})
		if failed, ok := errors.AsType[*oneeffect.CallError](err); ok && failed.Status() == http.StatusConflict {
			err = errors.New("the first request is still running") // what inProgress declares in YAML
		}
		return result, err
	}
	r, err := http.NewRequestWithContext(ctx, cmp.Or(c.method, "POST"), url, bytes.NewReader(fmt.Appendf(nil, `{"name":%q}`, t.Payload.Name)))
	if err != nil {
		return result, err
	}
	if c.keyHeader != "" {
		r.Header.Set(c.keyHeader, t.IdempotencyKey)
	}
	resp, err := t.HTTPClient.Do(r)
	if err := oneeffect.CheckResponse(resp, err); err != nil {
		return result, err
	}
	return result, resp.Body.Close()
}
