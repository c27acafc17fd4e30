package sql_test

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/oneeffecttest"
	"oneeffect/sqltx"
	"oneeffect/test/fixture"
)

// workNotes runs a worker whose SQL step "note" records and returns its payload.
func (p *depot) workNotes(id string) *replica {
	r := p.replica(id)
	sqltx.Handle(r.db, "note", func(_ context.Context, _ *sql.Tx, t oneeffect.Task[string]) (string, error) {
		return p.record(t.Payload)
	})
	return p.run(r)
}

func (p *depot) claimsWithSecret() int { return len(p.Search(`"secret":`)) }

// claimWrites counts the writes of tasks' claims after an event.
func (p *depot) claimWrites(after uint64) (n int) {
	for _, e := range p.Hub.Events(after) {
		if e.Kind == "request" && (e.Operation == "create" || e.Operation == "replace") && !strings.HasPrefix(e.Key, "~") {
			n++
		}
	}
	return n
}

// New claims beside an old database must not make a task complete with the result of another (sqltx/S1).
func TestReceipt_OfLostClaimsIsNotAdopted(t *testing.T) {
	inDepot(t, func(p *depot) {
		p.start("note", "1042", "first")
		p.workNotes("old").stop()
		p.pass(3 * time.Hour)
		var empty fixture.Options
		empty.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "in"}}
		p.Fixture = fixture.New(p.t, empty)
		p.start("note", "1042", "second")
		info, err := p.workNotes("new").Get(p.Context(), oneeffect.Ref{Key: "1042", MessageType: "note"})
		p.Must(err)
		if text := fmt.Sprint(info.Failure); info.Status != oneeffect.StatusFailed || info.Effect != "unknown" || !strings.Contains(text, "3h0m") || !strings.Contains(text, "resolve") {
			p.t.Errorf("got %+v with %s, want an unknown effect with the receipt's age", info, text)
		}
		p.want("first", 0)
	})
}

// The first attempt waits, and the second finds a receipt (sqltx/S1).
func TestReceipt_CountsOnlyIfItIsTheTasksOwn(t *testing.T) {
	for name, c := range map[string]struct {
		result  string
		shift   time.Duration // from the step's first call
		adopted bool
	}{
		"of 0.8.0, from this claim":       {"7", 0, true},
		"of 0.8.0, from before the claim": {"7", -time.Hour, false},
		"of 0.8.0, from a clock ahead":    {"7", time.Hour, false},
		"sealed by another claim":         {"sealed1:" + strings.Repeat("A", 40), 0, false},
	} {
		for _, wayOut := range []string{"resolve", "new key"} {
			t.Run(name+"/"+wayOut, func(t *testing.T) {
				eachDatabase(t, func(t *testing.T, d database) {
					var first atomic.Pointer[amountTask]
					d.runBank(t, func(b *bank, _ *oneeffect.Worker, db *sqltx.DB) {
						sqltx.Handle(db, "deposit", b.depositThen(func(_ context.Context, _ *sql.Tx, t amountTask) error {
							if t.Attempt > 1 {
								return nil
							}
							first.Store(&t)
							return oneeffect.RetryAfter(time.Minute, errors.New("later"))
						}))
					}, func(t *testing.T, b *bank, sys *oneeffecttest.System) {
						id := sys.Submit("deposit", 10)
						time.Sleep(30 * time.Second)
						task := first.Load()
						exec(t, b.pool, "insert into oneeffect_receipts (key_hash, result, created_at) values ($1, $2, $3)",
							fmt.Sprintf("%x", sha256.Sum256([]byte(task.IdempotencyKey))), c.result, task.FirstCallAt.Add(c.shift).Unix())
						r := sys.Wait(id)
						if b.want(t, 0, 1); c.adopted {
							wantValue(t, r, c.result)
							return
						}
						wantFailure(t, r, "OutcomeUnknown", "unknown", "receipt", "resolve", "--new-key")
						if wayOut == "new key" {
							replayWithNewKey(t, sys, id)
							wantValue(t, sys.Wait(id), "10")
							return
						}
						_, err := operatorOf(t, sys).Resolve(t.Context(), id, "row 1", "checked")
						must(t, err)
						if b.want(t, 0, 1); sys.Wait(id).Status != oneeffecttest.Completed {
							t.Error("the resolve has not completed the task")
						}
					})
				})
			})
		}
	}
}

// The receipt has no readable result, and the claim has the only secret, until an erase (sqltx/S2, claim/C60).
func TestReceipt_EraseRemovesItsSecret(t *testing.T) {
	inDepot(t, func(p *depot) {
		const private = "Ada Lovelace"
		p.start("note", "1", private)
		r, ref := p.workNotes("worker"), oneeffect.Ref{Key: "1", MessageType: "note"}
		var result string
		p.Must(p.pool.QueryRowContext(p.Context(), "select result from oneeffect_receipts").Scan(&result))
		var syntax *json.SyntaxError
		if err := json.NewDecoder(strings.NewReader(result)).Decode(new(any)); strings.Contains(result, "Ada") || !errors.As(err, &syntax) || syntax.Offset != 1 {
			p.t.Errorf("the receipt has %q, which must be invalid JSON from its first byte: %v", result, err)
		}
		if before := p.claimsWithSecret(); before != 1 {
			p.t.Fatalf("%d claims have a secret, want 1", before)
		}
		p.Must(r.Erase(p.Context(), ref))
		if p.claimsWithSecret() != 0 {
			p.t.Error("the erased claim has its secret")
		}
	})
}

// The secret costs no request. A step that uses the database of another Worker pays one write (claim/C60).
func TestReceipt_SecretIsStoredWithTheClaim(t *testing.T) {
	inDepot(t, func(p *depot) {
		writes := map[string]int{}
		for _, kind := range []string{"plain", "own", "borrowed"} {
			r, db := &replica{Worker: p.bare(kind)}, p.api
			if kind == "own" {
				db = sqltx.New(r.Worker, p.pool, p.d.dialect)
			}
			oneeffect.HandleWorkflow(r.Worker, "note", func(wf *oneeffect.Workflow[string]) (string, error) {
				if kind == "plain" {
					return oneeffect.RunStep(wf, "a", oneeffect.Idempotent(aDay), func(context.Context, oneeffect.Task[string]) (string, error) { return p.record(kind) })
				}
				return sqltx.RunStep(wf, db, "a", func(context.Context, *sql.Tx, oneeffect.Task[string]) (string, error) { return p.record(kind) })
			})
			p.run(r)
			before := p.Hub.Last()
			_, err := r.Start(p.Context(), oneeffect.Start{Type: "note", Key: kind, Payload: ""})
			p.Must(err)
			p.pass(time.Second)
			writes[kind] = p.claimWrites(before)
			r.stop()
		}
		p.want("borrowed own plain", 0)
		if writes["own"] != writes["plain"] || writes["borrowed"] != writes["plain"]+1 || p.claimsWithSecret() != 2 {
			p.t.Errorf("the tasks made the writes %v, and %d have a secret", writes, p.claimsWithSecret())
		}
	})
}
