package model

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// The violations of the search of -keep and -forget.
const (
	keepAppliedTwice   = "a step is applied twice"
	keepWrongMarker    = "a marker has a wrong status or effect"
	keepMarkerHasData  = "a marker has the task's data"
	keepMarkerReplaced = "a marker is replaced by a claim"
	keepNotWhole       = "a task that must stay whole is ended, or cannot be finished"
	keepRunOverwritten = "a chore overwrites a run that a worker has acquired"
	keepValueLost      = "a task that can still run has lost its attachment"
	keepValueLeft      = "an attachment outlasts its task's data"
	keepNewTaskLost    = "an outdated chore changes the claim of a new task"
	keepForgottenEarly = "a claim that proves an effect is deleted before -forget"
	keepDataStays      = "a sweep leaves an overdue claim"
)

// keepSecret is part of all of the task's data: its key, results and signal.
const keepSecret = "secret"

// keepItem is an item of Cosmos DB. Its zero value is an absent item.
type keepItem struct {
	text    []byte
	etag    claim.ETag
	written time.Time
	ttl     time.Duration
}

// keepTruth is what has really happened to the task with the key. The checks compare the stored items with it.
type keepTruth struct {
	applied   [keepSteps]bool
	completed bool      // a worker has stored the result
	wanted    bool      // an operator may still finish the task, which has a message or a dead letter
	queued    bool      // an operator has recorded a replay, and no worker has started it
	running   int       // the workers that have acquired the claim, and have not returned
	reused    bool      // the claim was created after the search started
	changed   time.Time // the last write that may restart -keep and -forget
}

func (t keepTruth) effect() string {
	switch {
	case t.completed:
		return journal.EffectApplied
	case t.applied[keepRelease]:
		return journal.EffectCompensated
	case t.applied[keepReserve]:
		return journal.EffectPartial
	}
	return journal.EffectNone
}

func (t keepTruth) mustStayWhole() bool {
	return t.queued && t.effect() != journal.EffectNone || t.wanted && t.effect() == journal.EffectPartial
}

// keepWorld is the state that the processes share. A copy is independent of the original.
type keepWorld struct {
	t      *testing.T
	policy claim.Policy
	mutant keepMutant
	now    time.Time // the clock of Cosmos DB, which stands still while processes race

	item, value keepItem      // the claim, and its only attachment
	stored      *claim.Stored // item, decoded; nil if absent
	writers     string        // who has made each write, which makes ETags unique
	keepTruth
	violation string
}

func (w *keepWorld) require(holds bool, violation string) {
	if !holds && cmp.Or(w.mutant.want, violation) == violation {
		w.violation = cmp.Or(w.violation, violation)
	}
}

func (w *keepWorld) key() string {
	return fmt.Sprint(w.writers, w.item.etag, w.value.etag, w.keepTruth)
}

// pass moves the clock of Cosmos DB, which removes the items whose time to live has ended.
func (w *keepWorld) pass(d time.Duration) {
	w.now = w.now.Add(d)
	time.Sleep(time.Until(w.now))
	if w.value.text != nil && w.now.Sub(w.value.written) > w.value.ttl {
		w.value = keepItem{}
	}
	if w.stored != nil && w.now.Sub(w.item.written) > w.item.ttl {
		w.remove()
	}
	w.checkValue()
}

func (w *keepWorld) decode() claim.Stored {
	var d claim.Document
	if err := json.Unmarshal(w.item.text, &d); err != nil {
		w.t.Error(err)
	}
	return d.Stored(w.item.etag, w.item.written, w.now)
}

func (w *keepWorld) forgettable() bool {
	return w.policy.Forget > 0 && w.now.Sub(w.changed) > w.policy.Forget && !w.mustStayWhole()
}

