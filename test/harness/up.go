package harness

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"time"

	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/process"
)

// The default listen addresses, which are also taskctl's defaults.
const (
	usualAMQP       = "127.0.0.1:5672"
	usualAPI        = "127.0.0.1:8080"
	usualCosmos     = "127.0.0.1:8081"
	usualDownstream = "127.0.0.1:8082"
	usualControl    = "127.0.0.1:8084"

	anywhere = "127.0.0.1:0"
)

// up starts the emulators and all services, runs one sample task, and keeps running until ctx is done.
func up(ctx context.Context, bin string, args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("local up", flag.ContinueOnError)
	flags.SetOutput(stderr)
	amqp := flags.String("amqp", usualAMQP, "address of the Service Bus emulator")
	cosmos := flags.String("cosmos", usualCosmos, "address of the Cosmos DB emulator")
	downstream := flags.String("downstream", usualDownstream, "address of the demo downstream")
	control := flags.String("control", usualControl, "address of the emulators' control API")
	api := flags.String("api", usualAPI, "address of the orchestrator's API and dashboard")
	projector := flags.String("projector", "127.0.0.1:8083", "address of the projector's webhooks")
	handlers := flags.String("handlers", "handlers.yaml", "file that declares the handlers")
	dir := flags.String("dir", ".local/log", "`directory` for logs")
	data := flags.String("data", ".local/data", "`directory` for the emulators' messages and documents; delete it to reset them; empty stores them in memory")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q: see local up -h", flags.Arg(0))
	}
	logs, err := logFolder(*dir)
	if err != nil {
		return err
	}
	release, err := holdFolder(logs)
	if err != nil {
		return err
	}
	defer release()
	s := &system{bin: bin, dir: logs}
	defer func() {
		fmt.Fprintln(stdout, "stopping after the calls in progress; press Ctrl-C again to exit immediately")
		s.stop()
		fmt.Fprintln(stdout, "stopped")
	}()
	if err := s.emulator(ctx, "-amqp", *amqp, "-cosmos", *cosmos, "-downstream", *downstream, "-control", *control, "-data", *data); err != nil {
		return err
	}
	err = process.AwaitUpgrade(ctx, stderr, s.cosmosURL(), cosmosKey, func(ctx context.Context) error {
		db, err := s.database(ctx)
		if err == nil {
			db.Close()
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := s.orchestrator(ctx, *api); err != nil {
		return err
	}
	for _, id := range []string{"worker-1", "worker-2"} {
		if _, err := s.worker(ctx, id, *handlers); err != nil {
			return err
		}
	}
	if err := s.projector(ctx, *projector, "-retry-queue="+inventory.RetryQueue); err != nil {
		return err
	}
	fmt.Fprintf(stdout, "dashboard/API http://%s\nprojector     http://%s/webhooks/local (for signatures, see docs/internals/mechanisms/inventory-sample.md)\ndownstream    http://%s/ledger\ncontrol       http://%s/control/events\nCosmos DB     http://%s\nlogs          %s\n", s.api, s.webhooks, s.downstream, s.control, s.cosmos, s.dir)
	if *data != "" {
		fmt.Fprintf(stdout, "data          %s (delete it to reset the emulators)\n", *data)
	}
	if err := s.sample(ctx, stdout); err != nil {
		return err
	}
	fmt.Fprintln(stdout, "everything runs; Ctrl-C stops it")
	return s.failed(ctx)
}

// sampleBound is the timeout of the sample task.
const sampleBound = 30 * time.Second

// sample submits one execution and prints its final state.
func (s *system) sample(ctx context.Context, stdout io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, sampleBound)
	defer cancel()
	const request = `{"type":"customer.create","payload":{"name":"Ada Lovelace"}}`
	fmt.Fprintf(stdout, "\ncurl -H 'Content-Type: application/json' -d '%s' http://%s/v1/executions\n", request, s.api)
	answer, _, err := ask(ctx, http.DefaultClient, http.MethodPost, "http://"+s.api+"/v1/executions", []byte(request))
	if err != nil {
		return fmt.Errorf("submit the sample: %w", err)
	}
	var created struct {
		ExecutionID string `json:"executionId"`
	}
	if err := json.Unmarshal(answer, &created); err != nil {
		return fmt.Errorf("submit the sample: %w", err)
	}
	c := &controller{address: s.control}
	_, err = c.await(ctx, endsExecution(created.ExecutionID))
	if err != nil {
		return fmt.Errorf("the sample %s did not finish within %v; see the logs in %s: %w", created.ExecutionID, sampleBound, s.dir, err)
	}
	answer, _, err = ask(ctx, http.DefaultClient, http.MethodGet, "http://"+s.api+"/v1/executions/"+created.ExecutionID, nil)
	if err != nil {
		return fmt.Errorf("read the sample: %w", err)
	}
	fmt.Fprintf(stdout, "%s\n", answer)
	return nil
}
