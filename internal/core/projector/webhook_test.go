package projector_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/projector"
)

// attempt is one webhook request.
type attempt struct {
	source, body        string
	timestamp           string
	signature, delivery string
	path, method        string
	ctx                 context.Context // the request's context; nil means the test's
}

// attemptOf returns a valid webhook request, signed with the current time.
func attemptOf(body, delivery string) attempt {
	now := time.Now()
	return attempt{
		source: "billing", body: body, timestamp: strconv.FormatInt(now.Unix(), 10),
		signature: projector.Sign(secret, now, []byte(body)), delivery: delivery,
	}
}

const paid = `{"requestId":"req-4401","resource":"invoice-7","version":3,"state":{"paid":true}}`

// response is the HTTP response that a webhook's sender receives.
type response struct {
	Status  int
	Type    string
	Retry   string
	Result  string `json:"result"`
	Class   string `json:"class"`
	Version int64  `json:"version"`
	Found   int64  `json:"found"`
	Detail  string `json:"detail"`
}

func (w *world) post(a attempt) response {
	w.t.Helper()
	method, path := a.method, a.path
	if method == "" {
		method = http.MethodPost
	}
	if path == "" {
		path = "/webhooks/" + a.source
	}
	ctx := a.ctx
	if ctx == nil {
		ctx = w.t.Context()
	}
	r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(a.body))
	for name, value := range map[string]string{projector.HeaderTimestamp: a.timestamp, projector.HeaderSignature: a.signature, projector.HeaderDelivery: a.delivery} {
		if value != "" {
			r.Header.Set(name, value)
		}
	}
	recorder := httptest.NewRecorder()
	w.webhooks.Handler().ServeHTTP(recorder, r)
	result := recorder.Result()
	body, err := io.ReadAll(result.Body)
	if err != nil {
		w.t.Error(err)
	}
	got := response{Status: result.StatusCode, Type: result.Header.Get("Content-Type"), Retry: result.Header.Get("Retry-After")}
	if strings.HasSuffix(got.Type, "json") {
		if err := json.Unmarshal(body, &got); err != nil {
			w.t.Errorf("%s: %v", body, err)
		}
	}
	return got
}

// wantInvoice checks the state and version of invoice-7.
func (w *world) wantInvoice(state string, version int64) {
	w.t.Helper()
	s, err := w.db.Webhooks().Item(w.t.Context(), "billing:invoice-7")
	if err != nil || string(s.Item.State) != state || s.Item.Version != version {
		w.t.Errorf("invoice-7 is %s at version %d, %v, want %s at %d", s.Item.State, s.Item.Version, err, state, version)
	}
}

// Invariant projector/P4: a MessageId or webhook delivery id is stored for diagnosis, and affects no decision.
// Invariant projector/P6: an applied, duplicate or stale webhook gets 200, and a conflicting one gets 409.
func TestWebhook_RetryIsReportedAsDuplicate(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for i, want := range []response{
			{Status: 200, Result: "applied", Class: "RECEIPT_COMMITTED_EFFECT_APPLIED", Version: 3},
			{Status: 200, Result: "duplicate", Class: "DUPLICATE_SUPPRESSED", Version: 3},
			{Status: 200, Result: "duplicate", Class: "DUPLICATE_SUPPRESSED", Version: 3},
		} {
			time.Sleep(time.Minute) // each attempt has its own time, signature and delivery id
			got := w.post(attemptOf(paid, "delivery-"+strconv.Itoa(i)))
			want.Type = "application/json"
			if got != want {
				t.Errorf("attempt %d: %+v, want %+v", i, got, want)
			}
		}
		w.wantInvoice(`{"paid":true}`, 3)
		r, err := w.db.Webhooks().Receipt(t.Context(), "billing:invoice-7", "webhook:billing:invoice-7:req-4401")
		if err != nil || r.Delivery != "delivery-0" || r.TTL != 60*24*3600 {
			t.Errorf("the receipt is %+v, %v", r, err)
		}
	})
}

