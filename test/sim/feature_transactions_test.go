package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"

	"oneeffect"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/wiring/workersvc"
)

// bookStep stands for a step of package sqltx, if its handler is written in Go. Its rejection can prove that no earlier
// call was applied (worker/W16). The checks of claim/C13 compare the effect that follows with the ledger.
var bookStep = vendorStep{name: "book", idempotent: true, items: 1}

const (
	attemptHeader  = "Attempt"
	ruledOutHeader = "Ruled-Out"

	checkSecret = "SECRET" // a step gets the secret that its claim has stored, which only an erase or a marker removes (claim/C60)

	rulesOut behaviour = "vendor: 403 that rules out earlier calls"
)

func init() {
	vendorSteps = append(vendorSteps, bookStep)
	f := stepFeature("transactions", bookStep, bookStep, func(c *choice) []mishap {
		return []mishap{{oneOf(c, breaksBefore, breaksBefore, failsBefore, breaksAfter, landsLate, hangs, storesFailure), c.time(2*second, 20*second)}, {Does: forbids}}
	})
	f.counts, f.checks, f.check = []string{string(rulesOut)}, []string{checkSecret}, (*simulation).checkSecrets
	f.worker = func(_ *simulation, w *workerSetup) {
		if w.slot == "worker-1" { // it stores a secret when it acquires a claim, and the others when a step asks for one
			w.override = append(w.override, func(c *workersvc.Config) {
				c.SQLOutboxes = []workersvc.SQLOutbox{{Run: func(context.Context, workersvc.SQLWorker) {}}}
			})
		}
	}
	register(f)
}

func (s *simulation) checkSecrets() {
	for _, t := range s.tasks() {
		claims := s.claimsOf(t.ID)
		for n, next := range claims {
			s.expect(checkSecret, next.Erasure == nil || next.Secret == "", "the erased claim of %s has a secret", t.ID)
			if n > 0 && claims[n-1].Secret != "" && next.Erasure == nil && next.Fence > 1 { // with the fence 1, the claim may be a new one
				s.expect(checkSecret, next.Secret == claims[n-1].Secret, "the secret of %s changes at fence %d", t.ID, next.Fence)
			}
		}
		for _, call := range s.vendor.requests(t.ID) {
			stored := func(c claimVersion) bool { return c.Secret == call.Secret && !c.at.After(call.at) }
			s.expect(checkSecret, call.Secret == "" || slices.ContainsFunc(claims, stored), "%s calls with a secret that its claim has not stored", t.ID)
		}
	}
}

// transact is like post. If it rejects a key that has no effect, it also bars the key's earlier attempts.
func (v *vendor) transact(key string, attempt int, request vendorRequest) (behaviour, vendorResponse) {
	if attempt < v.minAttempts[key] {
		return unavailable, vendorResponse{status: http.StatusServiceUnavailable}
	}
	did, response := v.post(bookStep, key, request)
	if _, known := v.keys[key]; did == forbids && !known {
		v.minAttempts[key], response.header = attempt, http.Header{ruledOutHeader: {"true"}}
		did = rulesOut
	}
	return did, response
}

// callInTransaction sends the attempt's number and the claim's secret, and passes the downstream's proof on to the worker.
// A stored failure stands for a receipt that obstructs the key (worker/W35).
func callInTransaction(ctx context.Context, t goTask) (result vendorResult, err error) {
	if t.Payload.Secret, err = handler.OwnerOf(ctx).Secret(ctx); err != nil {
		return result, oneeffect.RetryAfter(0, err)
	}
	body, err := json.Marshal(t.Payload)
	if err != nil {
		return result, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, bookStep.url(), bytes.NewReader(body))
	if err != nil {
		return result, err
	}
	request.Header.Set("Idempotency-Key", t.IdempotencyKey)
	request.Header.Set(attemptHeader, strconv.Itoa(t.Attempt))
	response, err := t.HTTPClient.Do(request)
	ruledOut := err == nil && response.Header.Get(ruledOutHeader) != ""
	obstructed := err == nil && response.StatusCode == http.StatusInternalServerError && response.Header.Get("Idempotent-Replayed") != ""
	switch err = oneeffect.CheckResponse(response, err); {
	case ruledOut:
		return result, &handler.NotAppliedError{Err: err, Never: true}
	case obstructed:
		return result, &handler.UnknownError{Text: "the receipt has no result", Obstructed: true}
	case err != nil:
		return result, err
	}
	return result, errors.Join(json.NewDecoder(response.Body).Decode(&result), response.Body.Close())
}
