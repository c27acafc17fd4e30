package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/preflight"
	"oneeffect/internal/core/projector"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/telemetry"
	"oneeffect/test/evidence"
	"oneeffect/test/evidence/probe"

	"github.com/spf13/cobra"
)

// probeTarget names the Service Bus entities and the Cosmos DB database that "local evidence run" tests against.
type probeTarget struct {
	topic, subscription, database string
	lock                          time.Duration
	preflight                     bool
	queue                         string // the queue that the preflight checks use
}

func (p *probeTarget) register(c *cobra.Command) {
	c.Flags().StringVar(&p.topic, "topic", probe.Topic, "dedicated topic for the probes")
	c.Flags().StringVar(&p.subscription, "subscription", probe.Subscription, "dedicated subscription for the probes, with no other receivers")
	c.Flags().DurationVar(&p.lock, "lock", probe.Lock, "configured lock duration of the probe subscription")
	c.Flags().StringVar(&p.database, "evidence-database", probe.Database, "dedicated database for the probes")
}

// check validates the flags, and rejects the application's own database as a target.
func (p *probeTarget) check(a *app) error {
	if p.database == a.Database {
		return command.Usage(fmt.Errorf("--evidence-database %q is the application's database, and the probes deliberately write incorrect stock levels", p.database), "set --evidence-database to a separate database")
	}
	if p.topic == "" || p.subscription == "" || p.database == "" || p.lock < time.Second {
		return command.Usage(errors.New("the probes require a topic, a subscription, a database and a lock duration of at least one second"), "set valid values, or omit the flags to use the defaults")
	}
	return nil
}

// evidenceTimeout limits all probes together.
const evidenceTimeout = 10 * time.Minute

func (a *app) evidenceRun() *cobra.Command {
	var target probeTarget
	var dir string
	c := &cobra.Command{
		Use: "run", Short: "Run the six probes and write their evidence", Args: cobra.NoArgs,
		Long: `Run the five receipt probes and the webhook probe. Each run creates a directory with
records.jsonl (a hash chain of Idempotent Event Receipt Records), manifest.json (the
chain's head), record.schema.json and index.html.

The probes use a dedicated topic and database. On an emulator, the database is created
automatically. On Azure, the topic, database and containers must already exist;
taskctl setup --cosmos-database NAME lists the missing containers.`,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := target.check(a); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), evidenceTimeout)
			defer cancel()
			return a.withProbes(ctx, target, func(p *probe.Probes) error { return a.runProbes(ctx, p, target, dir) })
		},
	}
	target.register(c)
	c.Flags().BoolVar(&target.preflight, "preflight", true, "run taskctl preflight first; a failed preflight invalidates the run")
	c.Flags().StringVar(&target.queue, "preflight-queue", "", "existing empty queue for the preflight, if you cannot manage the namespace")
	c.Flags().StringVar(&dir, "dir", "evidence", "parent directory for the results")
	return c
}

// runProbes runs the probes, then verifies their records as "local evidence verify" would.
func (a *app) runProbes(ctx context.Context, p *probe.Probes, target probeTarget, dir string) error {
	run, err := a.newRun(dir, evidence.PurposeProbes, fmt.Sprintf("%s, topic %s, subscription %s", a.BrokerHost(), target.topic, target.subscription), target.database)
	if err != nil {
		return command.FileError(err)
	}
	if target.preflight {
		verdicts, err := a.Preflight(ctx, target.database, preflight.Options{Queue: target.queue})
		if err != nil {
			return err
		}
		for _, r := range preflightRecords(verdicts) {
			if err := run.Append(r); err != nil {
				return command.FileError(err)
			}
		}
	}
	results := p.Run(ctx, run)
	head, err := run.Close()
	if err != nil {
		return command.FileError(err)
	}
	report, err := evidence.Verify(run.Dir(), head)
	if err != nil {
		return command.FileError(err)
	}
	page, err := writePage(report, filepath.Join(run.Dir(), evidence.PageFile))
	if err != nil {
		return command.FileError(err)
	}
	return a.finishRun(results, report, page)
}

const preflightAdvice = "fix the failures that taskctl preflight reports before recording evidence"

// finishRun prints the results, and fails unless every probe was as expected.
func (a *app) finishRun(results []probe.Result, report evidence.Report, page string) error {
	if err := a.printRecords(report, page); err != nil {
		return err
	}
	var failures []error
	noResponse := false
	asExpected := report.Probes().AsExpected
	for _, r := range results {
		if r.Err != nil {
			failures = append(failures, r.Err)
			noResponse = noResponse || command.NoResponse(r.Err)
		}
	}
	failures = append(failures, problems(report)...)
	line := fmt.Sprintf("evidence: %d probes, %d as expected, %s", len(results), asExpected, chainState(report))
	if len(report.Invalid()) > 0 {
		line += ", invalid"
	}
	a.Summarize(line)
	if asExpected == len(results) && report.Passes() && len(failures) == 0 {
		return nil
	}
	err := command.WithSummary(line, failures)
	if noResponse {
		return command.Unreachable(err, "check the endpoint, topic and subscription, then retry; partial results are in "+page)
	}
	if len(report.Invalid()) > 0 {
		return command.Failed(err, preflightAdvice+"; the results are in "+page)
	}
	return command.Failed(err, "see "+page+" for the observed results")
}

