package preflight_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/preflight"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/message"
	"oneeffect/test/fixture"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

// world is the test fixture: both emulators, with oneeffect's containers and a queue named "probes".
type world struct {
	*fixture.Fixture
	t       *testing.T
	options preflight.Options
}

func inWorld(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	namespace := brokeremulator.Config{Namespace: broker.Config{Queues: []broker.QueueConfig{{
		Name: "probes", LockDuration: preflight.LockFor, MaxDelivery: preflight.MaxDelivery, TimeToLive: time.Hour,
		DeadLetterExpired: true, DetectDuplicates: true, DuplicateWindow: 20 * time.Second,
	}, {Name: "orders", LockDuration: time.Minute, MaxDelivery: 10}, {Name: "ordered", RequiresSession: true}}}}
	fixture.Run(t, fixture.Options{ServiceBus: namespace}, func(t *testing.T, f *fixture.Fixture) {
		test(t, &world{Fixture: f, t: t, options: preflight.Options{
			Store:  f.CosmosOptions("preflight"),
			Broker: servicebus.Options{ConnectionString: fixture.ConnectionString, ApplicationID: "preflight", Management: f.Management(), NewConn: f.Dial},
		}})
	})
}

// run runs the preflight probes, and returns their results by probe name.
func (w *world) run() map[string]preflight.Verdict {
	w.t.Helper()
	all, err := preflight.Run(w.t.Context(), w.options)
	if err != nil {
		w.t.Fatal(err)
	}
	verdicts := map[string]preflight.Verdict{}
	for _, v := range all {
		if v.Probe == "" || v.Reliance == "" || v.Sent == "" || v.Expected == "" || v.Seen == "" {
			w.t.Errorf("a verdict that does not say everything: %+v", v)
		}
		verdicts[v.Probe] = v
	}
	if len(verdicts) != len(all) || len(all) < 12 {
		w.t.Errorf("%d verdicts of %d probes, want a dozen at least", len(all), len(verdicts))
	}
	return verdicts
}

func TestRun_StandaloneProbesWithoutARightAreNotChecked(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.options.Standalone = true
		count := func(holding, notChecked int) {
			t.Helper()
			verdicts := w.run()
			for _, v := range verdicts {
				if v.Holds {
					holding--
				} else if v.NotChecked {
					notChecked--
				}
			}
			if holding != 0 || notChecked != 0 {
				t.Errorf("unexpected verdicts: %+v", verdicts)
			}
		}
		count(15, 17) // the Cosmos DB probes are not checked, because the container "preflight" is missing
		db, err := w.CosmosSDK("template").NewDatabase(cosmos.DefaultDatabase)
		w.Must(err)
		_, err = db.CreateContainer(t.Context(), azcosmos.ContainerProperties{
			ID: "preflight", DefaultTimeToLive: new(int32(-1)), PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{Paths: []string{"/sku"}},
		}, nil)
		w.Must(err)
		w.options.Broker.ConnectionString = strings.Replace(fixture.ConnectionString, "RootManageSharedAccessKey", "NoManage", 1)
		count(17, 15)
		w.options.Standalone = false
		count(17, 0)
	})
}

// fail returns the names of the probes that failed. It omits those that cannot run on an existing queue
// (Options.Queue).
func fail(verdicts map[string]preflight.Verdict) (names []string) {
	for name, v := range verdicts {
		if !v.Holds && !v.Optional {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// On the emulators, every probe that can run passes (preflight/F1). The probes write only to the expected container,
// queues and topics (preflight/F2), and leave nothing behind (preflight/F3).
func TestRun_PassesOnEmulators(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, queue := range []string{"", "probes"} {
			w.options.Queue = queue
			for name, v := range w.run() {
				excluded := queue != "" && (name == "subscription" || name == "sessions")
				if v.Holds == excluded || v.NotChecked != excluded || v.Optional != excluded || v.Fallback {
					t.Errorf("%s: expected %s; seen: %s", name, v.Expected, v.Seen)
				}
			}
		}
		synctest.Wait()
		items := 0
		for _, e := range w.Hub.Events(0) {
			switch {
			case e.Service == "cosmos" && e.Status == http.StatusCreated && e.Operation == "create" && e.Entity == "inventory":
				items++
			case e.Service == "cosmos" && e.Operation == "create" && e.Entity != "" && e.Entity != "inventory" && e.Client == "preflight" && e.Key == "item":
				t.Errorf("an item in %s", e.Entity)
			case e.Service == "servicebus" && e.Kind == "enqueued" && e.Entity != "probes" && !strings.HasPrefix(e.Entity, "preflight-"):
				t.Errorf("a message in %s", e.Entity)
			}
		}
		if items == 0 {
			t.Error("no item was made")
		}
		w.wantNothingLeft(2)
	})
}

// The interrupt comes while probes are waiting, so their items and their queue still exist.
// Invariant preflight/F3: a probe deletes what it has created, even if it is interrupted.
func TestRun_CleansUpAfterInterrupt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx, interrupt := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() {
			_, err := preflight.Run(ctx, w.options)
			ended <- err
		}()
		time.Sleep(time.Second)
		if left := w.left(); !slices.Contains(left, "item other of ttl") || !slices.Contains(left, "its queue") {
			t.Errorf("before the interrupt there is %q, want items and a queue", left)
		}
		interrupt()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		w.wantNothingLeft(1)
	})
}

