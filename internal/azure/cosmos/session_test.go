package cosmos_test

import (
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

const sessionHeader = "X-Ms-Session-Token"

// session is a pair of operations on one key that share a session token. write stores a document, and read returns
// message.ErrNotFound if it does not see that document.
type session struct{ write, read func() error }

// sessionKinds has a constructor of a session for each store that retains session tokens.
var sessionKinds = map[string]func(w *world, db *cosmos.Database, key string) session{
	"claim": func(w *world, db *cosmos.Database, key string) session {
		record := db.Claims().Record(key)
		return session{
			func() error { return errorOf(record.Create(w.Context(), sample(key))) },
			func() error { return errorOf(record.Read(w.Context())) },
		}
	},
	"execution": func(w *world, db *cosmos.Database, key string) session {
		return executionSession(w, db, key, func(execution.Entry) error { return errorOf(db.Executions().Load(w.Context(), key)) })
	},
	"outbox entry": func(w *world, db *cosmos.Database, key string) session {
		return executionSession(w, db, key, func(e execution.Entry) error { return errorOf(db.Executions().LoadEntry(w.Context(), e)) })
	},
	"outbox query": func(w *world, db *cosmos.Database, key string) session {
		return executionSession(w, db, key, func(execution.Entry) error { return nonEmpty(db.Executions().Outbox(w.Context(), key)) })
	},
	"entity": func(w *world, db *cosmos.Database, key string) session {
		store := db.Receipts(inventory.Layout)
		return session{
			func() error {
				return errorOf(store.Insert(w.Context(), key, sold(receipt.OutcomeApplied), receipt.Item{State: inventory.State(1), Version: 1}))
			},
			func() error { return errorOf(store.Item(w.Context(), key)) },
		}
	},
	"pauses": func(w *world, db *cosmos.Database, key string) session {
		store := db.Types()
		return session{
			func() error { return store.SetPause(w.Context(), typestate.Pause{Type: key}) },
			func() error { return nonEmpty(store.Pauses(w.Context())) },
		}
	},
}

func executionSession(w *world, db *cosmos.Database, key string, read func(execution.Entry) error) session {
	e, entry := sampleExecution(key)
	return session{
		func() error { return errorOf(db.Executions().Create(w.Context(), e, entry)) },
		func() error { return read(entry) },
	}
}

func errorOf[T any](_ T, err error) error { return err }

func nonEmpty[T any](all []T, err error) error {
	if err == nil && len(all) == 0 {
		return message.ErrNotFound
	}
	return err
}

// forEachSession runs test in virtual time, once for each kind of read in sessionKinds.
func forEachSession(t *testing.T, test func(t *testing.T, w *world, open func(*cosmos.Database, string) session)) {
	t.Helper()
	for name, open := range sessionKinds {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				test(t, w, func(db *cosmos.Database, key string) session { return open(w, db, key) })
			})
		})
	}
}

// recreate replaces the database with an empty one.
func (w *world) recreate() {
	w.t.Helper()
	database, err := w.CosmosSDK("sdk").NewDatabase(cosmos.DefaultDatabase)
	w.Must(err)
	w.Must(errorOf(database.Delete(w.Context(), nil)))
	w.Must(w.OpenCosmos("setup").Setup(w.Context()))
}

// rejectTokens lets the callback replace every response in which the emulator rejects a session token (404,
// substatus 1002).
func (w *world) rejectTokens(change func(*http.Response) (*http.Response, error)) {
	w.wire.intercept(func(r *http.Request) (*http.Response, error) {
		response, err := w.wire.next.Do(r)
		if err == nil && response.StatusCode == http.StatusNotFound && response.Header.Get("X-Ms-Substatus") == "1002" {
			response.Request = r
			return change(response)
		}
		return response, err
	})
}

