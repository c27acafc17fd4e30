package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/sqltx"
)

// These tests follow the recipes of docs/reference/changing.md that involve sqltx.

// The task "a" is half done, and a row for "b" is unsent, when the new handler is deployed.
func TestChange_StoredStartKeepsItsMessageType(t *testing.T) {
	inDepot(t, func(p *depot) {
		deploy := func(id string, handlers ...string) *replica {
			r := p.replica(id)
			for _, name := range handlers {
				oneeffect.HandleWorkflow(r.Worker, name, func(wf *flow) (string, error) {
					_, err := oneeffect.RunStep(wf, "charge", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[string]) (string, error) {
						return p.record(name + ":" + wf.Payload)
					}, oneeffect.WithVersion(name))
					wf.Sleep("pack", 20*time.Second)
					return "", err
				})
			}
			return p.run(r)
		}
		startV2 := func(keys ...string) {
			for _, key := range keys {
				p.commit(p.pool, func(tx *sql.Tx) error {
					return p.api.Start(p.Context(), tx, oneeffect.Start{Type: "order.v2", MessageType: "order", Key: key, Payload: key})
				})
			}
		}
		old := deploy("old", "order")
		p.start("order", "a", "a")
		p.pass(time.Second)
		old.stop()
		p.start("order", "b", "b")
		both := deploy("both", "order", "order.v2")
		startV2("a", "b", "c")
		p.pass(30 * time.Second)
		p.want("order.v2:c order:a order:b", 0)
		for _, key := range []string{"a", "b", "c"} {
			p.wantTask(both, key, "COMPLETED")
		}

		p.start("order", "c", "c") // a caller that is rolled back
		p.pass(time.Second)
		both.stop()
		deploy("new", "order.v2")
		startV2("a")
		p.pass(time.Second)
		if p.want("order.v2:c order:a order:b", 1); p.rows("name = 'order' and error like '%order.v2%'") != 1 {
			p.t.Error("the old caller's row is not rejected")
		}
	})
}

// wantTask checks the status of a task of the message type "order", followed by its reason for waiting, if any.
func (p *depot) wantTask(r *replica, key, want string) {
	p.t.Helper()
	info, err := r.Get(p.Context(), oneeffect.Ref{Key: key, MessageType: "order"})
	got := string(info.Status)
	if info.Waiting != nil {
		got += " " + info.Waiting.Reason
	}
	if got != want || err != nil {
		p.t.Errorf("task %s: got %q, %v; want %q", key, got, err, want)
	}
}

// The old step has written the row of "a" and lost the response. It deduplicates by a column that the new step omits.
func TestChange_StepMovesToSQLTx(t *testing.T) {
	for name, c := range map[string]struct {
		patched bool
		opts    []oneeffect.Option
		state   string
	}{
		"patched":     {true, nil, "COMPLETED"},
		"new version": {false, []oneeffect.Option{oneeffect.WithVersion("2")}, "RUNNING handler-changed"},
		"no option":   {false, nil, "RUNNING handler-changed"},
	} {
		t.Run(name, func(t *testing.T) {
			inDepot(t, func(p *depot) {
				exec(p.t, p.pool, "create table orders (name text, request text unique)")
				save := func(wf *flow, response error) (string, error) {
					return oneeffect.RunStep(wf, "save", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t oneeffect.Task[string]) (string, error) {
						_, err := p.pool.ExecContext(ctx, "insert into orders values ($1, $2) on conflict do nothing", t.Payload, t.IdempotencyKey)
						return "", errors.Join(err, response)
					})
				}
				old, next := p.replica("old"), p.replica("new")
				oneeffect.HandleWorkflow(old.Worker, "order", func(wf *flow) (string, error) { return save(wf, errors.New("no response")) })
				oneeffect.HandleWorkflow(next.Worker, "order", func(wf *flow) (string, error) {
					if c.patched && !wf.Patched("sqltx") {
						return save(wf, nil)
					}
					return sqltx.RunStep(wf, next.db, "save", func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[string]) (string, error) {
						_, err := tx.ExecContext(ctx, "insert into orders (name) values ($1)", t.Payload)
						return "", err
					}, c.opts...)
				})
				p.run(old)
				p.start("order", "a", "a")
				p.pass(time.Second)
				old.stop()
				p.run(next)
				p.start("order", "a", "a")
				p.start("order", "b", "b")
				p.pass(20 * time.Second)
				p.wantTask(next, "a", c.state)
				p.wantTask(next, "b", "COMPLETED")
				a := queryInt(p.t, p.pool, "select count(*) from orders where name = 'a'")
				b := queryInt(p.t, p.pool, "select count(*) from orders where name = 'b' and request is null")
				if a != 1 || b != 1 {
					p.t.Errorf("%d rows for the old task and %d from the new step, want 1 and 1", a, b)
				}
			})
		})
	}
}

// The step of "a" is committed, but its claim does not record that. The older code reads no receipt.
func TestChange_RollbackFromSQLTxRepeatsNoWrite(t *testing.T) {
	inDepot(t, func(p *depot) {
		exec(p.t, p.pool, "create table orders (name text)")
		const insert = "insert into orders values ('a')"
		next, old := p.replica("new"), p.replica("old")
		pool, faults := p.d.connectFaulty(p.t, p.source)
		faults.failCommit(responseLost, true) // leaves the outcome unknown, as a crash after the commit does
		db := sqltx.New(next.Worker, pool, p.d.dialect)
		oneeffect.HandleWorkflow(next.Worker, "order", func(wf *flow) (string, error) {
			return sqltx.RunStep(wf, db, "save", func(ctx context.Context, tx *sql.Tx, _ oneeffect.Task[string]) (string, error) {
				_, err := tx.ExecContext(ctx, insert)
				return "", err
			})
		})
		oneeffect.HandleWorkflow(old.Worker, "order", func(wf *flow) (string, error) {
			return oneeffect.RunStep(wf, "save", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, _ oneeffect.Task[string]) (string, error) {
				_, err := p.pool.ExecContext(ctx, insert)
				return "", err
			})
		})
		p.run(next)
		p.start("order", "a", "a")
		p.pass(time.Second)
		next.stop()
		p.run(old)
		p.pass(20 * time.Second)
		p.wantTask(old, "a", "RUNNING handler-changed")
		if rows := queryInt(p.t, p.pool, "select count(*) from orders"); rows != 1 {
			p.t.Errorf("%d rows, want 1", rows)
		}
	})
}