// wantNothingLeft checks that the given number of preflight runs took place, and that they left nothing behind.
func (w *world) wantNothingLeft(runs int) {
	w.t.Helper()
	if n := len(w.nonces()); n != runs {
		w.t.Errorf("%d runs have sent a message, want %d", n, runs)
	}
	if left := w.left(); len(left) > 0 {
		w.t.Errorf("it has left %q", left)
	}
}

// nonces returns the random nonce of each run, which it reads from the end of the run's message ids.
func (w *world) nonces() (all []string) {
	for _, e := range w.Hub.Events(0) {
		if id, ok := strings.CutPrefix(e.Key, "preflight-"); ok && e.Kind == "enqueued" {
			all = append(all, id[strings.LastIndex(id, "-")+1:])
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// left returns the Cosmos DB items and temporary queues that preflight runs have left behind.
func (w *world) left() (found []string) {
	w.t.Helper()
	key, err := azcosmos.NewKeyCredential(w.options.Store.Key)
	if err != nil {
		w.t.Fatal(err)
	}
	client, err := azcosmos.NewClientWithKey(w.options.Store.Endpoint, key, &azcosmos.ClientOptions{ClientOptions: azcore.ClientOptions{Transport: w.options.Store.Transport}})
	if err != nil {
		w.t.Fatal(err)
	}
	defer client.Close()
	items, err := client.NewContainer(cosmos.DefaultDatabase, "inventory")
	if err != nil {
		w.t.Fatal(err)
	}
	manager, err := servicebus.Manage(w.options.Broker)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, nonce := range w.nonces() {
		for _, probe := range []string{"batch-if-match", "batch-rollback", "racing-creates", "if-match", "conditional-patch", "ttl", "session", "clock", "change-feed",
			"query", "query-forms", "patch-operations", "patch-condition", "patch-etag-condition", "batch-operations", "batch-patch-condition", "primary-token"} {
			for _, id := range []string{"item", "receipt", "sibling", "other", nonce, "a" + nonce, "b" + nonce} {
				_, err := items.ReadItem(w.t.Context(), azcosmos.NewPartitionKeyString("preflight."+nonce+"."+probe), id, nil)
				if refused, ok := errors.AsType[*azcore.ResponseError](err); ok && refused.StatusCode == http.StatusNotFound {
					continue
				}
				found = append(found, "item "+id+" of "+probe)
			}
		}
		if _, err := manager.Queue(w.t.Context(), "preflight-"+nonce); err == nil {
			found = append(found, "its queue")
		}
		for _, topic := range []string{"-topic", "-sessions"} {
			if manager.CheckTopic(w.t.Context(), "preflight-"+nonce+topic) == nil {
				found = append(found, "its topic "+topic)
			}
		}
	}
	return found
}

// The test switches off each emulator rule that oneeffect relies on, and expects the matching probe to fail.
// Invariant preflight/F1: each result reports what was observed, and a probe that could not run does not pass.
func TestRun_DetectsEachDisabledRule(t *testing.T) {
	for off, want := range map[string]string{
		"cosmos.if-match":                "batch-if-match",
		"cosmos.batch-atomic":            "batch-rollback",
		"cosmos.create-once":             "racing-creates",
		"cosmos.check-and-write":         "racing-creates",
		"cosmos.new-etag":                "if-match",
		"cosmos.patch-condition":         "conditional-patch",
		"cosmos.ttl":                     "ttl",
		"cosmos.ttl-item":                "ttl",
		"cosmos.ttl-read":                "ttl",
		"cosmos.ttl-write":               "ttl",
		"cosmos.session-read":            "session",
		"cosmos.session-rises":           "session",
		"cosmos.timestamp":               "clock",
		"cosmos.one-clock":               "clock",
		"servicebus.lock-expiry":         "lock-expiry",
		"servicebus.lock-lost":           "lock-expiry",
		"servicebus.lock-renewal":        "lock-renewal",
		"servicebus.delivery-count":      "delivery-count",
		"servicebus.abandon-counted":     "delivery-count",
		"servicebus.max-delivery":        "delivery-count",
		"servicebus.dead-letter-reason":  "delivery-count",
		"servicebus.lock-expiry-counted": "lock-expiry-counted",
		"servicebus.duplicate-detection": "duplicate-window",
		"servicebus.release-uncounted":   "release-uncounted",
		"servicebus.peek-current":        "peek-current",
		"servicebus.schedule":            "scheduled-copy",
		"servicebus.count-from-zero":     "delivery-count",
	} {
		t.Run(off, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				if err := w.Hub.Switch(off, true); err != nil {
					t.Fatal(err)
				}
				switch off {
				case "cosmos.session-read": // the fault shows only if a replica lags
					if err := w.Hub.SetLag("inventory", control.Lag{Duration: control.Duration(time.Hour)}); err != nil {
						t.Fatal(err)
					}
				case "cosmos.one-clock": // the fault shows only if the clocks differ
					w.Hub.Jump(time.Hour)
				}
				verdicts := w.run()
				if v, asked := verdicts[want]; v.Holds || !asked {
					t.Errorf("%s holds, or is no probe: %s", want, v.Seen)
				}
				t.Logf("fail: %v; %s: %s", fail(verdicts), want, verdicts[want].Seen)
			})
		})
	}
}

