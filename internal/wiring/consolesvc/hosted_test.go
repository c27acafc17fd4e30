package consolesvc_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/ui/auth"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

const issuerURL = "https://issuer.test"

// issuer signs tokens, and serves its key without a network.
type issuer struct {
	c   *console
	key *ecdsa.PrivateKey
}

func (c *console) newIssuer() issuer {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	c.Must(err)
	return issuer{c, key}
}

// RoundTrip returns one document, which serves for discovery and as the key set.
func (i issuer) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	key, err := jose.JSONWebKey{Key: i.key.Public(), Algorithm: "ES256", Use: "sig"}.MarshalJSON()
	fmt.Fprintf(w, `{"issuer":"%s","jwks_uri":"%[1]s/keys","authorization_endpoint":"%[1]s/authorize","token_endpoint":"%[1]s/token","keys":[%[2]s]}`, issuerURL, key)
	return w.Result(), err
}

// header returns the Authorization header of a user, whose subject is "id-" and their name.
func (i issuer) header(user, roles string) []string { return i.headerFor("console", user, roles) }

func (i issuer) headerFor(audience, user, roles string) []string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: i.key}, nil)
	i.c.Must(err)
	signed, err := signer.Sign(fmt.Appendf(nil, `{"iss":%q,"aud":%q,"sub":%q,"preferred_username":%q,"roles":%q,"exp":%d}`,
		issuerURL, audience, "id-"+user, user, roles, time.Now().Add(time.Hour).Unix()))
	i.c.Must(err)
	token, err := signed.CompactSerialize()
	i.c.Must(err)
	return []string{"Authorization", "Bearer " + token}
}

// host replaces the console with a hosted one.
func (c *console) host(sources ...string) issuer {
	given, err := consolesvc.ParseSources(sources)
	c.Must(err)
	i, log := c.newIssuer(), c.Log.Logger(slog.LevelInfo)
	server, err := (&consolesvc.Queues{Connections: c.conns, Given: given, Hosted: true, Name: "taskctl", StoreLimit: time.Minute, Log: log}).Dashboard()
	c.Must(err)
	guard, err := auth.New(auth.Options{Address: &net.TCPAddr{IP: net.IPv4zero}, Transport: i, Log: log, Settings: auth.Settings{
		Issuer: issuerURL, Audience: "console", RolesClaim: "roles", Client: "console", Scope: "console", PageURL: "https://console.test",
	}})
	c.Must(err)
	c.Go(server.Run)
	c.Go(guard.Run)
	time.Sleep(time.Second)
	c.pages = guard.Handler(server.Handler())
	return i
}

// call sends a request such as "GET /livez". The body is JSON under /v1, and otherwise a form.
func (c *console) call(request, body string, header ...string) *httptest.ResponseRecorder {
	method, address, _ := strings.Cut(request, " ")
	r, w := httptest.NewRequest(method, address, strings.NewReader(body)), httptest.NewRecorder()
	if r.Header.Set("Content-Type", "application/json"); !strings.HasPrefix(address, "/v1/") {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	c.pages.ServeHTTP(w, r)
	return w
}

func TestHosted_EveryRouteRequiresItsRole(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1,"iban":"DE89"}`)
		asset := regexp.MustCompile(`/assets/[^"]+`).FindString(c.request("/", nil))
		i := c.host("orders")
		tokens := map[string][]string{
			"no token": nil, "another key": c.newIssuer().header("bo", "read submit operate"), "another audience": i.headerFor("other", "bo", "read submit operate"),
		}
		roles := []string{"read", "submit", "operate", "guest"}
		for _, role := range roles {
			tokens[role] = i.header("bo", role)
		}
		const letter, task, anyone = "?source=orders&id=1", "?source=orders&key=1", ""
		for _, route := range []struct {
			request, roles string
			status         int // with a sufficient role; an action rejects its incomplete body
		}{
			{"GET /livez", anyone, 204}, {"GET /readyz", anyone, 204},
			{"GET /sign-in", anyone, 303}, {"GET /signed-in", anyone, 401}, {"POST /sign-out", anyone, 200},

			{"GET /", "read", 200}, {"GET /sources", "read", 200}, {"GET /sources/tasks?source=orders", "read", 200},
			{"GET /dead-letters?source=orders", "read", 200}, {"GET /find?key=1", "read", 200}, {"GET /workers", "read", 200},
			{"GET /message" + letter, "read", 200}, {"GET /message/body" + letter, "read", 200}, {"GET " + asset, "read", 200},
			{"GET /openapi.json", "read", 200}, {"GET /v1/task/openapi.json", "read", 200},
			{"GET /v1/task" + task, "read", 200}, {"HEAD /v1/task" + task, "read", 200},
			{"GET /v1/tasks?source=orders", "read", 200}, {"GET /sources/children?source=orders", "read", 400},

			{"POST /sources/pause", "operate", 400}, {"POST /sources/resume", "operate", 400},
			{"POST /dead-letters/replay", "operate", 400}, {"POST /dead-letters/discard", "operate", 400},
			{"POST /message/replay" + letter, "operate", 400}, {"POST /message/repair" + letter, "operate", 400},
			{"POST /message/resolve" + letter, "operate", 400}, {"POST /message/discard" + letter, "operate", 400},
			{"POST /find/cancel" + task, "operate", 400}, {"POST /find/signal" + task, "operate", 400}, {"POST /find/erase" + task, "operate", 400},
			{"POST /find/resolve" + task, "operate", 400},
			{"GET /sources/schedules?source=orders", "read", 200}, {"GET /v1/tasks/schedules?source=orders", "read", 200}, {"GET /sources/start?source=orders", "read", 200},
			{"POST /sources/start?source=orders", "submit", 422}, {"POST /sources/schedules/start?source=orders", "submit", 409},
			{"POST /v1/task/cancel" + task, "operate", 400}, {"POST /v1/task/erase" + task, "operate", 400},
			{"POST /v1/task/signal" + task, "submit operate", 400}, {"POST /v1/task/start" + task, "submit", 400},

			{"GET /v1/task/cancel" + task, "read", 405}, {"DELETE /v1/task" + task, "operate", 405},
			{"GET /executions", "read", 404}, {"GET /live", "read", 404}, {"POST /v1/executions", "submit", 404},
		} {
			for name, header := range tokens {
				want := http.StatusUnauthorized
				if route.roles == anyone || strings.Contains(route.roles, name) {
					want = route.status
				} else if slices.Contains(roles, name) {
					want = http.StatusForbidden
				}
				got := c.call(route.request, "source=orders", header...)
				if got.Code != want || name != "read" && strings.Contains(got.Body.String(), "DE89") {
					c.t.Errorf("%s with %s: %d, want %d, and the payload only with read: %.200s", route.request, name, got.Code, want, got.Body)
				}
			}
		}
	})
}

