package sql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/measure"
	"oneeffect/sqltx"
	"oneeffect/test/fixture"
)

var (
	measureRelay = flag.Bool("measure", false, "run the benchmarks, as make bench does")
	realTime     = flag.Bool("real-time", false, "measure stored starts in real time, which needs an idle machine")
)

// The usual latencies, and that of Cosmos DB for each SQL statement.
const relayCosmosLatency, relayBusLatency, relaySQLLatency = 5 * time.Millisecond, 10 * time.Millisecond, 5 * time.Millisecond

// relaySite is a depot with latencies, on the Standard tier.
type relaySite struct{ *depot }

func withRelaySite(t *testing.T, work func(relaySite)) {
	body := func(t *testing.T) {
		s := relaySite{newDepot(t, postgres, fixture.Options{Standard: true})}
		s.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "delay", Delay: control.Duration(relayCosmosLatency)})
		for _, operation := range []string{"send", "schedule", "complete"} {
			s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: operation}, Do: "delay", Delay: control.Duration(relayBusLatency)})
		}
		work(s)
	}
	if *realTime {
		t.Run("site", body)
	} else {
		fixture.InVirtualTime(t, body)
	}
}

func (s relaySite) runWorkers(n int) {
	for i := range n {
		r := s.replica(fmt.Sprint("worker-", i), func(c *oneeffect.Config) { c.Concurrency = 64 })
		r.pool.before(func(string) error { time.Sleep(relaySQLLatency); return nil })
		s.t.Cleanup(s.Go(r.Run))
	}
}

func (s relaySite) fill(rows int) {
	s.commit(s.pool, func(tx *sql.Tx) (err error) {
		for i := 0; i < rows && err == nil; i++ {
			err = s.api.Start(s.Context(), tx, oneeffect.Start{Type: "ship", Key: fmt.Sprint(i), Payload: fmt.Sprintf("%0200d", i)})
		}
		return err
	})
}

// untilRows waits until at most n rows are left.
func (s relaySite) untilRows(n int) {
	for end := time.Now().Add(10 * time.Minute); s.rows("true") > n; time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatal("the rows were not sent")
		}
	}
}

func TestRelay_Benchmark(t *testing.T) {
	if !*measureRelay {
		t.Skip("a benchmark: add -measure")
	}
	postgres.require(t)
	var table measure.Table
	measureRowBacklog(t, &table, 1)
	measureRowBacklog(t, &table, 3)
	measureRowMemory(t, &table)
	must(t, measure.Settings{Limit: time.Minute}.Run(t.Context(), &table, nil, os.Stdout, os.Stderr))
}

func TestRelay_BenchmarkOfDelays(t *testing.T) {
	if !*measureRelay {
		t.Skip("a benchmark: add -measure")
	}
	postgres.require(t)
	var table measure.Table
	measureRowDelay(t, &table)
	measureStepDelay(t, &table, "in the worker's process", 80)
	measureStepDelay(t, &table, "in another process", 130)
	measureLease(t, &table)
	must(t, measure.Settings{Limit: time.Minute}.Run(t.Context(), &table, nil, os.Stdout, os.Stderr))
}

func relayRow(t *testing.T, table *measure.Table, name, unit string, value, low, high float64) {
	goal := measure.AtMost(high)
	if low > 0 {
		goal = measure.AtLeast(low)
	}
	if table.Row(name, unit, goal, "").Add(value); value < low || high > 0 && value > high {
		t.Errorf("%s: %.2f %s misses its target", name, value, unit)
	}
}

// measureRowDelay commits at each phase of the poll, and waits for the message that Worker.Start sends.
func measureRowDelay(t *testing.T, table *measure.Table) {
	withRelaySite(t, func(s relaySite) {
		s.runWorkers(1)
		s.start("ship", "warm-up", "")
		s.untilRows(0)
		var longest time.Duration
		for phase := time.Duration(0); phase < 200*time.Millisecond; phase += 2 * time.Millisecond {
			time.Sleep(200*time.Millisecond + phase)
			s.start("ship", phase.String(), "")
			committed, last := time.Now(), s.Hub.Last()
			ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
			_, err := s.Hub.WaitEvent(ctx, last, func(e control.Event) bool { return e.Kind == "enqueued" })
			cancel()
			s.Must(err)
			longest = max(longest, time.Since(committed))
		}
		relayRow(t, table, "commit until Worker.Start has sent its message, longest", "ms", longest.Seconds()*1000, 0, 200)
	})
}

