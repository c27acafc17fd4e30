package auth

import (
	"encoding/base64"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// inBubble runs a test in virtual time, with a working OpenID Connect issuer.
func inBubble(t *testing.T, test func(t *testing.T, a *testAuth)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		a := newTestAuth(t, &issuer{url: "https://issuer.example"}, nil, offLoopback)
		defer a.run()()
		synctest.Wait()
		test(t, a)
	})
}

// A token that matches no cached key triggers a refresh of the issuer's keys (auth/A2).
func TestKeys_RefreshOnUnknownKey(t *testing.T) {
	inBubble(t, func(t *testing.T, b *testAuth) {
		second := ecKey(t, "ec-2")
		token := second.token(t, b.url, nil)
		if w := b.getWithToken(token); w.Code != http.StatusUnauthorized {
			t.Fatalf("before it is published: %d", w.Code)
		}
		b.set(func() { b.published = []any{b.rsa.public(), second.public()} })
		time.Sleep(minRefreshGap)
		var wg sync.WaitGroup
		for range 32 {
			wg.Go(func() {
				if w := b.getWithToken(token); w.Code != http.StatusOK {
					t.Errorf("after rotation: %d %s", w.Code, w.Body)
				}
			})
		}
		wg.Wait()
		if b.keyRequests() != 2 {
			t.Errorf("the keys were read %d times, want 2: at the start and for 32 tokens of a new key", b.keyRequests())
		}
		if w := b.getWithToken(b.ec.token(t, b.url, nil)); w.Code != http.StatusUnauthorized {
			t.Errorf("the key that is no longer published: %d", w.Code)
		}
		if w := b.getWithToken(b.rsa.token(t, b.url, nil)); w.Code != http.StatusOK {
			t.Errorf("the unchanged key: %d", w.Code)
		}
	})
}

// Forged tokens trigger a key refresh at most once every ten seconds (auth/A2).
func TestKeys_RefreshIsRateLimited(t *testing.T) {
	inBubble(t, func(t *testing.T, b *testAuth) {
		forged, before := ecKey(t, "ec-1").token(t, b.url, nil), b.keyRequests()
		for range 600 { // 600 requests over one minute
			time.Sleep(100 * time.Millisecond)
			if w := b.getWithToken(forged); w.Code != http.StatusUnauthorized {
				t.Fatalf("%d %s", w.Code, w.Body)
			}
		}
		if got := b.keyRequests() - before; got < 5 || got > 6 {
			t.Errorf("600 forged tokens in a minute caused %d refreshes, want once in ten seconds", got)
		}
	})
}

// A key that the issuer no longer publishes is trusted for up to an hour (auth/A2).
func TestKeys_RemovedKeyExpiresWithinAnHour(t *testing.T) {
	inBubble(t, func(t *testing.T, b *testAuth) {
		b.set(func() { b.published = []any{b.rsa.public()} })
		time.Sleep(refreshInterval - time.Second)
		if w := b.getWithToken(b.ec.token(t, b.url, nil)); w.Code != http.StatusOK {
			t.Errorf("within the hour: %d", w.Code)
		}
		time.Sleep(2 * time.Second)
		if w := b.getWithToken(b.ec.token(t, b.url, nil)); w.Code != http.StatusUnauthorized {
			t.Errorf("after it: %d", w.Code)
		}
	})
}

