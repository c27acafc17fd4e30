package cosmos_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/test/support/prose"
)

// worldOfFormat returns a database whose client has made no request. With version 0 it is empty, as Bicep creates it. With
// version 1 it has a claim but no version, as release 0.1.0 leaves it.
func worldOfFormat(t *testing.T, version int) *world {
	t.Helper()
	w := newWorld(t)
	_, err := w.sdk("claims").DeleteItem(t.Context(), azcosmos.NewPartitionKeyString("~format"), "~format", nil)
	w.Must(err)
	if version == 1 {
		_, err = w.sdk("claims").CreateItem(t.Context(), azcosmos.NewPartitionKeyString("old"), []byte(`{"id":"old"}`), nil)
		w.Must(err)
	} else if version > 1 {
		w.SetFormat(version)
	}
	w.db = w.open(nil)
	return w
}

func (w *world) wantFormat(want int) {
	w.t.Helper()
	if got, err := w.open(nil).Format(w.Context()); got != want || err != nil {
		w.t.Errorf("format version %d, %v; want %d", got, err, want)
	}
}

// firstWrites has a write to each container, and one for each way in which a store sends its requests.
var firstWrites = map[string]func(context.Context, *cosmos.Database) error{
	"claim": func(ctx context.Context, db *cosmos.Database) error {
		_, err := db.Claims().Record("a").Create(ctx, sample("a"))
		return err
	},
	"execution": func(ctx context.Context, db *cosmos.Database) error {
		e, entry := sampleExecution("a")
		_, err := db.Executions().Create(ctx, e, entry)
		return err
	},
	"pause": func(ctx context.Context, db *cosmos.Database) error {
		return db.Types().SetPause(ctx, typestate.Pause{Type: "a", Paused: true})
	},
	"registration": func(ctx context.Context, db *cosmos.Database) error {
		return db.Registrar(registry.Setup{Queue: "orders"}, "w", "v1").Renew(ctx)
	},
	"receipt": func(ctx context.Context, db *cosmos.Database) error { return writeReceipt(ctx, db, "k") },
}

func writeReceipt(ctx context.Context, db *cosmos.Database, key string) error {
	return db.Webhooks().Reject(ctx, "order-7", receipt.Receipt{Key: key, Outcome: receipt.OutcomeApplied, TTL: 60})
}

// The version is a new database's first item, whichever write comes first, and later writes do not read it (cosmos/K12).
func TestFormat_FirstWriteGivesAnEmptyDatabaseVersion7(t *testing.T) {
	for name, write := range firstWrites {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := worldOfFormat(t, 0)
				w.wantFormat(0)
				w.Must(write(t.Context(), w.db))
				w.wantFormat(7)
				time.Sleep(time.Hour)
				w.wire.reset()
				w.Must(writeReceipt(t.Context(), w.db, "later"))
				w.wire.wantOperations(t, 1)
			})
		})
	}
}

// Another version rejects every write, and only Upgrade changes it (cosmos/K12).
func TestFormat_OtherVersionRejectsEveryWrite(t *testing.T) {
	for version, fix := range map[int]string{1: "taskctl upgrade", 2: "taskctl upgrade", 6: "taskctl upgrade", 8: "newer release"} {
		synctest.Test(t, func(t *testing.T) {
			w := worldOfFormat(t, version)
			stored := w.Search(`"id"`)
			for name, write := range firstWrites {
				err := write(t.Context(), w.db)
				if !errors.Is(err, message.ErrUpgradeRequired) || !errors.Is(err, message.ErrTransient) || !prose.Names(err.Error(), fmt.Sprint("format ", version, " & ", fix)) {
					t.Errorf("version %d, %s: %v", version, name, err)
				}
			}
			if err := w.db.Setup(t.Context()); !errors.Is(err, message.ErrUpgradeRequired) {
				t.Errorf("version %d: Setup returned %v", version, err)
			}
			if now := w.Search(`"id"`); !slices.Equal(now, stored) {
				t.Errorf("version %d: the items were %q, and are %q", version, stored, now)
			}
			w.wantFormat(version)

			changed, err := w.open(nil).Upgrade(t.Context())
			if w.wantFormat(max(version, 7)); version > 7 {
				if changed || !errors.Is(err, message.ErrUpgradeRequired) {
					t.Errorf("version %d: Upgrade returned %t, %v", version, changed, err)
				}
				return
			}
			again, errAgain := w.open(nil).Upgrade(t.Context())
			if w.Must(errors.Join(err, errAgain)); !changed || again {
				t.Errorf("version %d: the upgrade changed it: %t, and its repeat: %t", version, changed, again)
			}
			for _, write := range firstWrites {
				w.Must(write(t.Context(), w.db))
			}
		})
	}
}

