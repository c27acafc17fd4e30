package harness

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
)

// accepts matches the claim write that follows the downstream's 202 Accepted, and saves the URL to poll. stage.arm adds
// that URL to the match.
var accepts = match{Service: "cosmos", Operation: "replace", Entity: "claims"}

// queryRows are the crash points of handlers that declare poll or lookup.
var queryRows = []crossing{
	{
		row: "poll: 202 received, operation not saved", point: point{program: "worker", at: accepts, poll: true},
		keyed: all(once, sigkill), keyless: all(unknown(1), sigkill),
	},
	{
		row: "poll: operation saved, answer lost", point: point{program: "worker", at: accepts, after: true, poll: true},
		keyed: all(once, sigkill, alive), keyless: all(once, sigkill, sigstop, alive),
	},
	{
		row: "poll: operation finished, completion not written", point: point{program: "worker", at: completes, poll: true},
		keyed: all(once, sigkill), keyless: all(once, sigkill),
	},
	{
		row: "lookup: call applied, answer lost", point: point{program: "worker", at: calls, after: true, lookup: true},
		keyless: all(once, sigkill, alive),
	},
	{
		row: "lookup: call applied, completion not written", point: point{program: "worker", at: completes, lookup: true},
		keyless: all(once, sigkill, sigstop),
	},
	{
		row: "lookup: call never arrives", point: point{program: "worker", at: calls, lookup: true},
		keyless: all(unknown(0), sigkill),
	},
	{
		row: "lookup: call arrives after the lookup", point: point{program: "worker", at: calls, late: true, lookup: true},
		keyless: all(unknown(1), sigkill),
	},
}

// collection returns the URL path to which the handler posts. The created resource is always this path plus
// "/1001", because each test case has a new downstream, which numbers resources from 1001.
func (s *stage) collection() string {
	if s.cell.isKeyed {
		return "/customers"
	}
	return "/letters"
}

// declareHandlers returns the test case's handlers.yaml. If the case tests polling, it also starts a proxy that
// turns the downstream's successful POST responses into 202 Accepted.
func (s *stage) declareHandlers() []byte {
	base, query := "${PRINT_URL}", `lookup: { url: "URL/1001", found: '.status == 200' }`
	switch {
	case s.cell.point.poll:
		target := &url.URL{Scheme: "http", Host: s.downstream}
		proxy := httputil.NewSingleHostReverseProxy(target)
		proxy.ModifyResponse = func(r *http.Response) error {
			if r.Request.Method == http.MethodPost && r.StatusCode < 300 {
				r.StatusCode = http.StatusAccepted
			}
			return nil
		}
		s.gateway = httptest.NewServer(proxy)
		base, query = s.gateway.URL, `poll: { done: '.body.id != null' }`
	case !s.cell.point.lookup:
		return crashHandlers
	}
	address := base + s.collection()
	return fmt.Appendf(nil, "- type: %s\n  request: { url: %q, timeout: 11s }\n  idempotency: { honoured: %t }\n  result: /id\n  %s\n",
		s.taskType(), address, s.cell.isKeyed, strings.Replace(query, "URL", address, 1))
}