// While the issuer is unavailable, its cached keys are trusted for up to a day (auth/A2, A3).
func TestKeys_SurviveAnOutageForADay(t *testing.T) {
	inBubble(t, func(t *testing.T, b *testAuth) {
		unknown := ecKey(t, "ec-2")
		b.set(func() { b.status = http.StatusBadGateway })
		time.Sleep(minRefreshGap)
		if w := b.getWithToken(b.rsa.token(t, b.url, nil)); w.Code != http.StatusOK {
			t.Errorf("a known key: %d", w.Code)
		}
		for range 2 { // the first request triggers a refresh, which fails; the second reuses that failure
			w := b.getWithToken(unknown.token(t, b.url, nil))
			if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") != "10" {
				t.Errorf("a key that may be new: %d, Retry-After %q", w.Code, w.Header().Get("Retry-After"))
			}
			b.problemOf(w)
		}
		time.Sleep(23 * time.Hour)
		if w := b.getWithToken(b.rsa.token(t, b.url, nil)); w.Code != http.StatusOK {
			t.Errorf("after 23 hours: %d", w.Code)
		}
		before := b.keyRequests()
		time.Sleep(time.Hour)
		for _, w := range []int{b.getWithToken(b.rsa.token(t, b.url, nil)).Code, b.do(http.MethodGet, "/readyz").Code} {
			if w != http.StatusServiceUnavailable {
				t.Errorf("after a day: %d", w)
			}
		}
		if b.keyRequests() != before {
			t.Errorf("the keys were fetched although discovery failed")
		}
		b.set(func() { b.status = 0 })
		time.Sleep(refreshBackoff.Max)
		synctest.Wait()
		if w := b.getWithToken(b.rsa.token(t, b.url, nil)); w.Code != http.StatusOK {
			t.Errorf("with the issuer back: %d", w.Code)
		}
		for _, want := range []string{"cached keys", "502 Bad Gateway", `"keys":`} {
			if !strings.Contains(b.log.String(), want) {
				t.Errorf("the log lacks %q", want)
			}
		}
	})
}

// The process starts even if the token issuer is unreachable. Until the signing keys have been fetched, requests
// with a token get 503 (auth/A3).
func TestMiddleware_StartsWithoutTheIssuer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestAuth(t, &issuer{url: "https://issuer.example"}, nil, offLoopback)
		token := b.rsa.token(t, b.url, map[string]any{"exp": time.Now().Add(24 * time.Hour).Unix()})
		expect := func(when string, token, open, ready, none int) {
			t.Helper()
			w := b.getWithToken(b.rsa.token(t, b.url, nil))
			got := [4]int{w.Code, b.do(http.MethodGet, "/livez").Code, b.do(http.MethodGet, "/readyz").Code, b.do(http.MethodGet, "/").Code}
			if want := [4]int{token, open, ready, none}; got != want {
				t.Errorf("%s: with a token, /livez, /readyz, without a token: %v, want %v", when, got, want)
			}
			if w.Code == http.StatusServiceUnavailable && w.Header().Get("Retry-After") == "" {
				t.Errorf("%s: no Retry-After", when)
			}
		}
		expect("before it runs", 503, 200, 503, 401)
		hold := make(chan struct{})
		b.set(func() { b.hold = hold }) // the issuer never responds
		stop := b.run()
		synctest.Wait()
		expect("while the issuer hangs", 503, 200, 503, 401)
		time.Sleep(fetchTimeout + refreshBackoff.Min/2)
		b.set(func() { b.hold, b.status = nil, http.StatusServiceUnavailable })
		expect("after the timeout", 503, 200, 503, 401)
		time.Sleep(10 * time.Minute)
		b.mu.Lock()
		if b.discovery < 10 || b.discovery > 20 {
			t.Errorf("%d discovery requests in ten minutes", b.discovery)
		}
		b.status = 0
		b.mu.Unlock()
		time.Sleep(refreshBackoff.Max)
		synctest.Wait()
		expect("with the issuer available", 200, 200, 200, 401)
		stop()
		expect("after Run returned", 200, 200, 200, 401)
		time.Sleep(minRefreshGap)
		if w := b.getWithToken(ecKey(t, "ec-2").token(t, b.url, nil)); w.Code != http.StatusServiceUnavailable {
			t.Errorf("an unknown key after Run returned: %d", w.Code)
		}
		if log := b.log.String(); !strings.Contains(log, "sign-in is unavailable") || !strings.Contains(log, "deadline exceeded") {
			t.Errorf("the log lacks the outage or its cause: %s", log)
		}
		b.assertNoLeak(token, b.getWithToken(token))
	})
}

