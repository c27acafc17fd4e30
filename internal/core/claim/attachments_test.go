package claim_test

import (
	"bytes"
	"errors"
	"net/http"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

const month = 30 * 24 * time.Hour

var largeResult = bytes.Repeat([]byte("1"), journal.MaxValue+1)

// holdValue acquires a workflow's claim, and records largeResult.
func (w *env) holdValue() (*claim.Manager, *claim.Lease, message.LargeValue) {
	w.t.Helper()
	m := w.manager("holder")
	lease := w.acquire(m, task(func(r *claim.Request) { r.Handler = claim.Handler{Plan: journal.NoStep()} }))
	v, err := lease.StoreValue(w.Context(), largeResult)
	w.Must(err)
	lease.Stage(func(c *claim.Claim) { c.Record(journal.Entry{Name: "order", Large: v}) })
	w.Must(lease.Save(w.Context()))
	return m, lease, v
}

func (w *env) sleepTenMonths(lease *claim.Lease) error {
	defer lease.Close()
	now := time.Now()
	lease.Stage(func(c *claim.Claim) {
		c.Suspend(journal.Timer{Name: "nap", Kind: journal.KindSleep, Until: now.Add(10 * month)}, policy, now)
	})
	return lease.Save(w.Context())
}

// A value lasts through a wait, even if an earlier holder's create or extension arrives late (claim/C34).
func TestValue_OutlastsAWait(t *testing.T) {
	for _, late := range []string{"create", "patch"} {
		withEnv(t, func(t *testing.T, w *env) {
			m, lease, v := w.holdValue()
			match := control.Match{Client: "earlier", Operation: late}
			if late == "create" {
				match = control.Match{Client: "earlier", Contains: map[string]string{"/id": "~value:"}}
			}
			rule, earlier := w.arm(control.Rule{Match: match, Do: "hold", Times: 1}), w.open("earlier").Claims().Record("82f3")
			stored := background(func() error {
				_, err := earlier.StoreValue(t.Context(), v.Digest, largeResult, 2*month)
				return err
			})
			w.reached(rule)
			w.Must(w.sleepTenMonths(lease))
			w.release(rule, "go")
			t.Log("the earlier holder:", stored())
			time.Sleep(10 * month)
			if got, err := m.Value(t.Context(), "82f3", v); err != nil || !bytes.Equal(got, largeResult) {
				t.Errorf("after a late %s: %d bytes, %v", late, len(got), err)
			}
		})
	}
}

// A wait is not stored unless the values are extended (claim/C34).
func TestValue_FailedExtensionPreventsTheWrite(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		_, lease, _ := w.holdValue()
		before := w.stored()
		w.arm(control.Rule{Match: control.Match{Operation: "patch"}, Do: "answer", Status: http.StatusServiceUnavailable})
		if w.sleepTenMonths(lease) == nil {
			t.Error("the wait was saved")
		}
		w.wantVersion(before)
	})
}

// A step reads only the bytes that were recorded (claim/C34).
func TestValue_RejectsOtherContent(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		m, v := w.manager("holder"), message.LargeValueOf(largeResult)
		_, err := m.Store.Record("82f3").StoreValue(t.Context(), v.Digest, []byte("2"), month)
		w.Must(err)
		if got, err := m.Value(t.Context(), "82f3", v); !errors.Is(err, message.ErrNotFound) {
			t.Errorf("got %q, %v, want ErrNotFound", got, err)
		}
	})
}

func TestValue_IsNotRewrittenByARenewal(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		_, lease, _ := w.holdValue()
		w.resetRequests()
		time.Sleep(2 * time.Second)
		w.Must(lease.Renew(t.Context()))
		w.wantRequests("holder", "replace 200")
	})
}

func TestValue_IsNotLoadedByQueriesForOtherItems(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		db := w.open("operator")
		charge := func() (units float64) {
			w.resetRequests()
			_, err1 := db.Claims().DeleteAttachments(t.Context(), &claim.Claim{ID: "82f"})
			_, err2 := db.Claims().CreatedBy(t.Context(), []string{"m1"})
			_, err3 := db.Finder().HasClaims(t.Context(), "orders")
			_, err4 := db.Finder().Unfinished(t.Context(), "orders", "7")
			_, err5 := db.Finder().Part(t.Context(), claim.PartFilter{Part: claim.PartAwaiting, Consumer: "orders"}, 10)
			w.Must(errors.Join(err1, err2, err3, err4, err5))
			for _, e := range w.hub.Events(w.mark) {
				if e.Operation == "query" {
					units += e.Charge
				}
			}
			return units
		}
		before := charge()
		for range 40 {
			_, err := db.Claims().Record("82f3").StoreValue(t.Context(), claim.Nonce(), largeResult, month)
			w.Must(err)
		}
		if after := charge(); after != before || before == 0 {
			t.Errorf("the queries cost %v RU, and %v RU with values", before, after)
		}
	})
}
