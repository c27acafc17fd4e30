//go:build unix

package sql_test

import (
	"database/sql"
	"flag"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/message"
)

var (
	runTransfers = flag.Bool("transfers", false, "run the test with real processes, as make transfers does")
	transferSeed = flag.Uint64("transfers-seed", 1, "seed of that test's amounts, accounts and order of faults")
)

// Three workers move money while a fault strikes the end of each kind of transaction. Only the receipt keeps a step
// from being applied again after its commit. The seed fixes the orders and the faults, but not the processes' timing.
func TestTransfers_FaultsLeaveEveryBalanceExact(t *testing.T) {
	if !*runTransfers {
		t.Skip("starts real processes: run make transfers")
	}
	t.Run("direct", func(t *testing.T) { testTransfers(t, false) })
	t.Run("PgBouncer", func(t *testing.T) { testTransfers(t, true) })
}

func testTransfers(t *testing.T, withPgBouncer bool) {
	s := startTransferSite(t, *transferSeed, withPgBouncer)
	// The message of a task that has finished is delivered again.
	s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "complete"}, Do: "lose-lock", Probability: 0.2, Seed: *transferSeed})
	plan := s.planStrikes()
	for _, st := range plan {
		s.placeOrders()
		s.strike(st)
	}
	s.cutOrder(beforeCommit)
	s.cutOrder(afterCommit)

	s.await("the outbox is empty", func() bool { return queryInt(t, s.direct, "select count(*) from oneeffect_outbox") == 0 })
	for _, o := range s.orders {
		if o.committed {
			s.awaitEnd(o)
		}
	}
	for id := range s.workers { // so that no late write can follow the checks
		if status := s.endWorker(id, syscall.SIGTERM); status != 0 {
			t.Errorf("%s has exited with the status %#x", id, status)
		}
	}
	s.checkBalances()
	s.checkLedger()
	s.checkTasks()
	s.checkMessages()
	t.Logf("seed %d: %d orders, %d faults at a step's end, %d worker processes", *transferSeed, len(s.orders), len(plan), s.launched)
}

// order is a transfer that the API server has tried to start.
type order struct {
	transfer
	handler   string
	committed bool
}

func (o order) refunded() bool { return o.handler == "remit" && o.To == closedAccount }

func (s *transferSite) newOrder(handler string, toClosed, committed bool) order {
	open := s.random.Perm(accountCount - 1)
	o := order{transfer{fmt.Sprint("t", len(s.orders)), open[0] + 1, open[1] + 1, 1 + s.random.IntN(1_000_000)}, handler, committed}
	if toClosed {
		o.To = closedAccount
	}
	s.orders = append(s.orders, o)
	return o
}

// submit starts an order's task in a transaction that also writes a row. It returns the error of the commit or rollback.
func (s *transferSite) submit(o order, entry string, commit bool) error {
	tx, err := s.apiPool.BeginTx(s.Context(), nil)
	s.Must(err)
	s.Must(s.store(tx, o, entry))
	if commit {
		return tx.Commit()
	}
	return tx.Rollback()
}

func (s *transferSite) store(tx *sql.Tx, o order, entry string) error {
	if err := addToLedger(s.Context(), tx, o.ID+entry); err != nil {
		return err
	}
	return s.apiDB.Start(s.Context(), tx, oneeffect.Start{Type: o.handler, Key: o.ID, Payload: o.transfer})
}

// placeOrders adds the traffic that the next fault meets by chance. One order rolls back. The newest is started twice,
// and so is an earlier one, whose task has usually finished.
func (s *transferSite) placeOrders() {
	for i := range 6 {
		o := s.newOrder([]string{"move", "remit"}[s.random.IntN(2)], s.random.IntN(4) == 0, i > 0)
		s.Must(s.submit(o, "/order", o.committed))
	}
	s.Must(s.submit(s.orders[len(s.orders)-1], "/repeat", true))
	if o := s.orders[s.random.IntN(len(s.orders))]; o.committed {
		s.Must(s.submit(o, "/repeat", true))
	}
}