// Invariant projector/P6: an applied, duplicate or stale webhook gets 200, and a conflicting one gets 409.
func TestWebhook_LowerVersionIsStale(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.post(attemptOf(paid, "A"))
		for request, version := range map[string]string{"req-4402": "2", "req-4403": "3"} {
			body := `{"requestId":"` + request + `","resource":"invoice-7","version":` + version + `,"state":{"paid":false}}`
			if got := w.post(attemptOf(body, "A")); got.Status != 200 || got.Result != "stale" || got.Class != "STALE_EVENT_REJECTED" || got.Found != 3 {
				t.Errorf("version %s: %+v", version, got)
			}
		}
		w.wantInvoice(`{"paid":true}`, 3)
		newer := `{"requestId":"req-4404","resource":"invoice-7","version":5,"state":{"paid":false}}`
		if got := w.post(attemptOf(newer, "A")); got.Result != "applied" || got.Found != 3 {
			t.Errorf("a greater version: %+v", got)
		}
		w.wantInvoice(`{"paid":false}`, 5)
	})
}

// Invariant projector/P6: an applied, duplicate or stale webhook gets 200, and a conflicting one gets 409.
func TestWebhook_ReusedRequestIDIsConflict(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.post(attemptOf(paid, "A"))
		w.writes()
		for _, other := range []string{strings.Replace(paid, "true", "false", 1), strings.Replace(paid, "3", "4", 1)} {
			if got := w.post(attemptOf(other, "A")); got.Status != http.StatusConflict || got.Type != "application/problem+json" || !strings.Contains(got.Detail, "nothing was changed") {
				t.Errorf("%s: %+v", other, got)
			}
		}
		if w.writes() != 0 {
			t.Error("a conflict wrote")
		}
		w.wantLog("level=ERROR", "class=RECEIPT_CONFLICT")
		w.wantInvoice(`{"paid":true}`, 3)
		// A request ID is scoped to its source and resource.
		a := attemptOf(strings.Replace(paid, "invoice-7", "invoice-8", 1), "A")
		if got := w.post(a); got.Result != "applied" {
			t.Errorf("the same request about another resource: %+v", got)
		}
		a = attemptOf(strings.Replace(paid, "true", "false", 1), "A")
		a.source, a.signature = "shop", projector.Sign([]byte("a new secret of shop"), time.Now(), []byte(a.body))
		if got := w.post(a); got.Result != "applied" {
			t.Errorf("the same request of another source: %+v", got)
		}
	})
}

