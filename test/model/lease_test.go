package model

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// Unlike the other models in this package, the model of leases measures time. It uses whole seconds, as Cosmos DB does.
const (
	takeoverAge  = 2 // the lease plus the margin that another worker waits
	leaseHorizon = 7 // seconds to explore: enough for a takeover and the expiry of the new lease
	leaseWrites  = 3 // renewals stop once the claim's holders have made this many writes
	leaseSignals = 2
)

var leasePolicy = claim.Policy{Lease: time.Second, ChallengerMargin: time.Second, MaxStarts: leaseWrites + 1}

func second(n uint8) time.Time { return now.Add(time.Duration(n) * time.Second) }

// leaseState is one state of the model: the current time, the stored claim, and when its lease was really renewed.
type leaseState struct {
	clock uint8

	// The fields of the stored claim.
	timestamp       uint8
	nonce           uint8 // counts the writes of holders
	noteNonce, note uint8 // Claim.HolderWrite's nonce and time; unset if noteNonce is 0
	signals         uint8
	cancel, ended   bool

	renewed   uint8 // when the holder last wrote
	extended  uint8 // when the lease was last extended: by the holder, or by the last write of a starting state
	violation violation
}

// leaseRules are the parts of the lease logic that a mutation test can replace with faulty versions.
type leaseRules struct {
	stored func(c claim.Claim, etag claim.ETag, written, now time.Time) claim.Stored
	write  func(*claim.Claim) // alters the claim that the orchestrator writes
}

var productLease = leaseRules{stored: claim.NewStored, write: func(*claim.Claim) {}}

// leaseProcess models one process. It also implements claim.Store, on top of its leaseState.
type leaseProcess struct {
	leaseState
	rules leaseRules
	claim.Attachments
}

func (p *leaseProcess) read() claim.Stored {
	c := claim.Claim{
		ID: taskID, Fingerprint: fingerprint, Status: claim.StatusInProgress, Run: 1, Owner: "holder", Fence: 1,
		Nonce: strconv.Itoa(int(p.nonce)), LeaseSeconds: 1, CancelRequested: p.cancel,
	}
	c.Signals, c.Plan.Idempotent = make([]journal.Signal, p.signals), true
	if p.noteNonce != 0 {
		c.HolderWrite = claim.HolderWrite{Nonce: strconv.Itoa(int(p.noteNonce)), At: second(p.note)}
	}
	return p.rules.stored(c, "", second(p.timestamp), second(p.clock))
}

func (p *leaseProcess) write(c claim.Claim) {
	p.timestamp, p.signals, p.cancel = p.clock, uint8(len(c.Signals)), c.CancelRequested
	if c.Fence > 1 && p.clock-p.renewed <= takeoverAge {
		p.violation = takenOverEarly
	}
	p.ended = c.Status != claim.StatusInProgress
	p.noteNonce, p.note = 0, 0
	if nonce, err := strconv.Atoi(c.HolderWrite.Nonce); err == nil {
		p.noteNonce, p.note = uint8(nonce), uint8(c.HolderWrite.At.Sub(now)/time.Second)
	}
}

// hold performs a write by the claim's holder. Such a write always has a new nonce.
func (p *leaseProcess) hold(c claim.Claim) {
	p.write(c)
	p.nonce, p.renewed, p.extended = p.nonce+1, p.clock, p.clock
}

func (p *leaseProcess) acquire() {
	s := p.read()
	req := claim.Request{
		Identity: claim.Identity{ID: taskID, Fingerprint: fingerprint}, Replay: claim.Replay{Run: 1}, Handler: claim.Handler{Plan: s.Claim.Plan},
		Source: claim.TaskQueue, NotAfter: later, Now: func() time.Time { return second(p.clock) },
	}
	if next, _, write := claim.Acquire(&s.Claim, s.Age, req, "challenger", leasePolicy); write {
		p.hold(next)
	} else if p.clock-p.extended > takeoverAge {
		p.violation = leaseExtended
	}
}

func (p *leaseProcess) Record(string) claim.Record                 { return p }
func (p *leaseProcess) Read(context.Context) (claim.Stored, error) { return p.read(), nil }
func (p *leaseProcess) Exists(context.Context) (bool, error)       { return true, nil }

func (p *leaseProcess) Delete(context.Context, claim.ETag) error {
	panic("this search has only one claim id")
}

func (p *leaseProcess) Create(context.Context, claim.Claim) (claim.ETag, error) {
	panic("the claim exists")
}

func (p *leaseProcess) Replace(_ context.Context, c claim.Claim, _ claim.ETag) (claim.ETag, error) {
	p.rules.write(&c)
	p.write(c)
	return "", nil
}