// cutOrder cuts the API server's connection. Its commit fails at either moment, but only one of them starts the task.
func (s *transferSite) cutOrder(at moment) {
	o := s.newOrder("move", false, at == afterCommit)
	trap := s.proxy.arm(o.ID+"/order", at)
	trap.forward <- false
	if err := s.submit(o, "/order", true); err == nil || !trap.sprung.Load() {
		s.t.Fatalf("the order's connection was not cut %s: %v", at, err)
	}
}

// strike is a fault at the end of the transaction that writes an entry.
type strike struct {
	fault func(o order, worker string, held *trap)
	entry string
	at    moment
}

// planStrikes cuts and kills at every end of a transaction. The other faults are slow, so each moment gets one.
func (s *transferSite) planStrikes() (plan []strike) {
	entries := []string{"/give", "/debit", "/credit", "/refund"}
	for _, at := range []moment{beforeCommit, afterCommit} {
		for _, entry := range entries {
			plan = append(plan, strike{s.cut, entry, at}, strike{s.kill, entry, at})
		}
		for _, slow := range []func(order, string, *trap){s.pause, s.restart, s.switchOver} {
			plan = append(plan, strike{slow, entries[s.random.IntN(len(entries))], at})
		}
	}
	// The credit is in doubt and then rejected. The refund must follow without an operator.
	plan = append(plan, strike{s.cut, "/credit", beforeRollback}, strike{s.kill, "/credit", beforeRollback}, strike{s.pause, "/credit", beforeRollback})
	s.random.Shuffle(len(plan), func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })
	return plan
}

// strike starts an order, and applies the fault while the proxy holds its transaction. The test fails if it never does.
func (s *transferSite) strike(st strike) {
	handler := "remit"
	if st.entry == "/give" {
		handler = "move"
	}
	o := s.newOrder(handler, st.entry == "/refund" || st.at == beforeRollback, true)
	entry := o.ID + st.entry
	held := s.proxy.arm(entry, st.at)
	s.Must(s.submit(o, "/order", true))
	s.await(fmt.Sprintf("%s is held %s", entry, st.at), func() bool { return len(held.client) > 0 })
	if st.at == afterCommit && queryInt(s.t, s.direct, "select count(*) from ledger where entry = $1", entry) == 0 {
		s.t.Fatalf("%s is held %s, but is not committed", entry, st.at)
	}
	st.fault(o, <-held.client, held)
}

func (s *transferSite) cut(_ order, _ string, held *trap) { held.forward <- false }

func (s *transferSite) kill(_ order, worker string, held *trap) {
	if s.workers[worker] == nil {
		s.t.Fatalf("%s has sent a transaction after its end", worker)
	}
	if status := s.endWorker(worker, syscall.SIGKILL); status.Signal() != syscall.SIGKILL {
		s.t.Fatalf("%s had exited before the kill, with the status %#x", worker, status)
	}
	held.forward <- false
	s.startWorkers()
}

// pause stops the worker until the others have finished its task. They first need the locks of its open transaction.
func (s *transferSite) pause(o order, worker string, held *trap) {
	s.pauseWorker(worker)
	paused := time.Now()
	s.awaitEnd(o)
	s.await("the lease and the step's timeout have passed", func() bool { return time.Since(paused) > max(transferLease, transferTimeout) })
	if held.at != afterCommit {
		s.await("the server has ended the paused transaction", held.timedOut.Load)
	}
	held.forward <- true
	s.Must(s.workers[worker].Process.Signal(syscall.SIGCONT))
}

// restart crashes the database, which recovers from its log. It stays down while the workers try to connect.
func (s *transferSite) restart(_ order, _ string, held *trap) {
	refused := s.proxy.refused.Load()
	s.primary.stop("immediate")
	held.forward <- false
	s.await("the workers have met the outage", func() bool { return s.proxy.refused.Load() >= refused+40 })
	s.primary.start()
	s.dropIdleConnections()
}