// remove deletes the claim. The next message with the key is a new task, unless the claim had to stay.
func (w *keepWorld) remove() {
	allowed := w.effect() == journal.EffectNone || w.forgettable()
	w.require(allowed, keepForgottenEarly)
	w.require(w.value.text == nil, keepValueLeft)
	if w.item, w.stored = (keepItem{}), nil; allowed {
		w.keepTruth = keepTruth{running: w.running}
	}
}

func (w *keepWorld) checkValue() {
	needed := w.stored != nil && !w.stored.Claim.Finished() && len(w.stored.Claim.LargeValues()) > 0
	w.require(!needed || w.value.text != nil, keepValueLost)
}

// checkChore checks the claim that a sweep is about to overwrite or delete.
func (w *keepWorld) checkChore() {
	w.require(w.running == 0 || w.stored.Claim.Status != claim.StatusInProgress, keepRunOverwritten)
	w.require(!w.reused, keepNewTaskLost)
}

func (w *keepWorld) checkMarker(c *claim.Claim) {
	status := claim.StatusCancelled
	if w.completed {
		status = claim.StatusCompleted
	}
	w.require(c.Status == status && c.Effect() == w.effect(), keepWrongMarker)
	w.require(!bytes.Contains(w.item.text, []byte(keepSecret)) && c.Workflow == nil && len(c.Attempts)+len(c.Signals) == 0, keepMarkerHasData)
	w.require(w.value.text == nil, keepValueLeft)
}

// keepProcess is a sweeper, a worker or an operator. It also acts as that process's Cosmos DB.
type keepProcess struct {
	*keepWorld
	name   string
	action keepAction

	// Before each request, the process sends on paused, and waits on proceed. It crashes if it receives false. Both are nil
	// for a process that runs alone.
	proceed       chan bool
	paused        chan struct{}
	responses     string // everything that the process has observed, which determines what it does next
	crashed, done bool
	holds         bool
}

func (p *keepProcess) request(do func() (response claim.ETag, err error)) error {
	if p.proceed != nil && !p.crashed {
		p.paused <- struct{}{}
		p.crashed = !<-p.proceed
	}
	if p.crashed {
		return message.ErrRefused
	}
	response, err := do()
	p.responses += fmt.Sprint(response, err != nil, ";")
	p.checkValue()
	return err
}

func (p *keepProcess) newItem(text []byte, ttl time.Duration) keepItem {
	p.writers += p.name
	return keepItem{text, claim.ETag(p.writers), p.now, ttl}
}

func (p *keepProcess) Record(string) claim.Record { return keepRecord{nil, p} }

type keepRecord struct {
	claim.Attachments
	*keepProcess
}

func (r keepRecord) Read(context.Context) (s claim.Stored, err error) {
	err = r.request(func() (claim.ETag, error) {
		if r.stored == nil {
			return "", message.ErrNotFound
		}
		s = *r.stored
		if s.Age = r.now.Sub(s.WrittenAt); s.Forgotten(0) {
			return s.ETag, claim.ErrForgotten
		}
		return s.ETag, nil
	})
	return s, err
}

// Exists pauses only if the claim is absent. Otherwise the caller's next request reads the claim, and pauses.
func (r keepRecord) Exists(ctx context.Context) (bool, error) {
	if r.stored != nil {
		return true, nil
	}
	s, err := r.Read(ctx)
	if errors.Is(err, message.ErrNotFound) {
		err = nil
	}
	return s.ETag != "", err
}

func (r keepRecord) Create(_ context.Context, c claim.Claim) (claim.ETag, error) {
	return r.write(c, "", message.ErrExists)
}

func (r keepRecord) Replace(_ context.Context, c claim.Claim, unchanged claim.ETag) (claim.ETag, error) {
	return r.write(c, unchanged, message.ErrConflict)
}

func (r keepRecord) matches(unchanged claim.ETag) bool {
	return r.item.etag == unchanged || r.mutant.ignoresETag && r.action == sweepAction && r.stored != nil
}