// Invariant projector/P5: a webhook is accepted only if its whole body and a recent timestamp are validly signed.
func TestWebhook_RequiresValidSignature(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		at := func(d time.Duration) func(*attempt) {
			return func(a *attempt) {
				then := time.Now().Add(d)
				a.timestamp, a.signature = strconv.FormatInt(then.Unix(), 10), projector.Sign(secret, then, []byte(a.body))
			}
		}
		w.requests()
		for name, change := range map[string]func(*attempt){
			"no signature": func(a *attempt) { a.signature = "" },
			"no timestamp": func(a *attempt) { a.timestamp = "" },
			"another secret": func(a *attempt) {
				a.signature = projector.Sign([]byte("another secret of 16"), time.Now(), []byte(a.body))
			},
			"another body": func(a *attempt) { a.body += " " },
			"another time": func(a *attempt) { a.timestamp = strconv.FormatInt(time.Now().Unix()+1, 10) },
			"a signature of the body alone": func(a *attempt) {
				mac := hmac.New(sha256.New, secret)
				mac.Write([]byte(a.body))
				a.signature = "v1=" + hex.EncodeToString(mac.Sum(nil))
			},
			"a signature of zeros":             func(a *attempt) { a.signature = "v1=" + strings.Repeat("00", 32) },
			"another version":                  func(a *attempt) { a.signature = "v0=" + strings.TrimPrefix(a.signature, "v1=") },
			"half a signature":                 func(a *attempt) { a.signature = a.signature[:35] },
			"an empty signature":               func(a *attempt) { a.signature = "v1=" },
			"a blank within a signature":       func(a *attempt) { a.signature = "v1= " + strings.TrimPrefix(a.signature, "v1=") },
			"a time that is no number":         func(a *attempt) { a.timestamp = "now" },
			"a time with a sign":               func(a *attempt) { a.timestamp = "+" + a.timestamp },
			"an old signature":                 at(-5*time.Minute - time.Second),
			"a signature of the future":        at(5*time.Minute + time.Second),
			"an unknown source":                func(a *attempt) { a.source = "nobody" },
			"another source's secret":          func(a *attempt) { a.source = "shop" },
			"a body that is no JSON, unsigned": func(a *attempt) { a.body, a.signature = "hello", "v1=00" },
			"the fifth signature of a list":    func(a *attempt) { a.signature = strings.Repeat("v1=00 ", 4) + a.signature },
			"the dummy secret of an unknown source": func(a *attempt) {
				a.source, a.signature = "nobody", projector.Sign(make([]byte, 32), time.Now(), []byte(a.body))
			},
		} {
			a := attemptOf(paid, "A")
			change(&a)
			if got := w.post(a); got.Status != http.StatusUnauthorized || got.Type != "application/problem+json" {
				t.Errorf("%s: %+v, want 401", name, got)
			}
		}
		if n := w.requests(); n != 0 {
			t.Errorf("made %d Cosmos DB requests, want none", n)
		}
		for name, change := range map[string]func(*attempt){
			"almost old":       at(-5*time.Minute + time.Second),
			"almost too early": at(5*time.Minute - time.Second),
			"one of a list":    func(a *attempt) { a.signature = "v1=00 v2=x " + a.signature },
			"the old secret during a rotation": func(a *attempt) {
				a.source, a.signature = "shop", projector.Sign([]byte("an old secret of shop"), time.Now(), []byte(a.body))
			},
		} {
			a := attemptOf(paid, "A")
			change(&a)
			if got := w.post(a); got.Status != http.StatusOK {
				t.Errorf("%s: %+v, want 200", name, got)
			}
		}
	})
}

// A webhook with an invalid or oversized body, or a wrong method or path, gets a 4xx without any request to
// Cosmos DB (projector/P5).
func TestWebhook_RejectsUnreadableRequest(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.requests()
		for body, want := range map[string]int{
			"":                                       http.StatusBadRequest,
			"hello":                                  http.StatusBadRequest,
			strings.Replace(paid, "req-4401", "", 1): http.StatusBadRequest,
			strings.Replace(paid, ":3", ":-3", 1):    http.StatusBadRequest,
			strings.Replace(paid, "true", strings.Repeat("7", 5<<10), 1): http.StatusRequestEntityTooLarge,
		} {
			if got := w.post(attemptOf(body, "A")); got.Status != want || got.Detail == "" {
				t.Errorf("%.40q: %+v, want %d", body, got, want)
			}
		}
		for _, a := range []attempt{{method: http.MethodGet, path: "/webhooks/billing"}, {path: "/webhooks/"}, {path: "/webhooks/a/b"}} {
			if got := w.post(a); got.Status < 400 || got.Status >= 500 {
				t.Errorf("%s %s: %d", a.method, a.path, got.Status)
			}
		}
		if n := w.requests(); n != 0 {
			t.Errorf("made %d Cosmos DB requests, want none", n)
		}
	})
}

// Invariant projector/P3: an event with an unknown result is retried, and its webhook gets a 503.
func TestWebhook_Responds503DuringOutage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		down := w.arm(control.Rule{Do: "answer", Status: http.StatusServiceUnavailable})
		start := time.Now()
		if got := w.post(attemptOf(paid, "A")); got.Status != http.StatusServiceUnavailable || got.Retry == "" {
			t.Errorf("during the outage: %+v", got)
		}
		if took := time.Since(start); took > 31*time.Second {
			t.Errorf("the sender waited %v", took)
		}
		down()
		if got := w.post(attemptOf(paid, "B")); got.Result != "applied" {
			t.Errorf("after the outage: %+v", got)
		}
	})
}

func TestWebhook_FinishesAfterSenderDisconnects(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.arm(control.Rule{Match: control.Match{Operation: "batch"}, Do: "delay", Delay: control.Duration(5 * time.Second)})
		ctx, gone := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, gone)
		a := attemptOf(paid, "A")
		a.ctx = ctx
		if got := w.post(a); got.Result != "applied" {
			t.Errorf("%+v", got)
		}
		w.wantInvoice(`{"paid":true}`, 3)
	})
}

