package outbox_test

import (
	"net/http"
	"testing"
	"time"
)

func TestRun_UsesTheClockOfCosmosDBWithoutItsFunction(t *testing.T) {
	for _, skew := range []time.Duration{-10 * time.Minute, 0, 10 * time.Minute} {
		t.Run(skew.String(), func(t *testing.T) {
			run(t, func(w *world) {
				w.RejectForms(http.StatusBadRequest)
				w.Hub.Jump(skew)
				w.leave("orders", 3)
				w.Go(w.box.Run)
				time.Sleep(14 * time.Second)
				w.expect("orders", 0, 3) // the relay sends nothing yet, because the entries are younger than RelayAge
				time.Sleep(17 * time.Second)
				w.expect("orders", 3, 0)
			})
		})
	}
}
