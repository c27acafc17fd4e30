package compat

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// ledger returns the binary of testdata/ledger, built against v. The module test/sql has the driver.
func ledger(t *testing.T, v version) string {
	t.Helper()
	main := overlay(t, map[string]string{v.path("test/sql/ledger/main.go"): current.path("test/compat/testdata/ledger/main.go")})
	return v.build(t, "ledger", "-C test/sql build", main, "./ledger") + "/ledger"
}

func TestInProgress_SQLReceiptsAndOutbox(t *testing.T) { bothWays(t, last, testSQL) }

// One version is killed after a transaction's commit, which only its receipt records, and leaves a start in the outbox
// table. The other version sends the start, and does not run the function again. This version returns the receipt's
// result. The release cannot open a sealed one, so its task waits for this version, or for an operator.
func testSQL(t *testing.T, release, from, to version) {
	before, now := ledger(t, from), ledger(t, to)
	s := jobSystem(t, release)
	database := filepath.Join(t.TempDir(), "ledger.db")
	command := func(binary, name string) []string {
		return slices.Concat([]string{"LEDGER=" + database, "COMMAND=" + name, binary}, jobFlags)
	}
	run := func(binary, name string) string {
		return current.run(t, "env", slices.Concat(s.environment("worker"), command(binary, name))...)
	}

	s.fail(map[string]int{"deposit/committed": slow})
	kill := s.spawn("env", command(before, "")...)
	s.sendJobs("deposit/committed")
	s.awaitCalls("deposit/committed")
	s.duringRule(`"match":{"service":"cosmos","operation":"replace","entity":"claims"},"do":"answer","status":500`, func() {
		s.fail(nil)
		s.eventually(func() (bool, string) { return run(before, "list") == "committed", "the deposit is not committed" })
		s.want(200, s.emulator.Control, "GET /control/rules/rule?for=reached&wait=10s", "")
		kill()
	})
	s.awaitJobs("IN_PROGRESS", "deposit/committed")
	run(before, "start")

	s.awaitDisconnected()
	s.expireLocks()
	s.wantUpgrade(release)
	kill = s.spawn("env", command(now, "")...)
	if to == release {
		s.awaitJobs("COMPLETED", "deposit/started")
		s.eventually(func() (bool, string) {
			got := s.taskctl(to, "get", "committed", "--queue=jobs", "--output=json")
			return strings.Contains(got, "the step is applied, but"), got
		})
		s.awaitJobs("IN_PROGRESS", "deposit/committed")
		kill()
		s.awaitDisconnected()
		s.expireLocks()
		s.spawn("env", command(before, "")...)
	}
	s.awaitJobs("COMPLETED", "deposit/committed", "deposit/started")
	s.wantCalls(1, "deposit/committed", "deposit/started")
	if got := run(now, "list"); got != "committed started" {
		t.Errorf("the table has the deposits %q, want committed and started once each", got)
	}
	if got := s.taskctl(to, "get", "committed", "--queue=jobs", "--output=json"); !strings.Contains(got, "receipt of committed") {
		t.Errorf("the task lacks the result of its receipt: %s", got)
	}
}