func TestHosted_OffersAReaderNoAction(t *testing.T) {
	withConsole(t, func(c *console) {
		c.awaitApproval()
		c.send("orders", `{"id":1}`)
		c.request("/sources/pause", url.Values{"type": {"ship"}, "reason": {"outage"}})
		i := c.host("orders", "approvals")
		for _, page := range []string{"/", "/find?key=1", "/find?key=2", "/dead-letters?source=orders", "/find?key=a%26b", "/message?source=orders&id=1"} {
			c.expect(c.request(page, nil, i.header("bo", "read")...), "<h1", `!method="post" action="/`)
			c.expect(c.request(page, nil, i.header("bo", "read operate")...), `method="post" action="/`)
		}
	})
}

// A hosted console records the principal of each request with its action (consolesvc/Q4).
func TestHosted_RecordsThePrincipal(t *testing.T) {
	withConsole(t, func(c *console) {
		c.awaitApproval()
		c.send("orders", `{"id":"lost"}`, `{"id":2}`, `{"id":3}`)
		i := c.host("orders", "approvals")
		as := func(user string) []string { return i.header(user, "read operate") }
		c.request("/message/resolve?source=orders&id=1", fill(c.request("/find?key=lost", nil, as("al")...), "resolve", "resultRef", "parcel/1"), as("bo")...)
		c.call("POST /v1/task/cancel?source=orders&key=2", "", as("cy")...)
		c.call("POST /v1/task/erase?source=orders&key=2", `{"reason":"request 7"}`, as("di")...)
		c.call("POST /v1/task/signal?source=approvals&key=a%26b", `{"name":"other"}`, as("ed")...)
		c.call("POST /v1/task/start?source=approvals&key=new", `{"type":"approve"}`, i.header("ivy", "submit")...)
		c.call("POST /sources/pause", "type=ship&reason=outage", as("flo")...)
		for page, user := range map[string]string{"/find?key=lost": "bo", "/v1/task?source=orders&key=2": "di", "/v1/task?source=approvals&key=a%26b": "ed", "/": "flo"} {
			c.expect(c.request(page, nil, as("al")...), user+" (id-"+user+")")
		}
		c.call("POST /sources/resume", "type=ship", as("gus")...)
		preview := c.request("/dead-letters/replay", url.Values{"source": {"orders"}, "filter": {"{}"}}, as("al")...)
		c.request("/dead-letters/replay", fill(preview, "confirm", "confirm", "yes"), as("hal")...)
		for operation, user := range map[string]string{"resolve": "bo", "cancel": "cy", "erase": "di", "signal": "ed", "pause": "flo", "resume": "gus", "replay": "hal", "start": "ivy"} {
			if n := c.Log.Count("operation="+operation, `by="`+user+" (id-"+user+")"); n != 1 {
				c.t.Errorf("the %s by %s is logged %d times", operation, user, n)
			}
		}
	})
}