// leaseSuccessors emits every next state: a second passes, or a process takes a step.
func leaseSuccessors(t *testing.T, s leaseState, r leaseRules, emit func(leaseState, string)) {
	if next := s; s.clock < leaseHorizon {
		next.clock++
		emit(next, "a second passes")
	}
	e := claim.Execution{ID: taskID, Fingerprint: fingerprint, Run: 1, NotAfter: later, Now: second(s.clock)}
	step := func(possible bool, what string, change func(*leaseProcess, *claim.Manager) error) {
		if !possible {
			return
		}
		p := &leaseProcess{s, r, nil}
		if err := change(p, &claim.Manager{Store: p, Timeout: time.Minute, Policy: leasePolicy}); err != nil {
			t.Fatal(err)
		}
		emit(p.leaseState, what)
	}
	step(s.nonce < leaseWrites, "the holder writes", func(p *leaseProcess, _ *claim.Manager) error {
		p.hold(p.read().Claim)
		return nil
	})
	step(true, "a worker tries to acquire", func(p *leaseProcess, _ *claim.Manager) error {
		p.acquire()
		return nil
	})
	step(s.signals < leaseSignals, "a signal is stored", func(_ *leaseProcess, m *claim.Manager) error {
		_, err := m.Signal(t.Context(), e, journal.Signal{ID: "new"})
		return err
	})
	step(true, "an operator cancels", func(_ *leaseProcess, m *claim.Manager) error {
		_, err := m.Cancel(t.Context(), e)
		return err
	})
}

// unnotedLeases emits the claims that release 0.3.0 may have stored, which preserves Claim.HolderWrite but never sets or
// removes it. The note is missing, obsolete, or later than the holder's last write. The last write may be a signal or
// cancel request, which has then extended the lease.
func unnotedLeases(emit func(leaseState, string)) {
	for written := range uint8(leaseHorizon + 1) {
		for renewed := range written + 1 {
			for nonce := uint8(1); nonce <= leaseWrites; nonce++ {
				start := func(noteNonce, note uint8) {
					s := leaseState{clock: written, timestamp: written, extended: written, renewed: renewed, nonce: nonce, noteNonce: noteNonce, note: note}
					for s.signals = range uint8(leaseSignals + 1) {
						for _, s.cancel = range []bool{false, true} {
							emit(s, "the stored claim is")
						}
					}
				}
				start(0, 0)
				for note := range written + 1 {
					for obsolete := uint8(1); obsolete < nonce && note <= renewed; obsolete++ {
						start(obsolete, note)
					}
					if note >= renewed {
						start(nonce, note)
					}
				}
			}
		}
	}
}

// exploreLease searches breadth first from a claim that was just acquired, and from each of unnotedLeases.
func exploreLease(t *testing.T, r leaseRules) (f report) {
	start := time.Now()
	var known table[leaseState]
	known.add(leaseState{nonce: 1}, 0)
	taken := []string{""} // for each known state, the step that led to it
	from := func(n int) func(leaseState, string) {
		return func(next leaseState, what string) {
			if f.transitions++; f.violation == noViolation && known.add(next, uint32(n)) {
				f.violation, taken = next.violation, append(taken, what)
			}
		}
	}
	unnotedLeases(from(0))
	for n, level := 0, len(known.states); n < len(known.states) && f.violation == noViolation; n++ {
		if n == level {
			f.depth, level = f.depth+1, len(known.states)
		}
		if s := known.states[n]; !s.ended {
			leaseSuccessors(t, s, r, from(n))
		}
	}
	var steps []string
	for n := len(taken) - 1; n != 0 && f.violation != noViolation; n = int(known.parent[n]) {
		steps = append(steps, fmt.Sprintf("  %s\n     %+v\n", taken[n], known.states[n]))
	}
	slices.Reverse(steps)
	f.states, f.elapsed, f.trace = len(known.states), time.Since(start), strings.Join(steps, "")
	return f
}

// Only the holder extends a lease (claim/C23), in every interleaving within the limits.
func TestLease_HoldsInEveryInterleaving(t *testing.T) {
	f := exploreLease(t, productLease)
	fmt.Printf("model: lease: %v\n", f)
	if f.violation != noViolation {
		t.Errorf("%v\n%s", f, f.trace)
	}
}

var leaseMutants = []struct {
	description string
	mutate      func(*leaseRules)
	want        violation
}{
	{"a signal or cancel request sets no note", func(r *leaseRules) {
		r.write = func(next *claim.Claim) { next.HolderWrite = claim.HolderWrite{} }
	}, leaseExtended},
	{"a second note has the time of the first one's write", func(r *leaseRules) {
		r.stored = func(c claim.Claim, etag claim.ETag, written, now time.Time) claim.Stored {
			s := claim.NewStored(c, etag, written, now)
			s.WrittenAt = written
			return s
		}
	}, leaseExtended},
	{"a note is valid until a holder removes it", func(r *leaseRules) {
		r.stored = func(c claim.Claim, etag claim.ETag, written, now time.Time) claim.Stored {
			c.HolderWrite.Nonce = c.Nonce
			s := claim.NewStored(c, etag, written, now)
			s.Claim.HolderWrite = claim.HolderWrite{}
			return s
		}
	}, takenOverEarly},
}

func TestLease_MutantsAreCaught(t *testing.T) {
	for _, mu := range leaseMutants {
		t.Run(mu.description, func(t *testing.T) {
			r := productLease
			mu.mutate(&r)
			f := exploreLease(t, r)
			fmt.Printf("model: broken: lease: %s: %v\n", mu.description, f)
			if f.violation != mu.want {
				t.Errorf("%v, want %s\n%s", f, violations[mu.want], f.trace)
			}
			t.Logf("%s\n%s", violations[f.violation], f.trace)
		})
	}
}