// switchOver promotes the standby. The old primary returns as a standby before the address moves, so the workers
// connect to a server that responds to pings and rejects writes. They must leave it by themselves.
func (s *transferSite) switchOver(o order, _ string, held *trap) {
	s.await("the standby follows", func() bool {
		return queryInt(s.t, s.direct, "select count(*) from pg_stat_replication where state = 'streaming'") == 1
	})
	rejected := s.proxy.readOnly.Load()
	s.primary.stop("fast") // which waits until the standby has every commit
	s.standby.run("postgres_ctl promote")
	s.primary, s.standby = s.standby, s.primary
	s.proxy.clients.Clear()
	s.standby.follow(s.primary)
	s.direct = postgres.connect(s.t, s.primary.url.String())
	held.forward <- false
	stored := s.newOrder("move", false, true) // a row that only a relay on the new primary can send
	commitTo(s.t, s.direct, func(tx *sql.Tx) error { return s.store(tx, stored, "/order") })
	for id := range s.workers {
		s.await(id+" has connected to the standby", func() bool { _, ok := s.proxy.clients.Load(id); return ok })
	}
	s.await("the standby has rejected a write", func() bool { return s.proxy.readOnly.Load() > rejected })
	s.proxy.server.Store(s.primary.clientURL())
	s.dropIdleConnections()
	s.awaitEnd(o)
	s.awaitEnd(stored)
}

// checkBalances compares each account with a sum over the orders, which uses nothing that a worker has written.
func (s *transferSite) checkBalances() {
	var want [accountCount]int
	for _, o := range s.orders {
		if o.committed && !o.refunded() {
			want[o.From] -= o.Amount
			want[o.To] += o.Amount
		}
	}
	for id, balance := range want {
		if got := queryInt(s.t, s.direct, "select balance from accounts where id = $1", id); got != balance {
			s.t.Errorf("account %d has %d, want %d", id, got, balance)
		}
	}
}

// checkLedger names the step that was lost or repeated. It also sees a debit and a refund that cancel each other out.
func (s *transferSite) checkLedger() {
	const query = `select coalesce(string_agg(split_part(entry, '/', 2), ' ' order by entry), '') from ledger
		where split_part(entry, '/', 1) = $1 and entry not like '%/repeat'`
	for _, o := range s.orders {
		want := "credit debit order"
		switch {
		case !o.committed:
			want = ""
		case o.handler == "move":
			want = "give order take"
		case o.refunded():
			want = "debit order refund"
		}
		var got string
		s.Must(s.direct.QueryRowContext(s.Context(), query, o.ID).Scan(&got))
		if got != want {
			s.t.Errorf("%+v has the entries %q, want %q", o, got, want)
		}
	}
}

// checkTasks wants one task for each committed order and no other, each with a known outcome.
func (s *transferSite) checkTasks() {
	tasks := map[string][]string{}
	for info, err := range s.api.List(s.Context(), oneeffect.TaskFilter{}) {
		s.Must(err)
		tasks[info.Ref.Key] = append(tasks[info.Ref.Key], fmt.Sprintf("%s %s %s", info.Status, info.Effect, string(info.Result)))
	}
	for _, o := range s.orders {
		want := []string{fmt.Sprintf("%s %s %q", oneeffect.StatusCompleted, oneeffect.EffectApplied, o.ID)}
		switch {
		case !o.committed:
			want = nil
		case o.refunded():
			want = []string{fmt.Sprintf("%s %s ", oneeffect.StatusFailed, oneeffect.EffectCompensated)}
		}
		if !slices.Equal(tasks[o.ID], want) {
			s.t.Errorf("%+v has the tasks %q, want %q", o, tasks[o.ID], want)
		}
		delete(tasks, o.ID)
	}
	if len(tasks) > 0 {
		s.t.Errorf("tasks without an order: %q", tasks)
	}
}

// checkMessages wants duplicates, and no dead letter but those of the closed account.
func (s *transferSite) checkMessages() {
	redelivered := 0
	for _, e := range s.Hub.Events(0) {
		if e.Kind == "delivered" && e.Delivery > 1 {
			redelivered++
		}
		if e.Kind == "dead-lettered" && e.Reason != message.DownstreamRejected {
			s.t.Errorf("a dead letter needs an operator: %+v", e)
		}
	}
	lost := s.Hub.Rules()[0].Fired
	if s.t.Logf("%d completions were lost, and %d deliveries were repeats", lost, redelivered); lost == 0 || redelivered == 0 {
		s.t.Error("no message was delivered again after its task had finished")
	}
}
