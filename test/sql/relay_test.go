package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/sqltx"
)

const aDay = 24 * time.Hour

var errDatabaseDown = errors.New("the database is down")

// failOn makes the statements fail that contain text.
func (p *tap) failOn(text string) {
	p.before(func(statement string) error {
		if strings.Contains(statement, text) {
			return errDatabaseDown
		}
		return nil
	})
}

// oldestAge returns a change that records a worker's metrics, and a function that reads its one gauge of that name.
func (p *depot) oldestAge() (func(*oneeffect.Config), func() float64) {
	reader := sdkmetric.NewManualReader()
	return func(c *oneeffect.Config) { c.MeterProvider = sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader)) }, func() float64 {
		var collected metricdata.ResourceMetrics
		p.Must(reader.Collect(p.Context(), &collected))
		for _, scope := range collected.ScopeMetrics {
			for _, m := range scope.Metrics {
				if gauge, _ := m.Data.(metricdata.Gauge[float64]); m.Name == "oneeffect.outbox.oldest_age" && m.Unit == "s" && len(gauge.DataPoints) == 1 {
					return gauge.DataPoints[0].Value
				}
			}
		}
		p.t.Fatal("the gauge is missing")
		return 0
	}
}

func TestRelay_CrashBeforeTheDeleteRepeatsNothing(t *testing.T) {
	inDepot(t, func(p *depot) {
		first := p.work("first")
		first.pool.failOn("delete from oneeffect_outbox")
		p.start("ship", "1", "parcel")
		p.start("listen", "L", "")
		p.signal(noteFor("L", "note"))
		p.pass(time.Second)
		first.stop()
		p.work("second")
		p.want("note parcel", 3) // they are leased
		p.pass(30 * time.Second)
		p.want("note parcel", 0)
	})
}

func TestRelay_GivesUpATriedRowBeforeItsClaimExpires(t *testing.T) {
	inDepot(t, func(p *depot) {
		first := p.work("first")
		first.pool.failOn("delete from oneeffect_outbox")
		p.start("ship", "1", "tried")
		p.pass(time.Second)
		first.stop()
		p.start("ship", "2", "untried")
		p.pass(40 * aDay) // as after a rollback to a release without sqltx
		p.work("second")
		p.pass(time.Minute)
		p.want("tried untried", 1)
		p.wantLines(1, "level=ERROR", "given up")
		if p.rows("task_key = '1' and due_at is null and error like 'given up%'") != 1 {
			p.t.Error("the row does not show that it was given up")
		}
	})
}

func TestRelay_TriesARejectedRowForADay(t *testing.T) {
	inDepot(t, func(p *depot) {
		forget := func(c *oneeffect.Config) { c.Forget = 30 * aDay }
		p.start("ship", "1", "first")
		r := p.work("worker", forget)
		p.start("ship", "1", "rival")
		p.pass(time.Second)
		for _, wait := range []struct {
			length time.Duration
			due    int
		}{{aDay - time.Minute, 1}, {2 * time.Minute, 0}, {40 * aDay, 0}} {
			r.stop()
			p.pass(wait.length)
			r = p.work("worker", forget)
			p.want("first", 1)
			if due := p.rows("due_at is not null"); due != wait.due || p.rows("error like '%another payload%'") != 1 {
				p.t.Fatalf("after another %v, %d rows will be tried, want %d with their error", wait.length, due, wait.due)
			}
		}
		exec(p.t, p.pool, "update oneeffect_outbox set due_at = 0, give_up_at = null") // as the documentation advises
		p.pass(time.Second)
		p.want("first rival", 0)
	})
}

func TestRelay_SurvivesARollbackWithoutTheHandler(t *testing.T) {
	inDepot(t, func(p *depot) {
		old := p.work("old")
		p.start("new", "1", "feature")
		p.pass(time.Second)
		p.want("", 1)
		old.stop()
		p.pass(20 * time.Hour)
		r := p.replica("new")
		p.handle(r.Worker, "new")
		p.run(r)
		p.want("feature", 0)
	})
}

func TestRelay_BacksOffAndLogsAnErrorOnce(t *testing.T) {
	inDepot(t, func(p *depot) {
		p.work("worker")
		p.start("unknown", "1", "")
		p.pass(time.Minute)
		if n := queryInt(p.t, p.pool, "select attempts from oneeffect_outbox"); n < 5 || n > 6 {
			p.t.Errorf("the row was tried %d times in a minute, want 5 or 6", n)
		}
		exec(p.t, p.pool, "update oneeffect_outbox set attempts = 1000, due_at = 0")
		p.pass(time.Second)
		if wait := queryInt(p.t, p.pool, "select due_at - $1 from oneeffect_outbox", time.Now().Unix()); wait < 230 || wait > 300 {
			p.t.Errorf("the row waits %d s, want up to five minutes", wait)
		}
		p.wantLines(1, "level=WARN", "row=", "no worker has a handler")
	})
}

