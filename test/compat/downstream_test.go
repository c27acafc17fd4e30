package compat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

// A test makes the fake downstream misbehave by passing system.fail a fault for each call. A positive fault is the HTTP
// error status to return. These negative values select other behaviour.
const (
	noResponse = -1 // the call is applied, and the caller waits until it disconnects
	pending    = -2 // for "status/name": the polled operation has not finished
	slow       = -3 // the call is applied, and the response waits until the fault is removed
)

// ServeHTTP is the downstream. It deduplicates by key. POST /report starts an operation
// that GET /status/name polls.
func (s *system) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var payload struct{ Name, OrderID string }
	body, err := io.ReadAll(r.Body)
	name, polled := r.URL.Path[1:], strings.HasPrefix(r.URL.Path, "/status/")
	if !polled {
		var quoted string
		if json.Unmarshal(body, &quoted) == nil { // JSON inside a string
			err = json.Unmarshal([]byte(quoted), &payload)
		} else if err == nil {
			err = json.Unmarshal(body, &payload)
		}
		if err != nil || payload.Name+payload.OrderID == "" {
			s.t.Errorf("the downstream received %q: %v", body, err)
		}
		name += "/" + cmp.Or(payload.Name, payload.OrderID)
	}
	w.Header().Set("Content-Type", "application/json")
	switch fault := s.receive(name, r.Header.Get("Idempotency-Key"), body); {
	case fault == noResponse:
		<-r.Context().Done()
	case fault == slow:
		for s.fault(name) == slow && r.Context().Err() == nil {
			time.Sleep(25 * time.Millisecond)
		}
		fmt.Fprintf(w, `{"id":%q}`, name)
	case fault == pending:
		fmt.Fprint(w, `{"status":"running"}`)
	case fault != 0:
		w.WriteHeader(fault)
	case polled:
		fmt.Fprint(w, `{"status":"done"}`)
	case r.URL.Path == "/report":
		w.Header().Set("Location", "/status/"+payload.Name)
		w.WriteHeader(http.StatusAccepted)
	default:
		fmt.Fprintf(w, `{"id":%q}`, name)
	}
}

// receive records a call, applies it unless its fault is an error status, and returns the fault.
func (s *system) receive(name, key string, body []byte) (fault int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[name] = append(s.calls[name], key+" "+string(body))
	if fault = s.faults[name]; fault > 0 {
		return fault
	}
	if key == "" || !s.applied[key] {
		s.effects[name]++
	}
	s.applied[key] = true
	return fault
}

func (s *system) fail(faults map[string]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = faults
}

func (s *system) fault(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.faults[name]
}

func (s *system) wantSent(name, text string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if calls := strings.Join(s.calls[name], "\n"); !strings.Contains(calls, text) {
		s.t.Errorf("%s: no call has %q: %s", name, text, calls)
	}
}

func (s *system) called(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.calls[name])
}

// wantOneEffect checks that each named call had one effect, and that all its requests had the same key and body.
func (s *system) wantOneEffect(names ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		if s.effects[name] != 1 || len(slices.Compact(slices.Clone(s.calls[name]))) != 1 {
			s.t.Errorf("%s: %d effects from calls %q, want 1 from identical calls", name, s.effects[name], s.calls[name])
		}
	}
}

func (s *system) wantCalls(want int, names ...string) {
	s.t.Helper()
	for _, name := range names {
		if got := s.called(name); got != want {
			s.t.Errorf("%s: %d calls, want %d", name, got, want)
		}
	}
}
