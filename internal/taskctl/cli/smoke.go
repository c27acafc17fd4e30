package cli

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/wiring/process"
)

const (
	smokePoll = 200 * time.Millisecond
	smokeType = "customer.create"
	demoHint  = "deploy the demo downstream (ONEEFFECT_DEMO=true, see docs/orchestrator/deploying.md) and pass its address in --downstream-url; for a worker on an existing queue, pass --standalone"
)

type smokeResult struct {
	ExecutionID string `json:"executionId"`
	Calls       int    `json:"calls"`
	Effects     int    `json:"effects"`
	Query       string `json:"query"`
}

func (a *app) smoke() *cobra.Command {
	var downstream string
	var timeout time.Duration
	var own standaloneSmoke
	c := &cobra.Command{
		Use: "smoke", Short: "Run one task end to end and check that it has one effect", Args: cobra.NoArgs,
		Long: `Submit a customer.create task, wait for it to complete, and submit it again. Then check
that the demo downstream recorded exactly one effect. The trace is always sampled, and
smoke prints the Application Insights query that finds it.

The workers' CRM_URL must be the demo downstream: the task creates a customer there.
Requires the read and submit roles.

For a worker on an existing queue or subscription, smoke checks that the worker is
registered and live, and peeks at the age of the oldest message. It sends nothing.

With --message, it also sends that message once, and waits until its claim is completed.
This is real work: the handler has its effect, and a failure leaves a dead letter. For a
subscription, the message goes to the retry queue, so that no other subscriber gets it.`,
		RunE: func(c *cobra.Command, _ []string) error {
			switch workers, err := a.smokeWorkers(c, own); {
			case err != nil:
				return err
			case workers != nil:
				return a.smokeStandalone(c, workers, own, timeout)
			}
			if _, local := process.OnLoopback(a.OrchestratorURL); !local && !c.Flags().Changed("downstream-url") {
				return command.Usage(errors.New("--downstream-url is required with a remote orchestrator"), demoHint)
			}
			r, err := a.runSmoke(c.Context(), strings.TrimRight(downstream, "/"), timeout)
			if err != nil {
				return err
			}
			err = a.Print(r, []string{"EXECUTION", "CALLS", "EFFECTS"}, [][]string{{r.ExecutionID, strconv.Itoa(r.Calls), strconv.Itoa(r.Effects)}})
			if err == nil && a.Output != command.JSON {
				fmt.Fprintf(a.Stdout, "\nApplication Insights query:\n%s\n\nsmoke: 2 submissions, %d effect\n", r.Query, r.Effects)
			}
			return err
		},
	}
	c.Flags().StringVar(&downstream, "downstream-url", "http://127.0.0.1:8082", "address of the demo downstream")
	c.Flags().DurationVar(&timeout, "timeout", 2*time.Minute, "maximum time to wait for the task to complete")
	own.add(c)
	return c
}

func (a *app) runSmoke(ctx context.Context, downstream string, timeout time.Duration) (smokeResult, error) {
	traceparent, trace := command.NewTrace()
	r := smokeResult{
		ExecutionID: "smoke-" + trace[:12],
		Query:       fmt.Sprintf("union requests, dependencies, traces | where operation_Id == %q | order by timestamp asc", trace),
	}
	if err := a.readDemo(ctx, downstream+"/healthz", &r); err != nil {
		return r, command.Unreachable(err, demoHint)
	}
	if err := a.connect(http.Header{"Traceparent": {traceparent}}); err != nil {
		return r, err
	}
	types, _ := a.api.Types(ctx) // if the API is failing, the submission below reports that
	for _, t := range types {
		if t.Type == smokeType && t.Paused {
			return r, notSentWhilePaused(t.Type, t.By, t.Reason)
		}
	}
	for repeat := range 2 {
		e, err := a.api.Submit(ctx, client.Submission{ExecutionID: r.ExecutionID, Type: smokeType, Payload: []byte(`{"name":"Smoke test"}`)})
		if err != nil {
			return r, a.apiError(err)
		}
		if err := a.awaitSmoke(ctx, r.ExecutionID, timeout); err != nil {
			return r, err
		}
		calls := r.Calls
		if err := a.readDemo(ctx, downstream+"/ledger/"+r.ExecutionID, &r); err != nil {
			return r, command.Failed(err, "check that the workers' CRM_URL and --downstream-url are the same service")
		}
		if r.Effects != 1 || repeat == 1 && r.Calls != calls {
			return r, command.Failed(fmt.Errorf("submission %d (status %d) left %d effects from %d calls, want 1 effect and no call for the repeat",
				repeat+1, e.Response.Status, r.Effects, r.Calls), "run taskctl timeline "+r.ExecutionID+" and taskctl preflight")
		}
	}
	return r, nil
}

func (a *app) awaitSmoke(ctx context.Context, id string, timeout time.Duration) error {
	wait, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	explainAt := time.Now().Add(timeout / 20)
	explain := sync.OnceFunc(func() {
		fmt.Fprintf(a.Stderr, "waiting up to %v for a worker of the orchestrator to complete %s; to check a worker on an existing queue instead, pass --queue\n", timeout, id)
	})
	for {
		e, err := a.executions.Find(ctx, tasks.Ref{ID: id}, tasks.Alone)
		if err != nil || e.Status == tasks.Completed {
			return a.apiError(err)
		}
		if e.EndedAt.IsZero() && !time.Now().Before(explainAt) {
			explain()
		}
		if !e.EndedAt.IsZero() || message.Pause(wait, smokePoll) != nil {
			return command.Failed(fmt.Errorf("execution %s did not complete: it is %s", id, e.Status),
				"run taskctl timeline "+id+": if the task waits in the outbox, the orchestrator's log says why; otherwise check that a worker handles customer.create")
		}
	}
}

// readDemo reads a document from the demo downstream. It sends no access token and follows no redirect.
func (a *app) readDemo(ctx context.Context, url string, into *smokeResult) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := a.transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("read the demo downstream: Get %q: %w", url, err)
	}
	defer response.Body.Close()
	var ledger struct {
		Calls   int `json:"calls"`
		Effects int `json:"effects"`
	}
	if response.StatusCode != http.StatusOK || json.UnmarshalRead(io.LimitReader(response.Body, 1<<20), &ledger) != nil {
		return fmt.Errorf("read the demo downstream: %s returned status %d without the expected JSON", url, response.StatusCode)
	}
	into.Calls, into.Effects = ledger.Calls, ledger.Effects
	return nil
}