// After Cosmos DB rejects a session token, the session gets a new token from the primary replica (cosmos/K9).
func TestSession_ReplacesRejectedToken(t *testing.T) {
	for name, c := range map[string]struct {
		rejection func(*http.Response) (*http.Response, error)
		failures  int
	}{
		"404 without a token":        {func(r *http.Response) (*http.Response, error) { r.Header.Del(sessionHeader); return r, nil }, 0},
		"404 with a replica's token": {func(r *http.Response) (*http.Response, error) { r.Header.Set(sessionHeader, "0:-1#0"); return r, nil }, 0},
		"no response in time":        {func(r *http.Response) (*http.Response, error) { return silent(r.Request) }, 1},
		"400":                        {func(r *http.Response) (*http.Response, error) { return respondWith(400, "", "")(r.Request) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			forEachSession(t, func(t *testing.T, w *world, open func(*cosmos.Database, string) session) {
				// Raise the token's LSN above any that the recreated container will have, so that it rejects the token.
				for i := range 8 {
					w.Must(open(w.db, fmt.Sprint("earlier-", i)).write())
				}
				mine := open(w.db, "key")
				w.Must(mine.write())
				w.recreate()
				w.Must(w.Hub.SetLag("", control.Lag{Commits: 100}))
				w.Must(open(w.open(nil), "key").write())
				wantError(t, open(w.open(nil), "key").read(), message.ErrNotFound) // a new client has no token, so it reads a lagging replica

				w.rejectTokens(c.rejection)
				for range c.failures {
					if err := mine.read(); err == nil || errors.Is(err, message.ErrNotFound) {
						t.Fatalf("the read with the old token returned %v, want a failure", err)
					}
				}
				if err := mine.read(); err != nil {
					t.Fatalf("the read did not see the primary's data: %v", err)
				}
				w.wire.reset()
				w.Must(mine.read())
				w.wire.wantOperations(t, 1)
			})
		})
	}
}

// A session token stops a lagging replica from serving outdated data. If the client requests a new token from the
// primary replica and gets none, it must keep the old token (cosmos/K5, K9).
func TestSession_RetainsTokenUntilPrimaryResponds(t *testing.T) {
	for name, primary := range map[string]func(*http.Request) (*http.Response, error){
		"503":         withOldToken(respondWith(503, "", "")),
		"403":         withOldToken(respondWith(403, "5302", "")),
		"rolled back": withOldToken(respondWith(207, "", `[{"statusCode":429}]`)),
		"no token":    respondWith(207, "", `[{"statusCode":404}]`),
		"silent":      silent,
	} {
		t.Run(name, func(t *testing.T) {
			forEachSession(t, func(t *testing.T, w *world, open func(*cosmos.Database, string) session) {
				w.Must(w.Hub.SetLag("", control.Lag{Commits: 100}))
				mine := open(w.db, "key")
				w.Must(mine.write())
				var caughtUp atomic.Bool
				w.wire.intercept(func(r *http.Request) (*http.Response, error) {
					switch {
					case r.Header.Get("X-Ms-Cosmos-Is-Batch-Request") != "":
						return primary(r)
					case !caughtUp.Load() && r.Header.Get(sessionHeader) != "":
						return withOldToken(respondWith(404, "1002", ""))(r)
					}
					return nil, nil
				})
				wantError(t, mine.read(), message.ErrTransient)
				wantError(t, mine.read(), message.ErrTransient)
				caughtUp.Store(true)
				if err := mine.read(); err != nil {
					t.Errorf("the session did not read its own write: %v", err)
				}
			})
		})
	}
}

// withOldToken adds a session token to each response, as from a replica that has received no writes.
func withOldToken(respond func(*http.Request) (*http.Response, error)) func(*http.Request) (*http.Response, error) {
	return func(r *http.Request) (*http.Response, error) {
		response, err := respond(r)
		if response != nil {
			response.Header.Set(sessionHeader, "0:-1#0")
		}
		return response, err
	}
}

// An ordinary 404 is not a failed read, so it causes no request for a new session token (cosmos/K9).
func TestSession_MissingItemCostsOneRequest(t *testing.T) {
	forEachSession(t, func(t *testing.T, w *world, open func(*cosmos.Database, string) session) {
		mine := open(w.db, "key")
		for range 3 {
			wantError(t, mine.read(), message.ErrNotFound)
		}
		w.wire.wantOperations(t, 3)
	})
}