// measureStepDelay measures from the commit of a request to that of its task's step, at each phase of the poll. Every SQL
// statement has the latency, including begin and commit.
func measureStepDelay(t *testing.T, table *measure.Table, where string, target float64) {
	withRelaySite(t, func(s relaySite) {
		committed := make(chan time.Time, 1)
		pool := sql.OpenDB(slowConnector{&faultyDriver{inner: s.pool.Driver(), source: s.source}, committed})
		s.t.Cleanup(func() { _ = pool.Close() })
		pool.SetMaxIdleConns(10)
		w := s.bare("worker")
		db := sqltx.New(w, pool, sqltx.PostgreSQL)
		sqltx.Handle(db, "book", func(ctx context.Context, tx *sql.Tx, _ oneeffect.Task[int]) (int, error) {
			_, err := tx.ExecContext(ctx, "insert into booked default values")
			return 0, err
		})
		exec(s.t, s.pool, "create table booked (id serial)")
		s.t.Cleanup(s.Go(w.Run))
		if where != "in the worker's process" {
			db = s.api
		}
		var delays []float64
		for i := range 101 {
			time.Sleep(200*time.Millisecond + time.Duration(i)*time.Millisecond)
			s.commit(s.pool, func(tx *sql.Tx) error {
				defer time.Sleep(relaySQLLatency) // of the commit
				return db.Start(s.Context(), tx, oneeffect.Start{Type: "book", Key: fmt.Sprint(i), Payload: i})
			})
			began := time.Now()
			delays = append(delays, (<-committed).Sub(began).Seconds()*1000)
		}
		slices.Sort(delays)
		relayRow(t, table, "request's commit until its step's commit, "+where+", median", "ms", delays[len(delays)/2], 0, target)
	})
}

// slowConnector delays every statement, and reports the time of each commit.
type slowConnector struct {
	*faultyDriver
	committed chan time.Time
}

func (c slowConnector) Connect(ctx context.Context) (driver.Conn, error) {
	own := &faultyDriver{inner: c.inner, source: c.source} // a rule runs under its driver's lock
	own.inject(func(statement string) fault {
		if time.Sleep(relaySQLLatency); statement == "commit" {
			c.committed <- time.Now()
		}
		return noFault
	})
	return own.Connect(ctx)
}

// measureLease compares a large and a small backlog.
func measureLease(t *testing.T, table *measure.Table) {
	large, small := explainRelay(t, 50000), explainRelay(t, 1000)
	relayRow(t, table, "pages for a poll, a lease and a delete, backlog of 50000 ÷ 1000", "ratio", large.pages/small.pages, 0, 2)
	table.Row("their time on the server, 50000 ÷ 1000", "ratio", measure.Goal{}, "").Add(large.milliseconds / small.milliseconds)
}

func measureRowBacklog(t *testing.T, table *measure.Table, workers int) {
	const rows = 5000
	withRelaySite(t, func(s relaySite) {
		exec(s.t, s.pool, `create table sends (attempts bigint);
			create function count_sends() returns trigger language plpgsql as $$ begin insert into sends values (old.attempts); return old; end $$;
			create trigger count_sends after delete on oneeffect_outbox for each row execute function count_sends()`)
		s.fill(rows)
		began := time.Now()
		s.runWorkers(workers)
		s.untilRows(0)
		name := fmt.Sprintf("backlog of %d, workers = %d: ", rows, workers)
		relayRow(t, table, name+"rate", "rows/s", rows/time.Since(began).Seconds(), 150, 0)
		relayRow(t, table, name+"sends", "per row", float64(queryInt(s.t, s.pool, "select sum(attempts) from sends"))/rows, 0, 1.05)
	})
}

// measureRowMemory compares the live heap while the first rows are sent. It includes the emulators, which grow with each
// row that is sent, and so both backlogs get to send equally many.
func measureRowMemory(t *testing.T, table *measure.Table) {
	peak := func(rows int) (bytes uint64) {
		withRelaySite(t, func(s relaySite) {
			s.fill(rows)
			s.runWorkers(1)
			for sent := 250; sent <= 2000; sent += 250 {
				s.untilRows(rows - sent)
				runtime.GC()
				var stats runtime.MemStats
				runtime.ReadMemStats(&stats)
				bytes = max(bytes, stats.HeapAlloc)
			}
		})
		table.Row(fmt.Sprintf("backlog of %d: live heap", rows), "MB", measure.Goal{}, "").Add(float64(bytes) / 1e6)
		return bytes
	}
	small := peak(5000)
	relayRow(t, table, "live heap with a backlog of 50000 ÷ 5000", "ratio", float64(peak(50000))/float64(small), 0, 1.1)
}