// A process must not take a new database for one of release 0.1.0 because another process has just begun to use it.
func TestFormat_AnotherProcessStartsFirst(t *testing.T) {
	for _, operation := range []string{"query", "create"} {
		synctest.Test(t, func(t *testing.T) {
			w := worldOfFormat(t, 0)
			held := w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Client: "worker-1", Operation: operation}, Do: "hold", Times: 1})
			checked := make(chan error)
			go func() { checked <- w.db.CheckFormat(t.Context()) }()
			w.WaitReached(held)
			w.Must(firstWrites["claim"](t.Context(), w.OpenCosmos("other")))
			w.Release(held, "go")
			w.Must(<-checked)
		})
	}
}

func TestFormat_UpgradeIsSeenThroughALaggingReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := worldOfFormat(t, 6)
		w.Must(w.Hub.SetLag("claims", control.Lag{Commits: 1}))
		_, err := w.OpenCosmos("taskctl").Upgrade(t.Context())
		w.Must(errors.Join(err, w.db.CheckFormat(t.Context())))
	})
}

// If the response to the version's write is lost, the caller's own write is known not to be applied (cosmos/K1).
func TestFormat_LostResponseIsNoUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := worldOfFormat(t, 0)
		w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create", Key: "~format"}, When: "after", Do: "drop", Times: 1})
		if err := firstWrites["claim"](t.Context(), w.db); !errors.Is(err, message.ErrTransient) || errors.Is(err, message.ErrUnknown) {
			t.Errorf("got %v", err)
		}
		w.Must(firstWrites["claim"](t.Context(), w.db))
	})
}

// A deployment with only projections may have no claims container, or no role on it. It asks once.
func TestFormat_ProjectionNeedsNoClaimsContainer(t *testing.T) {
	for name, change := range map[string]func(*world, *cosmos.Options){
		"no container": func(_ *world, o *cosmos.Options) { o.Containers.Claims = "absent" },
		"no role":      func(w *world, o *cosmos.Options) { w.deny(o, "claims") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				db := w.open(func(o *cosmos.Options) { change(w, o) })
				w.Must(writeReceipt(t.Context(), db, "first"))
				w.wire.reset()
				w.Must(writeReceipt(t.Context(), db, "second"))
				w.wire.wantOperations(t, 1)
				wantError(t, firstWrites["execution"](t.Context(), db), message.ErrRefused)
			})
		})
	}
}

// The templates' projector may read an item of the claims container, but run no query and no batch there.
func TestFormat_OtherVersionRejectsAProjectorWithItsRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := worldOfFormat(t, 6)
		w.wire.intercept(func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/claims/docs") {
				return respondWith(http.StatusForbidden, "5301", "")(r)
			}
			return nil, nil
		})
		if err := writeReceipt(t.Context(), w.db, "k"); !errors.Is(err, message.ErrUpgradeRequired) {
			t.Errorf("got %v", err)
		}
	})
}

// deny removes the role on the items of a container.
func (w *world) deny(o *cosmos.Options, container string) {
	o.Transport = &wire{next: w.wire, fail: func(r *http.Request) (*http.Response, error) {
		if strings.Contains(r.URL.Path, "/"+container+"/docs") {
			return respondWith(http.StatusForbidden, "5301", "")(r)
		}
		return nil, nil
	}}
}