// A hosted console neither shows nor changes the claims, workers or task types of other sources (consolesvc/Q3).
func TestHosted_ReachesOnlyItsSources(t *testing.T) {
	withConsole(t, func(c *console) {
		c.awaitApproval()
		c.request("/sources/pause", url.Values{"type": {"approve"}, "reason": {"audit"}})
		id := decoder.ClaimID("approvals", "", "a&b")
		before, err := c.conns.Cosmos.Claims().Record(id).Read(c.Context())
		c.Must(err)
		c.send("orders", `{"id":1}`)
		child := before.Claim
		child.ID, child.Parent = claim.ChildID(id, 1), &claim.Parent{ID: id, Name: "first"}
		_, err = c.conns.Cosmos.Claims().Record(child.ID).Create(c.Context(), child)
		c.Must(err)
		c.expect(c.request("/v1/task?source=approvals&key="+child.ID, nil), `"parent"`)
		user := c.host("Orders").header("bo", "read submit operate")

		for _, page := range []string{"/", "/workers", "/find?key=a%26b", "/find?key=" + id, "/find?key=" + child.ID, "/sources/tasks?source=orders", "/sources/tasks?label=a=1"} {
			c.expect(c.request(page, nil, user...), "<h1", "!approv")
		}
		const form = `key=event-1&name=approval&value={"other":1}&type=approve&resultRef=x&reason=test`
		for request, want := range map[string]int{
			"GET /v1/tasks?source=approvals":                     403,
			"GET /sources/tasks?source=approvals":                404,
			"GET /sources/children?source=orders&claim=" + id:    404,
			"GET /dead-letters?source=approvals":                 404,
			"GET /v1/task?source=approvals&key=a%26b":            403,
			"POST /v1/task/cancel?source=approvals&key=a%26b":    403,
			"GET /v1/task?source=orders&key=" + id:               404,
			"POST /find/cancel?source=approvals&claim=" + id:     404,
			"POST /find/cancel?source=orders&claim=" + id:        404,
			"POST /find/signal?source=orders&claim=" + id:        409,
			"POST /find/erase?source=orders&claim=" + id:         404,
			"GET /v1/task?source=orders&key=" + child.ID:         404,
			"POST /find/cancel?source=orders&claim=" + child.ID:  404,
			"POST /find/resolve?source=orders&claim=" + child.ID: 409,
			"GET /sources/schedules?source=approvals":            404,
			"GET /v1/tasks/schedules?source=approvals":           403,
			"POST /sources/start?source=approvals":               404,
			"POST /sources/pause":                                403,
			"POST /sources/resume":                               403,
		} {
			if got := c.call(request, form, user...); got.Code != want || strings.Contains(got.Body.String(), "approved") {
				c.t.Errorf("%s: %d, want %d without the workflow's fields: %s", request, got.Code, want, got.Body)
			}
		}
		if after, err := c.conns.Cosmos.Claims().Record(id).Read(c.Context()); err != nil || after.ETag != before.ETag {
			c.t.Errorf("the claim of the other source has changed: %+v, %v", after, err)
		}

		own := &queues.Source{From: decoder.Source{Queue: "orders"}}
		inspector := queues.Inspector{Claims: c.conns.Cosmos.Claims(), Consumer: "orders", Owns: own.Owns}
		var moved delivery.Dead
		moved.Properties = map[string]any{delivery.PropertyClaim: id}
		if m, err := inspector.Inspect(c.Context(), moved, time.Now()); err != nil || m.Claim != nil || !m.MayHaveSucceeded() {
			c.t.Errorf("a dead letter that names the other source's claim: %+v, %v", m, err)
		}

		services.StartWorker(c.Fixture, "other", func(cfg *workersvc.Config, _ *process.Deps) {
			cfg.Queue, cfg.Format, cfg.Key, cfg.Handlers = "retry", "json", ".body.id", []*handler.Handler{c.shipping()}
		})
		time.Sleep(time.Minute)
		c.expect(c.request("/sources/pause", url.Values{"type": {"ship"}, "reason": {"outage"}}, user...), "(403)", "taskctl pause")
	})
}

// The console ends its own early pause, but neither sees nor takes over that of another operator.
func TestHosted_PausesAnUnregisteredTypeEarly(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Minute)
		c.request("/sources/pause", url.Values{"type": {"foreign"}, "reason": {"audit"}, "early": {"yes"}})
		user := c.host("Orders").header("bo", "read operate")
		post := func(action, form string, want int) {
			t.Helper()
			if got := c.call("POST /sources/"+action, form+"&reason=audit", user...); got.Code != want {
				t.Errorf("%s %s: %d, want %d", action, form, got.Code, want)
			}
		}
		post("pause", "type=pack", 403)
		post("pause", "type=pack&early=yes", 303)
		post("pause", "type=foreign&early=yes", 403)
		post("resume", "type=foreign", 403)
		c.expect(c.request("/sources", nil, user...), "pack is paused", "!foreign")
		post("resume", "type=pack", 303)
		c.expect(c.request("/sources", nil, user...), "!pack is paused")
	})
}
