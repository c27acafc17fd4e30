package sim

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"oneeffect/emulator/control"
)

// respondByRules records a downstream call and responds to it. Active fault rules may intervene before or after the
// call is applied.
func (v *vendor) respondByRules(r *http.Request, request vendorRequest) vendorResponse {
	sent := moment{seq: v.hub.Last(), at: time.Now()}
	if r.Method != http.MethodPost {
		return v.respond(r, request, sent, control.Decision{})
	}
	step := stepAt(r.Host)
	ended, refused := v.witness.called(call{client: r.RemoteAddr, key: r.Header.Get("Idempotency-Key"), vendorRequest: request, step: step})
	context.AfterFunc(r.Context(), ended)
	op := control.Op{Service: "downstream", Operation: "call", Entity: step.name, Client: r.RemoteAddr, Key: request.For}
	before := v.hub.Before(r.Context(), op)
	if step == billStep && before.Status == http.StatusConflict { // a fault would contradict the effect of gatewayRepeats
		before.Status = http.StatusBadRequest
	}
	response := v.respond(r, request, sent, before)
	if step.waits && (response.status == http.StatusTooManyRequests || response.status == http.StatusUnauthorized) {
		refused()
	}
	if before.Kind != control.Proceed {
		if response.status == http.StatusConflict && step.retried {
			refused()
		}
		return response
	}
	if after := v.hub.After(r.Context(), op); after.Kind != control.Proceed {
		_, response = faultyResponse(after)
	}
	return response
}

// faultyResponse returns the response that a fault rule injects, and the scripted behaviour that is equivalent to
// it.
func faultyResponse(d control.Decision) (behaviour, vendorResponse) {
	switch d.Kind {
	case control.Silence:
		return breaksBefore, vendorResponse{after: time.Hour}
	case control.Answer:
		response := vendorResponse{status: d.Status}
		if d.RetryAfter > 0 {
			response.header = http.Header{"Retry-After": {fmt.Sprint(int(d.RetryAfter.Seconds()))}}
		}
		meanings := map[int]behaviour{
			http.StatusBadRequest: forbids, http.StatusConflict: forbids, http.StatusTooManyRequests: throttles, http.StatusServiceUnavailable: unavailable,
		}
		return cmp.Or(meanings[d.Status], failsBefore), response
	default:
		return breaksBefore, vendorResponse{}
	}
}

// arrived records a request. It keeps the list sorted by the time of sending, even if a fault has delayed the
// request. The caller holds v.mu.
func (v *vendor) arrived(a arrival) {
	all := v.arrivals[a.For]
	n := len(all)
	for n > 0 && all[n-1].seq > a.seq {
		n--
	}
	v.arrivals[a.For] = slices.Insert(all, n, a)
}