// A webhook's delivery id is stored for diagnosis, and affects no decision (projector/P4). It is truncated, and its
// control and non-ASCII characters are removed.
func TestWebhook_SanitizesDeliveryID(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.post(attemptOf(paid, "d\n\x00é-"+strings.Repeat("x", 200)))
		r, err := w.db.Webhooks().Receipt(t.Context(), "billing:invoice-7", "webhook:billing:invoice-7:req-4401")
		if want := "d-" + strings.Repeat("x", 126); err != nil || r.Delivery != want {
			t.Errorf("kept as %q, %v, want %q", r.Delivery, err, want)
		}
	})
}

// A webhook above the concurrency limit gets a 503 with Retry-After, so that its sender retries (projector/P3).
func TestWebhook_LimitsConcurrency(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		rule, err := w.Hub.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "read"}, Do: "hold"})
		if err != nil {
			t.Fatal(err)
		}
		responses := make(chan response, 2)
		for _, request := range []string{"req-1", "req-2"} {
			a := attemptOf(strings.Replace(strings.Replace(paid, "req-4401", request, 1), "invoice-7", request, 1), "A")
			go func() { responses <- w.post(a) }()
		}
		synctest.Wait()
		if got := w.post(attemptOf(paid, "A")); got.Status != http.StatusServiceUnavailable || got.Retry == "" {
			t.Errorf("over the limit: %+v", got)
		}
		if err := w.Hub.Release(rule, control.Release{Action: "go"}); err != nil {
			t.Fatal(err)
		}
		if err := w.Hub.Disarm(rule); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if got := <-responses; got.Result != "applied" {
				t.Errorf("%+v", got)
			}
		}
	})
}

// The expected signature comes from this command:
// printf '1700000000.{"a":1}' | openssl dgst -sha256 -hmac 0123456789abcdef0123456789abcdef
func TestSign_MatchesOpenSSL(t *testing.T) {
	const want = "v1=f05f2539e3ae1c49aec5f8cfdad75ef6b06480b133973ffbb7ec9e18827af177"
	if got := projector.Sign(secret, time.Unix(1700000000, 0), []byte(`{"a":1}`)); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestWebhook_ExplainsInvalidBody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const versions = "from 1 to 9007199254740991"
		w.requests()
		for _, test := range []struct{ from, to, want string }{
			{"requestId", "RequestId", `case-sensitive: write "requestId", not "RequestId"`},
			{":3", ":638712864000000000", versions},
			{":3", `:"638712864000000000"`, versions},
			{":3", ":99999999999999999999", versions},
			{"true", strings.Repeat("[", 130) + strings.Repeat("]", 130), "nested too deeply"},
		} {
			got := w.post(attemptOf(strings.Replace(paid, test.from, test.to, 1), "A"))
			if got.Status != http.StatusBadRequest || !strings.Contains(got.Detail, test.want) {
				t.Errorf("%.30s: got %+v, want 400 with %q", test.to, got, test.want)
			}
		}
		if n := w.requests(); n != 0 {
			t.Errorf("invalid webhooks caused %d Cosmos DB requests", n)
		}
	})
}

func TestWebhook_AcceptsBOMAndKeepsDigits(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const numbers = "[12345678901234567891,1.000000000000000001]"
		body := strings.Replace(paid, "true", numbers, 1)
		if got := w.post(attemptOf("\ufeff"+body, "A")); got.Result != "applied" {
			t.Errorf("with a BOM: %+v", got)
		}
		w.wantInvoice(`{"paid":`+numbers+`}`, 3)
		if got := w.post(attemptOf(body, "B")); got.Result != "duplicate" {
			t.Errorf("without the BOM: %+v", got)
		}
		if got := w.post(attemptOf(strings.Replace(body, "001]", "002]", 1), "C")); got.Status != http.StatusConflict {
			t.Errorf("with another last digit: %+v", got)
		}
	})
}