func (r keepRecord) write(c claim.Claim, unchanged claim.ETag, conflict error) (etag claim.ETag, err error) {
	err = r.request(func() (claim.ETag, error) {
		if !r.matches(unchanged) {
			return "", conflict
		}
		d := c.ForStorage()
		d.SetLifetime(r.now)
		if r.mutant.write != nil {
			r.mutant.write(r.keepWorld, &d)
		}
		text, err := json.Marshal(&d, json.OmitZeroStructFields(c.Expired()))
		r.note(&c)
		wasMarker := r.stored != nil && r.stored.Claim.Expired()
		r.item = r.newItem(text, time.Duration(d.TTL)*time.Second)
		r.stored, etag = new(r.decode()), r.item.etag
		r.require(!wasMarker || r.stored.Claim.Expired(), keepMarkerReplaced)
		if r.stored.Claim.Expired() {
			r.checkMarker(&r.stored.Claim)
		}
		return etag, err
	})
	return etag, err
}

// note updates the truth for a write of the claim that is about to succeed.
func (p *keepProcess) note(next *claim.Claim) {
	if p.action == sweepAction {
		p.checkChore()
		p.require(!next.Finished() || !p.mustStayWhole(), keepNotWhole)
		return
	}
	if p.stored == nil || next.Finished() && !p.stored.Claim.Finished() || next.Fence != p.stored.Claim.Fence || p.action == discardAction {
		p.changed = p.now
	}
	p.reused = p.reused || p.stored == nil
	switch {
	case next.Finished():
		p.wanted, p.queued, p.completed = false, false, next.Status == claim.StatusCompleted
	case p.action == discardAction:
		p.wanted, p.queued = next.Status != claim.StatusFailed, false // an unfinished task stays whole even so
	case p.action == queueAction:
		p.queued = true
	case (p.action == resendAction || p.action == replayAction) && next.Status == claim.StatusInProgress && !p.holds:
		p.holds, p.wanted, p.queued = true, true, false
		p.running++
	}
}

func (r keepRecord) Delete(_ context.Context, unchanged claim.ETag) error {
	return r.request(func() (claim.ETag, error) {
		switch {
		case r.stored == nil:
			return "", message.ErrNotFound
		case !r.matches(unchanged):
			return "changed", message.ErrConflict
		}
		r.checkChore()
		r.remove()
		return "", nil
	})
}

func (r keepRecord) Now() time.Time { return r.now }

func (r keepRecord) StoreValue(_ context.Context, _ string, value []byte, retention time.Duration) (time.Time, error) {
	return r.now.Add(retention), r.request(func() (claim.ETag, error) {
		r.value = r.newItem(slices.Clone(value), retention)
		return "", nil
	})
}

func (r keepRecord) ExtendValue(_ context.Context, _ string, retention time.Duration) (time.Time, error) {
	return r.now.Add(retention), r.request(func() (claim.ETag, error) {
		if r.value.text == nil {
			return "", message.ErrNotFound
		}
		r.value = r.newItem(r.value.text, retention)
		return "", nil
	})
}

func (r keepRecord) Value(context.Context, string) (value []byte, err error) {
	err = r.request(func() (claim.ETag, error) {
		if value = r.value.text; value == nil {
			r.require(false, keepValueLost)
			return "", message.ErrNotFound
		}
		return "", nil
	})
	return value, err
}

func (r keepRecord) DeleteAttachments(context.Context, *claim.Claim) (int, error) {
	return 0, r.request(func() (claim.ETag, error) {
		r.value = keepItem{}
		return "", nil
	})
}

func (r keepRecord) DeleteAttachmentsBefore(_ context.Context, _ *claim.Claim, before time.Time) error {
	return r.request(func() (claim.ETag, error) {
		if !r.value.written.Before(before) && !r.mutant.deletesNewValue {
			return "", message.ErrConflict
		}
		r.value = keepItem{}
		return "", nil
	})
}
