package cosmos_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
)

func TestTypeStore_KeepsConcurrentUpdatesAndExpiresReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var writers sync.WaitGroup
		for i := range 8 {
			writers.Go(func() {
				store, name := w.db.Types(), fmt.Sprint("t", i)
				report := typestate.Report{Worker: name, Type: name, State: typestate.Open, ExpiresAt: time.Now().Add(time.Minute)}
				if err := errors.Join(
					store.SetPause(t.Context(), typestate.Pause{Type: name, Paused: true}),
					store.Report(t.Context(), name, []typestate.Report{report}),
				); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		store := w.db.Types()
		if err := errors.Join(store.SetPause(t.Context(), typestate.Pause{Type: "t0", By: "operator"}), store.Report(t.Context(), "t0", nil)); err != nil {
			t.Fatal(err)
		}
		s, err := store.States(t.Context())
		if err != nil || len(s.Pauses) != 8 || len(s.Reports) != 7 || s.Defers("t0") || s.Pauses[0].By != "operator" {
			t.Fatalf("states are %+v, %v", s, err)
		}
		time.Sleep(2 * time.Minute)
		if s, err = store.States(t.Context()); err != nil || len(s.Reports) != 0 || !s.Paused("t1") {
			t.Errorf("later states are %+v, %v", s, err)
		}
	})
}

func TestTypeStore_ShowsOnlyTheBreakersOfLiveWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		store := w.db.Types()
		start := func(id string) *cosmos.Registrar {
			registrar := w.db.Registrar(registry.Setup{Queue: "orders"}, id, "v1")
			if err := registrar.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
			return registrar
		}
		want := func(when string, workers ...string) {
			t.Helper()
			s, err := store.States(t.Context())
			var got []string
			for _, r := range s.Breakers("ship") {
				got = append(got, r.Worker)
			}
			if err != nil || !slices.Equal(got, workers) || !s.Defers("ship") {
				t.Errorf("%s: breakers of %q, want %q; states %+v, %v", when, got, workers, s, err)
			}
		}
		var running *cosmos.Registrar
		for _, id := range []string{"killed", "restarted", "running"} {
			running = start(id)
			report := typestate.Report{Worker: id, Source: "orders", Type: "ship", State: typestate.Open, Cause: "unavailable", ExpiresAt: time.Now().Add(6 * time.Minute)}
			if err := store.Report(t.Context(), id, []typestate.Report{report}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		want("while all count as live", "killed", "restarted", "running")
		start("restarted")
		if err := running.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		want("after two are lost", "running")
		time.Sleep(2 * time.Minute)
		want("after all are lost")
	})
}
