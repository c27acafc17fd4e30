package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
)

// violation is an invariant that a simulation breaks, and where.
type violation struct {
	Invariant string
	Seq       uint64 // the position in the event log at which the violation was detected
	Text      string
}

// moment is one thing that happened: an entry of the emulators' event log, a Cosmos DB commit or a downstream call.
type moment struct {
	seq    uint64
	at     time.Time // the true time, without the injected clock jumps
	event  *control.Event
	commit *commit
	call   *call
}

// jump is a change of the emulators' clock.
type jump struct {
	at time.Time
	by time.Duration
}

// inspection checks a simulation against the invariants in one pass. It reads only the stored documents and the
// events, and shares no code with the product that writes them.
type inspection struct {
	h          *history
	exercised  map[string]int // how often each invariant was exercised
	violations []violation
	pairs      []string // the pairs of features that acted on the same task

	now         moment
	jumps       []jump
	faultsEnded time.Time                // the end of the fault phase
	wrote       map[string]control.Event // requests, by the ETag that they produced
	ledger      map[string][]ledgerEntry // the effects that the downstream has applied, by task
	claims      map[string]*claimSeen
	claimIDs    map[string]string     // for each task, the id of its most recently written claim
	pauses      map[string]*pauseSeen // the pause of each task type
	runs        map[string]*executionSeen
	outbox      map[string]*document
	stock       map[string]*stockSeen
	events      eventsSeen
}

func newInspection(h *history) *inspection {
	return &inspection{
		h: h, exercised: map[string]int{}, wrote: map[string]control.Event{},
		claimIDs: map[string]string{}, pauses: map[string]*pauseSeen{},
		claims: map[string]*claimSeen{}, runs: map[string]*executionSeen{}, outbox: map[string]*document{}, stock: map[string]*stockSeen{}, events: newEventsSeen(),
	}
}

func init() {
	register(feature{
		name: "invariants",
		checks: []string{
			"C1", "C2", "C3", "C4", "C5", "C6", "C7", "C8", "C9", "C10", "C11", "C12", "C13", "C14", "C16", "C18", "C20", "C42", "D1", "W1", "W2", "W3", "W4", "W5", "S4",
			"E1", "E2", "E3", "E4", "E5", "E6", "E7", "E8", "E9", "O7", "O9", "PAUSE", "ONE",
		},
		round: func(s *simulation) bool {
			s.keepEvents() // fetch the latest events, because the operator may just have sent a message
			return s.recovered.Load() && len(stateOf[unsettled](s).due(s.h, s.hub.Now())) > 0
		},
		check: func(s *simulation) {
			s.checked.ledger = s.vendor.ledger
			s.checked.inspect()
			if left := stateOf[unsettled](s).due(s.h, s.start.Add(s.h.lasted)); len(left) > 0 {
				s.checked.violate("W3", "%v after the last fault there are messages left: %v", drainTimeout, left)
			}
		},
	})
}

// inspect checks every recorded event, commit and call in order, and then the final state.
func (i *inspection) inspect() {
	h := i.h
	for _, e := range h.events {
		if e.Service == "cosmos" && e.ETagAfter != "" && e.ETagAfter != e.ETagBefore && e.Status < 300 {
			i.wrote[e.ETagAfter] = e
		}
	}
	for _, m := range h.moments() {
		i.now = m
		switch {
		case m.call != nil:
			i.checkCall(m.call)
		case m.commit != nil:
			i.commits(m.commit)
			for _, v := range m.commit.swept {
				i.checkSwept(v)
			}
		case m.event.Service == "sim" && m.event.Kind == "jump":
			d, _ := time.ParseDuration(m.event.Reason)
			i.jumps = append(i.jumps, jump{m.at, d})
		case m.event.Service == "sim":
			i.playerAction(m.event)
		case m.event.Kind == "rule-reached":
			i.disturbed(m.event.Client, m.event.Operation)
			i.pauseUnread(m.event.Client)
			i.requestFailed(m.event)
		case m.event.Kind == "peer-gone":
			i.writeAbandoned(m.event)
		case m.event.Service == "vendor":
			i.vendorResponded(m.event)
		case m.event.Service == "servicebus":
			i.message(m.event)
		case m.event.Service == "cosmos":
			i.request(m.event)
		}
	}
	i.end()
}