func TestKeys_LimitWaitingRequests(t *testing.T) {
	inBubble(t, func(t *testing.T, a *testAuth) {
		a.set(func() { a.hold = make(chan struct{}) })
		time.Sleep(minRefreshGap)
		forged, started := ecKey(t, "ec-1").token(t, a.url, nil), time.Now()
		var wg sync.WaitGroup
		for range maxWaiting {
			wg.Go(func() {
				if w := a.getWithToken(forged); w.Code != http.StatusServiceUnavailable {
					t.Errorf("%d, want 503", w.Code)
				}
			})
		}
		synctest.Wait()
		if w := a.getWithToken(forged); w.Code != http.StatusServiceUnavailable || time.Since(started) > 0 {
			t.Errorf("one more: %d after %v, want 503 at once", w.Code, time.Since(started))
		}
		if w := a.getWithToken(a.rsa.token(t, a.url, nil)); w.Code != http.StatusOK || time.Since(started) > 0 {
			t.Errorf("a known key meanwhile: %d after %v", w.Code, time.Since(started))
		}
		wg.Wait()
		if took := time.Since(started); took > fetchTimeout {
			t.Errorf("they waited %v, want at most %v", took, fetchTimeout)
		}
	})
}

// No token is accepted if the issuer's discovery document or key set is invalid (auth/A1).
func TestKeys_RejectAnInvalidIssuer(t *testing.T) {
	secret := map[string]any{"kty": "oct", "k": base64.RawURLEncoding.EncodeToString([]byte("0123456789abcdef0123456789abcdef")), "kid": "rsa-1", "alg": "HS256"}
	for name, test := range map[string]struct {
		change func(b *testAuth)
		cause  string
	}{
		"issuer mismatch":           {func(b *testAuth) { b.claimed = "https://evil.example" }, "https://evil.example"},
		"keys over http":            {func(b *testAuth) { b.keysURL = "http://issuer.example/keys" }, "jwks_uri"},
		"responded with a redirect": {func(b *testAuth) { b.status = http.StatusFound }, "302"},
		"secrets only":              {func(b *testAuth) { b.published = []any{secret} }, "RSA or EC"},
		"no keys":                   {func(b *testAuth) { b.published = nil }, "RSA or EC"},
		"malformed keys":            {func(b *testAuth) { b.published = []any{"x", 1, map[string]any{"kty": "XYZ"}} }, "RSA or EC"},
		"too many keys":             {func(b *testAuth) { b.published = make([]any, maxKeys+1) }, "publishes 65 keys"},
		"an oversized document":     {func(b *testAuth) { b.published = []any{strings.Repeat("x", maxDocument)} }, "too large"},
		"encryption keys": {func(b *testAuth) {
			public := b.rsa.public()
			public.Use = "enc"
			b.published = []any{public}
		}, "RSA or EC"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newTestAuth(t, &issuer{url: "https://issuer.example"}, nil, offLoopback)
				b.set(func() { test.change(b) })
				defer b.run()()
				synctest.Wait()
				if w := b.getWithToken(b.rsa.token(t, b.url, nil)); w.Code != http.StatusServiceUnavailable {
					t.Errorf("%d, want 503", w.Code)
				}
				if log := b.log.String(); !strings.Contains(log, test.cause) {
					t.Errorf("the log lacks %q: %.600s", test.cause, log)
				}
			})
		})
	}
	t.Run("unsupported keys next to a valid one", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := newTestAuth(t, &issuer{url: "https://issuer.example"}, nil, offLoopback)
			b.set(func() {
				b.published = []any{secret, map[string]any{"kty": "OKP", "crv": "X448", "x": "AA"}, map[string]any{"kty": "EC", "crv": "secp256k1", "x": "AA", "y": "AA"}, b.ec.public()}
			})
			defer b.run()()
			synctest.Wait()
			if w := b.getWithToken(b.ec.token(t, b.url, nil)); w.Code != http.StatusOK {
				t.Errorf("%d %s; %s", w.Code, w.Body, b.log)
			}
		})
	})
}