func TestRelay_FailingRowsDelayNoOther(t *testing.T) {
	inDepot(t, func(p *depot) {
		p.work("worker")
		p.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create", Body: map[string]any{"/origin/key": "hangs"}}, Do: "hold"})
		p.start("ship", "hangs", "never")
		for i := range 50 {
			p.start("unknown", fmt.Sprint(i), "")
		}
		exec(p.t, p.pool, `update oneeffect_outbox set task_key = '\' where task_key = '0'`)
		exec(p.t, p.pool, `update oneeffect_outbox set kind = 'future' where task_key = '1'`)
		p.pass(300 * time.Millisecond)
		p.start("ship", "1", "parcel")
		p.pass(300 * time.Millisecond)
		p.want("parcel", 51)
		if p.rows("error like '%escaped%' or error like '%upgrade%'") != 2 {
			p.t.Error("the damaged rows lack their errors")
		}
		p.Hub.Close() // ends the hold
	})
}

// The stalled worker's result must not replace that of the worker which leased the row after it. A worker whose clock is
// ahead takes over in the same way, only sooner.
func TestRelay_StalledWorkerChangesNothing(t *testing.T) {
	inDepot(t, func(p *depot) {
		stalled, resume := p.work("stalled"), make(chan struct{})
		stalled.pool.before(func(statement string) error {
			if strings.Contains(statement, "error = ") {
				<-resume
			}
			return nil
		})
		p.start("unknown", "1", "")
		p.pass(time.Second)
		exec(p.t, p.pool, "update oneeffect_outbox set due_at = 0")
		p.work("second").stop()
		exec(p.t, p.pool, "update oneeffect_outbox set error = 'newer', due_at = null")
		close(resume)
		if p.pass(time.Second); p.rows("error = 'newer' and due_at is null and attempts = 2") != 1 {
			p.t.Error("the stalled worker has changed the row")
		}
	})
}

func TestRelay_LateSendRepeatsNothing(t *testing.T) {
	inDepot(t, func(p *depot) {
		slow, rule := p.work("slow"), p.holdSends("slow")
		p.start("ship", "1", "parcel")
		p.pass(time.Second)
		slow.pool.failOn("select") // it must not lease the row again
		p.work("second")
		p.want("", 1)
		exec(p.t, p.pool, "update oneeffect_outbox set due_at = due_at - 60") // as a worker sees it whose clock is ahead
		p.pass(time.Second)
		p.want("parcel", 0)
		p.Disarm(rule)
		p.pass(time.Minute)
		p.want("parcel", 0)
	})
}

func TestRelay_IgnoresTheWritersClock(t *testing.T) {
	inDepot(t, func(p *depot) {
		for key, skew := range map[string]time.Duration{"ahead": 100 * aDay, "behind": -100 * aDay} {
			p.start("ship", key, key)
			exec(p.t, p.pool, "update oneeffect_outbox set created_at = $1 where task_key = $2", time.Now().Add(skew).Unix(), key)
		}
		p.work("worker")
		p.want("ahead behind", 0)
	})
}

func TestRelay_SendsOnlyWhatAStepCommits(t *testing.T) {
	inDepot(t, func(p *depot) {
		r := p.replica("worker")
		sqltx.Handle(r.db, "book", func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[string]) (int, error) {
			try := fmt.Sprint("try-", t.Attempt)
			err := r.db.Start(ctx, tx, oneeffect.Start{Type: "ship", Key: try, Payload: try})
			if err == nil && t.Attempt == 1 {
				err = errors.New("not yet")
			}
			return 0, err
		})
		p.start("book", "1", "")
		p.run(r)
		p.pass(time.Minute)
		p.want("try-2", 0)
	})
}

func TestRelay_SendsTheRowOfAWorkersLastTask(t *testing.T) {
	inDepot(t, func(p *depot) {
		r := p.replica("worker")
		oneeffect.Handle(r.Worker, "slow", oneeffect.AtMostOnce(), func(ctx context.Context, _ oneeffect.Task[string]) (int, error) {
			time.Sleep(3*time.Second + 50*time.Millisecond)
			p.start("ship", "1", "last")
			return 0, nil
		})
		p.start("slow", "1", "")
		p.run(r).stop()
		p.want("", 0)
		p.work("next")
		p.want("last", 0)
	})
}

func TestRelay_ShutdownDoesNotWaitForASend(t *testing.T) {
	inDepot(t, func(p *depot) {
		r, rule := p.work("worker"), p.holdSends("worker")
		p.start("ship", "1", "parcel")
		p.pass(time.Second)
		began := time.Now()
		if r.stop(); time.Since(began) > 5*time.Second {
			p.t.Errorf("the worker took %v to stop", time.Since(began))
		}
		p.Release(rule, "drop")
		p.work("next")
		p.pass(30 * time.Second)
		p.want("parcel", 0)
	})
}