// If Cosmos DB ignores If-Match, exactly the probes that use it fail.
// Invariant preflight/F1: each result reports what was observed, and a probe that could not run does not pass.
func TestRun_IgnoredIfMatchFailsEveryConditionalProbe(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		if err := w.Hub.Switch("cosmos.if-match", true); err != nil {
			t.Fatal(err)
		}
		if got, want := fail(w.run()), []string{"batch-if-match", "batch-operations", "conditional-patch", "if-match", "patch-operations"}; !slices.Equal(got, want) {
			t.Errorf("%v fail, want %v", got, want)
		}
	})
}

// A probe whose request is rejected or gets no response is inconclusive, and must not pass.
// Invariant preflight/F1: each result reports what was observed, and a probe that could not run does not pass.
// Invariant preflight/F4: every probe has a timeout.
func TestRun_FailsProbesWhoseRequestsFail(t *testing.T) {
	for name, test := range map[string]struct {
		change func(w *world)
		want   string
		failed int
	}{
		"no right to manage": {func(w *world) {
			w.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "admin-create"}, Do: "answer", Status: http.StatusUnauthorized})
		}, "existing queue", 15},
		"a broker that takes no dead letters": {func(w *world) {
			w.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "dead-letter"}, Do: "silence"})
		}, "inconclusive:", 4},
		"a store that refuses": {func(w *world) {
			w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "inventory"}, Do: "answer", Status: http.StatusForbidden})
		}, "inconclusive:", 17},
		"no queries": {func(w *world) {
			w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "query"}, Do: "answer", Status: http.StatusBadRequest})
		}, "inconclusive:", 2},
		"no deletes": {func(w *world) {
			w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "delete"}, Do: "answer", Status: http.StatusBadRequest})
		}, "inconclusive:", 1},
		"no right to the change feed": {func(w *world) {
			w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "change-feed"}, Do: "answer", Status: http.StatusForbidden})
		}, "inconclusive:", 1},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				test.change(w)
				verdicts := w.run()
				if got := fail(verdicts); len(got) != test.failed {
					t.Errorf("%v fail, want %d", got, test.failed)
				}
				for _, name := range fail(verdicts) {
					if v := verdicts[name]; !strings.Contains(v.Seen, test.want) && v.Probe != "racing-creates" {
						t.Errorf("%s: %s, want %q in it", name, v.Seen, test.want)
					}
				}
			})
		})
	}
}

// send sends a message that looks like an application's, not like one of a preflight probe.
func (w *world) send(queue, id string) {
	w.t.Helper()
	bus, err := servicebus.Dial(w.options.Broker)
	if err != nil {
		w.t.Fatal(err)
	}
	sender, err := bus.Sender(queue)
	if err == nil {
		err = sender.Send(w.t.Context(), message.Message{ID: id})
	}
	if err := errors.Join(err, bus.Close(w.t.Context())); err != nil {
		w.t.Fatal(err)
	}
}

// If the container "preflight" exists, the probes need no access to the container "inventory" (preflight/F2).
func TestRun_PrefersItsOwnContainer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		options := w.options.Store
		options.Containers.Inventory = "preflight"
		db, err := cosmos.Open(options)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		if err := db.Setup(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "inventory"}, Do: "answer", Status: http.StatusForbidden})
		if failed := fail(w.run()); len(failed) > 0 {
			t.Errorf("%v fail without access to inventory", failed)
		}
	})
}

// If Service Bus rejects peeks, only the probes that peek fail (preflight/F1).
func TestRun_RejectedPeeksFail(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		time.AfterFunc(time.Second, func() { // after the check that the queue is empty
			w.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "peek"}, Do: "answer", Status: http.StatusUnauthorized})
		})
		if got, want := fail(w.run()), []string{"dead-letter-peek", "peek", "peek-current", "scheduled-copy"}; !slices.Equal(got, want) {
			t.Errorf("%v fail, want %v", got, want)
		}
	})
}
