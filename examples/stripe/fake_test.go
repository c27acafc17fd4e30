package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
)

const clientSecret = "pi_secret_do_not_store"

// fakeStripe creates payment intents. Like Stripe, it stores the first response for each idempotency key, even if that
// response is an error. It rejects a request that reuses a key with different parameters.
type fakeStripe struct {
	mu      sync.Mutex
	stored  map[string]response
	charges int
}

type response struct {
	params, body string
	status       int
}

func (f *fakeStripe) Charges() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.charges
}

func (f *fakeStripe) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.ParseForm() != nil || r.Method+" "+r.URL.Path != "POST /v1/payment_intents" || !strings.HasPrefix(r.Header.Get("Authorization"), "Bearer sk_") {
		http.Error(w, `{"error":{"type":"invalid_request_error"}}`, http.StatusBadRequest)
		return
	}
	key, params := r.Header.Get("Idempotency-Key"), r.PostForm.Encode()
	first, repeated := f.stored[key]
	switch {
	case repeated && first.params != params:
		http.Error(w, `{"error":{"type":"idempotency_error"}}`, http.StatusBadRequest)
		return
	case repeated:
		w.Header().Set("Idempotent-Replayed", "true")
	default:
		first.params = params
		first.status, first.body = f.charge(r.PostForm.Get("payment_method"))
		f.stored[key] = first
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(first.status)
	fmt.Fprint(w, first.body)
}

func (f *fakeStripe) charge(paymentMethod string) (status int, body string) {
	if paymentMethod == "pm_declined" {
		return http.StatusPaymentRequired, fmt.Sprintf(`{"error":{"type":"card_error","code":"card_declined","payment_intent":{"id":"pi_0","client_secret":%q}}}`, clientSecret)
	}
	f.charges++
	if paymentMethod == "pm_server_error" {
		return http.StatusInternalServerError, `{"error":{"type":"api_error"}}`
	}
	return http.StatusOK, fmt.Sprintf(`{"id":"pi_%d","client_secret":%q,"status":"succeeded"}`, f.charges, clientSecret)
}