func TestRelay_OutlastsADatabaseOutage(t *testing.T) {
	inDepot(t, func(p *depot) {
		measured, age := p.oldestAge()
		r := p.work("worker", measured)
		if age() != 0 {
			p.t.Errorf("the age of no row is %v", age())
		}
		r.pool.failOn("")
		p.start("ship", "1", "parcel")
		p.pass(6 * time.Minute)
		if err := r.Ready(p.Context()); err != nil || age() < 300 || age() > 360 {
			p.t.Errorf("in the outage, Ready returns %v, and the age is %v", err, age())
		}
		p.wantLines(6, errDatabaseDown.Error())
		r.pool.failOn("no statement has this")
		p.pass(300 * time.Millisecond)
		p.want("parcel", 0)
		if p.pass(10 * time.Second); age() != 0 {
			p.t.Errorf("after the outage, the age is %v", age())
		}
	})
}

func TestRelay_OutlastsAnAzureOutage(t *testing.T) {
	inDepot(t, func(p *depot) {
		p.work("worker")
		rule := p.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "answer", Status: 503})
		p.start("ship", "1", "parcel")
		p.pass(40 * time.Second)
		if p.rows(fmt.Sprint("error is not null and give_up_at > ", time.Now().Add(20*aDay).Unix())) != 1 {
			p.t.Error("the row lacks its error, or counts as rejected")
		}
		p.Disarm(rule)
		p.pass(time.Minute)
		p.want("parcel", 0)
	})
}

func TestRelay_NamesTheFixForItsTableAndDialect(t *testing.T) {
	inDepot(t, func(p *depot) {
		p.start("ship", "1", "parcel")
		wrong := &replica{Worker: p.bare("wrong")}
		p.handle(wrong.Worker, "ship")
		sqltx.New(wrong.Worker, p.pool, p.d.otherDialect())
		p.run(wrong).stop()
		p.wantLines(1, "outbox relay failed", "sqltx."+string(p.d.dialect))

		exec(p.t, p.pool, "alter table oneeffect_outbox rename to elsewhere")
		p.work("worker")
		p.wantLines(1, "outbox relay failed", "CreateTables")
		exec(p.t, p.pool, "alter table elsewhere rename to oneeffect_outbox")
		p.pass(time.Second)
		p.want("parcel", 0)
	})
}

func TestRelay_TwoDatabasesShareAWorkerAndItsGauge(t *testing.T) {
	inDepot(t, func(p *depot) {
		measured, age := p.oldestAge()
		r, pool := p.replica("worker", measured), p.d.open(p.t)
		second := sqltx.New(r.Worker, pool, p.d.dialect)
		p.start("unknown", "1", "")
		p.start("ship", "1", "first")
		p.commit(pool, func(tx *sql.Tx) error {
			return second.Start(p.Context(), tx, oneeffect.Start{Type: "ship", Key: "2", Payload: "second"})
		})
		p.run(r)
		p.want("first second", 1)
		for want := 10.0; want <= 50; want += 10 {
			if p.pass(10 * time.Second); age() != want {
				p.t.Fatalf("the age is %v, want that of the older database, %v", age(), want)
			}
		}
	})
}

func TestRelay_IdleWorkerOnlyReads(t *testing.T) {
	inDepot(t, func(p *depot) {
		r := p.work("worker")
		p.start("unknown", "1", "")
		p.pass(time.Second)
		exec(p.t, p.pool, "update oneeffect_outbox set due_at = due_at + 300")
		var polls atomic.Int64
		r.pool.before(func(statement string) error {
			if polls.Add(1); !strings.HasPrefix(statement, "select") {
				p.t.Errorf("an idle worker runs %s", statement)
			}
			return nil
		})
		p.commit(p.pool, func(tx *sql.Tx) error {
			defer p.pass(10 * time.Second) // with the write lock of SQLite
			return p.api.Start(p.Context(), tx, oneeffect.Start{Type: "ship", Key: "1", Payload: "parcel"})
		})
		r.pool.failOn("no statement has this")
		if n := polls.Load(); n < 100 || n > 102 {
			p.t.Errorf("the worker made %d statements in ten seconds, want ten a second", n)
		}
		p.wantLines(0, "outbox relay failed")
	})
}

func TestRelay_DeletesOldReceiptsOnAnySource(t *testing.T) {
	inDepot(t, func(p *depot) {
		for source, change := range map[string]func(*oneeffect.Config){
			"queue":        func(*oneeffect.Config) {},
			"orchestrator": func(c *oneeffect.Config) { c.Queue, c.Format, c.Key = "other", "", "" },
		} {
			exec(p.t, p.pool, "insert into oneeffect_receipts (key_hash, result, created_at) values ($1, '1', $2)", source, time.Now().Add(-29*aDay).Unix())
			p.work(source, change).stop()
			if n := queryInt(p.t, p.pool, "select count(*) from oneeffect_receipts"); n != 0 {
				p.t.Errorf("a worker of the %s has left %d old receipts", source, n)
			}
		}
	})
}
