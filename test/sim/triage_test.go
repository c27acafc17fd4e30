package sim

import (
	"net/http"
	"strconv"
	"time"

	"oneeffect/internal/claim"
)

// triage is an operator who handles failed executions, asserts only what is true and waits for the
// replay settle time. With how 1 the operator prefers resolving; with 2, does nothing.
func (pl *player) triage(how int) {
	for id, since := range pl.h.failed() {
		if time.Since(since) < pl.pace.replaySettle || how == 2 {
			continue
		}
		v, _ := pl.h.execution(id)
		c := pl.h.claim(id)
		if c == nil {
			continue // reported as E4
		}
		eligibility := c.doc.replay(pl.hub.Now())
		uncertain := eligibility == claim.ReplayNeedsAssertion
		nothing, all := pl.applied(id)
		path := "/v1/executions/" + id
		switch {
		case !uncertain && !nothing && all && how == 1:
			pl.note("resolve", id, "", pl.callAPI(http.MethodPost, path+"/resolve", `{"reason":"it is there","resultRef":"/seen/`+id+`"}`, ""))
		case eligibility == claim.ReplaySafe:
			pl.note(safeReplay, id, strconv.Itoa(v.doc.Run+1), pl.callAPI(http.MethodPost, path+"/replay", `{"reason":"try again"}`, ""))
		case !uncertain:
			pl.note("replay", id, "", pl.callAPI(http.MethodPost, path+"/replay", `{"reason":"try again"}`, ""))
		case nothing:
			pl.note("replay", id, "asserted", pl.callAPI(http.MethodPost, path+"/replay", `{"reason":"nothing there","assertNothingApplied":true}`, ""))
		case all:
			pl.note("resolve", id, "", pl.callAPI(http.MethodPost, path+"/resolve", `{"reason":"it is there","resultRef":"/seen/`+id+`"}`, ""))
		}
	}
}

// applied reports what an operator finds downstream: whether the claim records every effect, and
// whether every step has had one.
func (pl *player) applied(id string) (nothing, all bool) {
	effects := pl.h.witness.effects(id)
	nothing = !unrecorded(pl.h.claim(id).doc, effects)
	count := 0
	for _, n := range effects {
		count += min(n, 1)
	}
	return nothing, count == len(callsOf[pl.h.plan.Tasks[id]])
}

// stepsOf has the steps of each multi-step type, in order.
var stepsOf = map[string][]string{
	"customer.move": {"invoice", "address"}, "customer.welcome": {"customer", "letter"}, "customer.greet": {"letter", "customer"},
}

// callsOf has the paths that each type calls, in order.
var callsOf = map[string][]string{
	"customer.create": {"/customers"}, "customer.brief": {"/customers"}, "letter.print": {"/letters"}, "customer.greet": {"/letters", "/customers"},
	polledLetter: {"/letters"}, lookedUpLetter: {"/letters"}, longLetter: {"/letters"},
	"customer.move": {"/customers", "/customers"}, "customer.welcome": {"/customers", "/letters"},
}