// moments returns all events, Cosmos DB commits and downstream calls in the order in which they happened.
func (h *history) moments() []moment {
	all := make([]moment, 0, len(h.events)+len(h.commits)+len(h.calls))
	var offset time.Duration
	for n := range h.events {
		e := &h.events[n]
		if e.Service == "sim" && e.Kind == "jump" {
			d, _ := time.ParseDuration(e.Reason)
			offset += d
		}
		all = append(all, moment{seq: e.Seq, at: e.At.Add(-offset), event: e})
	}
	for n := range h.commits {
		all = append(all, moment{seq: h.commits[n].seq, at: h.commits[n].at, commit: &h.commits[n]})
	}
	for n := range h.calls {
		all = append(all, moment{seq: h.calls[n].seq, at: h.calls[n].at, call: &h.calls[n]})
	}
	place := func(m moment) int {
		switch {
		case m.commit != nil:
			return m.commit.n
		case m.call != nil:
			return m.call.n
		}
		return -1 // among moments with the same seq, the event comes first
	}
	slices.SortFunc(all, func(a, b moment) int {
		return cmp.Or(cmp.Compare(a.seq, b.seq), cmp.Compare(place(a), place(b)))
	})
	return all
}

func (i *inspection) violate(invariant, format string, args ...any) {
	if *onlyCheck != "" && *onlyCheck != invariant && invariant != "SIM" {
		return
	}
	i.violations = append(i.violations, violation{invariant, i.now.seq, fmt.Sprintf(format, args...)})
}

func (i *inspection) exercise(ids ...string) {
	for _, p := range ids {
		i.exercised[p]++
	}
}

// gone reports whether a process has been stopped or killed by now.
func (i *inspection) gone(process string) bool {
	seq, stopped := i.h.gone[process]
	return stopped && seq <= i.now.seq
}

// jumped reports whether the emulators' clock has jumped within the given duration before now. It looks for a forward
// jump if ahead is true, and otherwise for a backward one.
func (i *inspection) jumped(ago time.Duration, ahead bool) bool {
	return slices.ContainsFunc(i.jumps, func(j jump) bool {
		return (j.by > 0) == ahead && i.now.at.Sub(j.at) <= ago
	})
}

func (i *inspection) commits(c *commit) {
	for _, v := range c.versions {
		switch {
		case v.container == "claims":
			i.checkClaim(v)
		case v.container == "executions" && v.doc != nil && v.doc.Kind == "execution":
			i.transition(v, c)
		case v.container == "executions" && v.doc != nil && v.doc.Kind == "outbox":
			i.outbox[v.id] = v.doc
		case v.container == "executions" && v.doc == nil && strings.HasPrefix(v.id, "outbox:"):
			i.outboxDeleted(v)
		case v.container == "executions" && v.doc != nil && v.doc.Kind == "redispatch":
			i.redispatched(v)
		}
	}
	if len(c.versions) > 0 && c.versions[0].container == "inventory" {
		i.inventory(c)
	}
}

// pod returns the process id from a claim's owner: "worker-1" for "worker-1/5e/a0".
func pod(owner string) string {
	name, _, _ := strings.Cut(owner, "/")
	return name
}

// short summarises a claim.
func (d *document) short() string {
	if d == nil {
		return "nothing"
	}
	return fmt.Sprintf("%s run %d fence %d owner %s starts %d callStarted %t released %t", d.Status, d.Run, d.Fence, d.Owner, d.Starts, d.CallStarted, d.Released)
}