func TestFormat_WorkerOnlyDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAccount(t)
		worker := w.open(func(o *cosmos.Options) { w.deny(o, "executions"); o.ClaimsOnly = true })
		if err := worker.Setup(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.wantFormat(7)
		if o, err := w.db.Observe(t.Context()); err != nil || len(o.Differences) != 3 {
			t.Errorf("want three missing containers, got %v, %v", o.Differences, err)
		}
	})
}

func TestContainerNames_DeploymentsShareADatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		blue := w.open(func(o *cosmos.Options) {
			o.Containers = cosmos.ContainerNames{Claims: "blue-claims", Executions: "blue-executions"}
		})
		if _, err := blue.Claims().Record("a").Create(t.Context(), sample("a")); err == nil || !strings.Contains(err.Error(), `container "blue-claims"`) {
			t.Errorf("the missing container is not named: %v", err)
		}
		if err := blue.Setup(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := blue.Containers(); !slices.Equal(got, []string{"blue-claims", "blue-executions", "inventory", "webhooks"}) {
			t.Errorf("containers: %v", got)
		}
		for _, db := range []*cosmos.Database{w.db, blue} {
			e, entry := sampleExecution("a")
			_, err1 := db.Claims().Record("a").Create(t.Context(), sample("a"))
			_, err2 := db.Executions().Create(t.Context(), e, entry)
			if err := errors.Join(err1, err2); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestSetup_OtherIndexPoliciesOnlyWarn(t *testing.T) {
	for _, policy := range []*azcosmos.IndexingPolicy{nil, {
		Automatic: true, IndexingMode: azcosmos.IndexingModeConsistent,
		IncludedPaths: []azcosmos.IncludedPath{{Path: "/kind/?"}, {Path: "/status/?"}}, ExcludedPaths: []azcosmos.ExcludedPath{{Path: "/*"}},
	}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			if _, err := w.sdk("executions").Replace(t.Context(), azcosmos.ContainerProperties{
				ID: "executions", PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{Paths: []string{"/executionId"}, Version: 2},
				DefaultTimeToLive: new(int32(90 * 24 * 3600)), IndexingPolicy: policy,
			}, nil); err != nil {
				t.Fatal(err)
			}
			if err := w.db.Setup(t.Context()); err != nil {
				t.Error(err)
			}
			if o, err := w.db.Observe(t.Context()); err != nil || len(o.Warnings) != 1 || !strings.Contains(o.Warnings[0].Error(), "/createdAt/?") {
				t.Errorf("warnings: %v, %v", o.Warnings, err)
			}
		})
	}
}

func TestOpen_NeverEchoesASecret(t *testing.T) {
	const key = "bm90LWEta2V5cw=="
	const portal = "AccountEndpoint=https://127.0.0.1:8081/;AccountKey=" + key + ";"
	for _, test := range []struct {
		o    cosmos.Options
		want string
	}{
		{cosmos.Options{Endpoint: portal}, "connection string"},
		{cosmos.Options{Endpoint: "https://a.test;accountkey=" + key}, "connection string"},
		{cosmos.Options{Endpoint: key}, "endpoint"},
		{cosmos.Options{Endpoint: "https://u:" + key + "@a.test/"}, "endpoint"},
		{cosmos.Options{Endpoint: "https://a.test/?key=" + key}, "endpoint"},
		{cosmos.Options{Endpoint: "https://a.test/", Key: portal}, "connection string"},
		{cosmos.Options{Endpoint: "https://a.test/", Database: key}, "database name"},
	} {
		_, err := cosmos.Open(test.o)
		if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), key[:12]) {
			t.Errorf("%+v: %v", test.o, err)
		}
	}
}

func TestContainerNames_ApplyToReservedRepairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		db := w.open(func(o *cosmos.Options) { o.Database, o.Containers.Claims = "blue", "blue-claims" })
		w.Must(db.Setup(t.Context()))
		for _, digest := range []string{"first", "second"} {
			if stored, err := db.Finder().ReserveRepair(t.Context(), "17", digest); stored != "first" || err != nil {
				t.Errorf("reserving %q returns %q, %v", digest, stored, err)
			}
		}
	})
}
