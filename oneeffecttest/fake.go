package oneeffecttest

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"sync"
	"time"
)

// FakeAPI is a downstream on which every request creates a resource and gets a response
// such as {"id":"1"}. A repeated idempotency key returns the first resource, or 422 if the
// request differs. The zero value is ready to use.
//
// A PUT or DELETE without a key is deduplicated by its URL and body. A GET, HEAD or OAuth token
// request without a key creates nothing if all of these are true:
//   - It comes from a read-only step, an idempotent step or a lookup.
//   - It is sent in a crash test, by a read-only step or by a workflow written in Go.
//   - The FakeAPI is part of the test's Downstream.
//
// A test that passes against FakeAPI does not show that the real API honours keys.
type FakeAPI struct {
	KeyHeader  string // default "Idempotency-Key"
	IgnoreKeys bool   // create a resource for every request

	// KeyWindow is how long the real API retains a key. By default no key expires.
	KeyWindow time.Duration

	// Rejects, if set, selects the requests that get a 422 and have no effect.
	Rejects func(path, body string) bool

	mu      sync.Mutex
	effects int
	byPath  map[string]int
	byKey   map[string]resource
}

// readHeader marks a request as read-only, so that FakeAPI does not count it as an effect. The HTTP method is not
// enough, because a handler may cause its effect with a GET.
const readHeader = "Oneeffecttest-Read"

type resource struct {
	id      int
	request string
	at      time.Time
}

// ServeHTTP implements [http.Handler].
func (f *FakeAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if f.Rejects != nil && f.Rejects(r.URL.Path, string(body)) {
		http.Error(w, "the request is rejected", http.StatusUnprocessableEntity)
		return
	}
	key := f.key(r.Header)
	if key == "" && r.Header.Get(readHeader) != "" {
		w.Header().Set("Content-Type", "application/json")
		if isRead(r.Method) {
			fmt.Fprint(w, `{"id":"0"}`)
		} else {
			fmt.Fprint(w, `{"access_token":"oneeffecttest","token_type":"Bearer","expires_in":3600}`)
		}
		return
	}
	request := newCall(r, body).request()
	if key == "" && (r.Method == http.MethodPut || r.Method == http.MethodDelete) {
		key = request
	}
	created := f.resourceFor(key, r.URL.Path, request)
	if created.request != request {
		http.Error(w, "the idempotency key was used for a different request", http.StatusUnprocessableEntity)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	fmt.Fprintf(w, `{"id":"%d"}`, created.id)
}

func (f *FakeAPI) key(header http.Header) string {
	return header.Get(cmp.Or(f.KeyHeader, "Idempotency-Key"))
}

// forgetsKeyOf reports whether the FakeAPI stores the idempotency key of call c, and that key expires within d.
func (f *FakeAPI) forgetsKeyOf(c Call, d time.Duration) bool {
	return f.key(c.Header) != "" && !f.IgnoreKeys && f.KeyWindow > 0 && d >= f.KeyWindow
}

// resourceFor returns the resource that an earlier request with this idempotency key created, or creates a new one.
func (f *FakeAPI) resourceFor(key, path, request string) resource {
	f.mu.Lock()
	defer f.mu.Unlock()
	if created, repeated := f.byKey[key]; repeated && key != "" && !f.IgnoreKeys && (f.KeyWindow == 0 || time.Since(created.at) < f.KeyWindow) {
		return created
	}
	if f.byKey == nil {
		f.byKey, f.byPath = map[string]resource{}, map[string]int{}
	}
	f.effects++
	f.byPath[path]++
	f.byKey[key] = resource{id: f.effects, request: request, at: time.Now()}
	return f.byKey[key]
}

// Effects returns the number of resources created.
func (f *FakeAPI) Effects() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.effects
}

// EffectsByEndpoint returns the number of resources created, by URL path. The map is a copy, and never nil.
func (f *FakeAPI) EffectsByEndpoint() map[string]int {
	f.mu.Lock()
	defer f.mu.Unlock()
	counts := map[string]int{}
	maps.Copy(counts, f.byPath)
	return counts
}