// withProbes connects the probes to Service Bus and Cosmos DB in the same way as the projector service, and passes
// them to the callback.
func (a *app) withProbes(ctx context.Context, target probeTarget, use func(*probe.Probes) error) (err error) {
	if err := a.CheckEndpoints(); err != nil {
		return err
	}
	t, err := telemetry.Start(ctx, telemetry.Options{Service: "local", Instance: a.ID, Getenv: a.Env.Line})
	if err != nil {
		return command.Usage(err, "correct the OTEL_ variables")
	}
	defer func() { err = errors.Join(err, t.Shutdown(context.WithoutCancel(ctx))) }()
	o, err := a.StoreOptions()
	if err != nil {
		return command.Usage(err, "set AZURE_TOKEN_CREDENTIALS, or COSMOS_KEY")
	}
	o.Database = target.database
	db, err := cosmos.Open(o)
	if err != nil {
		return command.Usage(err, "correct --cosmos-endpoint, --evidence-database or COSMOS_KEY")
	}
	defer db.Close()
	unguarded, err := probe.OpenUnguarded(o)
	if err != nil {
		return command.Usage(err, "correct --cosmos-endpoint, --evidence-database or COSMOS_KEY")
	}
	defer unguarded.Close()
	if err := db.Setup(ctx); errors.Is(err, cosmos.ErrDiffers) {
		return command.Failed(err, "create the database "+target.database+" with the required containers: taskctl setup --cosmos-database "+target.database)
	} else if err != nil {
		return command.EndpointError(a.Endpoint, err)
	}
	bus, err := a.OpenBus(t)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.StoreLimit)
		defer cancel()
		err = errors.Join(err, bus.Close(ctx))
	}()
	counters, err := projector.NewCounters(t.Metrics.Meter("oneeffect/projector"))
	if err != nil {
		return err
	}
	return use(&probe.Probes{
		Bus: bus, Topic: target.topic, Subscription: target.subscription, Lock: target.lock,
		Inventory: db.Receipts(inventory.Layout), Webhooks: db.Webhooks(), Unguarded: unguarded,
		Timeout: a.StoreLimit, Counters: counters, Log: a.Log(), Attempt: a.attempt(target),
	})
}

// printRecords prints the records of a report. page is the path of its HTML page, if any.
func (a *app) printRecords(report evidence.Report, page string) error {
	type line struct {
		Sequence int            `json:"sequence"`
		What     string         `json:"what"`
		Case     string         `json:"case"`
		Expected evidence.Class `json:"expected"`
		Observed evidence.Class `json:"observed"`
	}
	v := struct {
		Run      string             `json:"run"`
		Dir      string             `json:"dir"`
		Page     string             `json:"page,omitzero"`
		Head     string             `json:"head"`
		Intact   bool               `json:"intact"`
		Passes   bool               `json:"passes"`
		Records  []line             `json:"records"`
		Problems []evidence.Problem `json:"problems"`
		Notices  []string           `json:"notices"`
	}{report.Run, filepath.Dir(report.Path), page, report.Head, report.Intact(), report.Passes(), nil, report.Problems, report.Notices(time.Now())}
	paint := command.Painter(a.Stdout, a.Env)
	var rows [][]string
	for _, r := range report.Records {
		what, which := r.What()
		if what == "" {
			continue
		}
		v.Records = append(v.Records, line{r.Sequence, what, which, r.Expected, r.Observed})
		mark := paint(command.Green, "as expected")
		if r.Expected != r.Observed {
			mark = paint(command.Red, "expected "+string(r.Expected))
		}
		rows = append(rows, []string{fmt.Sprint(r.Sequence), what, which, string(r.Observed), mark})
	}
	if err := a.Print(v, []string{"RECORD", "PROBE", "CASE", "OBSERVED", "RESULT"}, rows); err != nil {
		return err
	}
	if a.Output == command.JSON {
		return nil
	}
	fmt.Fprintf(a.Stdout, "records  %s\n", report.Path)
	if page != "" {
		fmt.Fprintf(a.Stdout, "page     %s\n", page)
	}
	fmt.Fprintf(a.Stdout, "head     %s (store it separately from the records, for local evidence verify --head)\n", report.Head)
	for _, n := range v.Notices {
		fmt.Fprintf(a.Stdout, "notice   %s\n", n)
	}
	return nil
}

func writePage(report evidence.Report, path string) (string, error) {
	f, err := os.Create(path)
	if err != nil {
		return "", err
	}
	err = evidence.WritePage(f, report, time.Now())
	return path, errors.Join(err, f.Close())
}
