package cosmos_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/core/claim"
)

func TestKeyIndex_RetainsEachEntryForItsLongestRetention(t *testing.T) {
	const day = 24 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		add := func(id string, retention time.Duration) {
			w.Must(w.db.Claims().IndexBusinessKey(t.Context(), "orders", "7/#?", claim.BusinessKeyEntry{TaskID: "t", ClaimID: id}, retention))
		}
		expect := func(consumer, want string) {
			t.Helper()
			if got, err := w.db.Claims().KeyEntries(t.Context(), consumer, "7/#?"); fmt.Sprint(got) != want || err != nil {
				t.Errorf("consumer %s has %v, %v; want %s", consumer, got, err, want)
			}
		}
		add("a", 100*day)
		add("a", day)
		add("b", day)
		expect("orders", "[{t a} {t b}]")
		expect("other", "[]")
		w.Hub.Jump(99 * day)
		add("c", time.Hour)
		expect("orders", "[{t a} {t c}]")
		w.Hub.Jump(3 * day)
		expect("orders", "[]")
	})
}
