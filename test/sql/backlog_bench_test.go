//go:build unix

package sql_test

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	osexec "os/exec"
	"runtime/pprof"
	"slices"
	"sync"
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

// If backlogVariable is set, the test binary is a worker that drains that database. It writes a CPU profile to the file
// that profileVariable names, if any.
const backlogVariable, profileVariable = "TEST_BACKLOG_DATABASE", "TEST_BACKLOG_PROFILE"

var backlogRows = flag.Int("backlog-rows", 5000, "stored starts of TestBacklog_Benchmark")

func runBacklogWorker(ctx context.Context, cfg oneeffect.Config, source string) error {
	if name := os.Getenv(profileVariable); name != "" {
		profile, err := os.Create(name)
		if err != nil {
			return err
		}
		defer profile.Close()
		if err := pprof.StartCPUProfile(profile); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	pool, err := sql.Open(postgres.driver, source)
	if err != nil {
		return err
	}
	defer pool.Close()
	pool.SetMaxOpenConns(42)
	pool.SetMaxIdleConns(42)
	w := oneeffect.NewWorker(cfg)
	sqltx.Handle(sqltx.New(w, pool, sqltx.PostgreSQL), "note", func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[string]) (struct{}, error) {
		return struct{}{}, addToLedger(ctx, tx, t.Payload)
	})
	return w.Run(ctx)
}

// One worker process sends a backlog of stored starts, and runs their tasks, which each insert a row. Its CPU time
// includes its start, and excludes the emulators and the database.
func TestBacklog_Benchmark(t *testing.T) {
	if !*measureRelay {
		t.Skip("a benchmark: add -measure")
	}
	postgres.require(t)
	f := fixture.New(t, fixture.Options{ServiceBus: servicebus.Config{Namespace: broker.Config{Queues: []broker.QueueConfig{{Name: "in"}}}}})
	source := postgres.create(t)
	pool := postgres.connect(t, source)
	api := sqltx.New(oneeffect.NewWorker(oneeffect.Config{Queue: "in", Format: oneeffect.FormatJSON}), pool, sqltx.PostgreSQL)
	must(t, api.CreateTables(t.Context()))
	exec(t, pool, "create table ledger (entry text not null)")
	commitTo(t, pool, func(tx *sql.Tx) (err error) {
		for i := 0; i < *backlogRows && err == nil; i++ {
			err = api.Start(t.Context(), tx, oneeffect.Start{Type: "note", Key: fmt.Sprint("k", i), Payload: fmt.Sprint(i)})
		}
		return err
	})

	var mu sync.Mutex
	requests := map[string]int{}
	cosmos := f.ListenHTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		requests[r.Method]++
		mu.Unlock()
		f.Cosmos.ServeHTTP(w, r)
	}))
	program, err := os.Executable()
	must(t, err)
	cmd := osexec.CommandContext(t.Context(), program, "-cosmos-endpoint="+cosmos, "-queue=in", "-format=json", "-key=.messageId", "-slots=40", "-log-level=warn")
	cmd.Env = append(os.Environ(), backlogVariable+"="+source, "SERVICEBUS_CONNECTION_STRING="+f.ListenServiceBus(), "COSMOS_KEY="+cosmosemulator.EmulatorKey)
	cmd.Stderr = f.Log
	_, err = cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	for end := time.Now().Add(10 * time.Minute); queryInt(t, pool, "select count(*) from ledger") < *backlogRows; time.Sleep(200 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the backlog was not drained")
		}
	}
	must(t, cmd.Process.Signal(syscall.SIGTERM))
	must(t, cmd.Wait())

	if all, distinct := queryInt(t, pool, "select count(*) from ledger"), queryInt(t, pool, "select count(distinct entry) from ledger"); all != *backlogRows || distinct != all {
		t.Errorf("%d tasks have written %d rows, of which %d differ", *backlogRows, all, distinct)
	}
	tasks := float64(*backlogRows)
	t.Logf("CPU time per task: %.3f ms", (cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()).Seconds()*1000/tasks)
	mu.Lock()
	defer mu.Unlock()
	for _, method := range slices.Sorted(maps.Keys(requests)) {
		t.Logf("%s requests to Cosmos DB per task: %.2f", method, float64(requests[method])/tasks)
	}
}
