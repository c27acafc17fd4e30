//go:build unix

package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	osexec "os/exec"
	"syscall"
	"testing"
	"time"

	"oneeffect"
	cosmosemulator "oneeffect/emulator/cosmos"
	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/sqltx"
	"oneeffect/test/fixture"
)

const (
	transferQueue    = "transfers"
	transferLease    = 5 * time.Second
	transferPatience = 3 * time.Minute // ends a test that makes no progress
	accountCount     = 8
)

// transferSite is the emulators, a PostgreSQL primary and its standby behind a proxy, an API server and three worker processes.
type transferSite struct {
	*fixture.Fixture
	t       *testing.T
	random  *rand.Rand
	primary *cluster
	standby *cluster
	proxy   *commitProxy
	direct  *sql.DB // leads to the primary, past the proxy and PgBouncer

	api     *oneeffect.Worker // never runs
	apiPool *sql.DB
	apiDB   *sqltx.DB

	args, env []string
	workers   map[string]*osexec.Cmd // by id
	launched  int

	orders []order // every order so far, committed or not
}

func startTransferSite(t *testing.T, seed uint64, withPgBouncer bool) *transferSite {
	s := &transferSite{t: t, random: rand.New(rand.NewPCG(seed, 0)), primary: startCluster(t), workers: map[string]*osexec.Cmd{}}
	s.standby = s.primary.startStandby()
	if withPgBouncer {
		s.primary.addPgBouncer()
		s.standby.addPgBouncer()
	}
	// A paused worker still receives messages, so they need more deliveries than usual.
	queues := []broker.QueueConfig{{Name: transferQueue, LockDuration: transferLease, MaxDelivery: 100}}
	s.Fixture = fixture.New(t, fixture.Options{ServiceBus: servicebus.Config{Namespace: broker.Config{Queues: queues}}})
	s.proxy = startProxy(t, s.primary.clientURL())
	s.direct, s.apiPool = postgres.connect(t, s.primary.url.String()), postgres.connect(t, s.proxy.source("api"))

	cfg := oneeffect.Config{
		ID: "api", Queue: transferQueue, Format: oneeffect.FormatJSON, Key: ".messageId",
		ServiceBusConnectionString: s.ListenServiceBus(), CosmosEndpoint: s.ListenHTTP(s.Cosmos), CosmosKey: cosmosemulator.EmulatorKey,
	}
	s.api = oneeffect.NewWorker(cfg)
	s.apiDB = sqltx.New(s.api, s.apiPool, sqltx.PostgreSQL)
	disconnect, err := s.api.Connect()
	s.Must(err)
	t.Cleanup(func() { _ = disconnect(context.WithoutCancel(t.Context())) })
	s.Must(s.apiDB.CreateTables(t.Context()))
	exec(t, s.direct, "create table accounts (id int primary key, balance bigint not null); create table ledger (entry text not null)")
	exec(t, s.direct, "insert into accounts select generate_series(0, $1::int - 1), 0", accountCount)

	s.env = append(os.Environ(), "SERVICEBUS_CONNECTION_STRING="+cfg.ServiceBusConnectionString, "COSMOS_KEY="+cfg.CosmosKey)
	s.args = []string{
		"-cosmos-endpoint=" + cfg.CosmosEndpoint, "-queue=" + cfg.Queue, "-format=" + cfg.Format, "-key=" + cfg.Key, "-slots=4", "-log-level=warn",
		"-lease=" + transferLease.String(), "-renewal=1s", "-store-timeout=1s", "-challenger-margin=2s", "-max-attempts=50", "-max-delivery=100",
	}
	t.Cleanup(func() {
		for id := range s.workers {
			s.endWorker(id, syscall.SIGKILL)
		}
	})
	s.startWorkers()
	return s
}

func (s *transferSite) startWorkers() {
	program, err := os.Executable()
	s.Must(err)
	for len(s.workers) < 3 {
		s.launched++
		id := fmt.Sprint("worker-", s.launched)
		cmd := osexec.Command(program, append(s.args, "-id="+id)...)
		cmd.Env, cmd.Stderr = append(s.env, transfersVariable+"="+s.proxy.source(id)), s.Log
		cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // if the test is killed, a paused worker then gets SIGHUP
		_, err := cmd.StdinPipe()
		s.Must(err)
		s.Must(cmd.Start())
		s.workers[id] = cmd
	}
}

// endWorker sends a signal to a worker, and returns how the worker has exited.
func (s *transferSite) endWorker(id string, signal syscall.Signal) syscall.WaitStatus {
	cmd := s.workers[id]
	delete(s.workers, id)
	_ = cmd.Process.Signal(signal) // fails only if the process has exited
	defer time.AfterFunc(transferPatience, func() { _ = cmd.Process.Kill() }).Stop()
	_ = cmd.Wait() // reports the status
	return cmd.ProcessState.Sys().(syscall.WaitStatus)
}

// pauseWorker returns once the worker has stopped.
func (s *transferSite) pauseWorker(id string) {
	process := s.workers[id].Process
	s.Must(process.Signal(syscall.SIGSTOP))
	var status syscall.WaitStatus
	err := error(syscall.EINTR)
	for errors.Is(err, syscall.EINTR) {
		_, err = syscall.Wait4(process.Pid, &status, syscall.WUNTRACED, nil)
	}
	if err != nil || status.Exited() || status.Signaled() {
		s.t.Fatalf("%s did not stop: status %#x, %v", id, status, err)
	}
}

// dropIdleConnections keeps the test's own pools from using a connection to a server that has stopped or is a standby.
func (s *transferSite) dropIdleConnections() {
	for _, pool := range []*sql.DB{s.direct, s.apiPool} {
		pool.SetMaxIdleConns(0)
		pool.SetMaxIdleConns(2)
	}
}

func (s *transferSite) await(what string, done func() bool) {
	s.t.Helper()
	for began := time.Now(); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > transferPatience {
			s.t.Fatalf("gave up waiting until %s", what)
		}
	}
}

// awaitEnd waits until the task of an order has completed or failed.
func (s *transferSite) awaitEnd(o order) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), transferPatience)
	defer cancel()
	if info, err := s.api.Wait(ctx, oneeffect.Ref{Key: o.ID, MessageType: o.handler}); err != nil {
		s.t.Fatalf("the task of %+v did not end: %v; it is %+v and waits for %+v", o, err, info, info.Waiting)
	}
}
