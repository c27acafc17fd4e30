package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/inventory"

	"github.com/spf13/cobra"
)

const (
	doctorTimeout = 2 * time.Minute
	orStandalone  = "; for a worker on an existing queue, pass --standalone instead"
)

func (a *app) doctor() *cobra.Command {
	var config string
	var source sourceFlags
	c := &cobra.Command{
		Use: "doctor", Short: "Validate the Service Bus and Cosmos DB configuration", Args: cobra.NoArgs,
		Long: `Read the entities and containers of a deployment, and check them against the
constraints in docs/internals/constraints.md, assuming default service settings. Each violation
is reported with its values and a fix. Nothing is changed.

For a worker on an existing queue or subscription, doctor checks its source, retry queue
and containers instead, and reports what it has no right to read as unknown. It finds the
worker by its registration. If the database also has an orchestrator, pass the source.

doctor also checks the conditions of the console's overview, such as dead letters, failing
task types and stalled workers. Each is a warning, but a late schedule and a destination
that rejects sends are broken. It warns of a consumer that is registered from two
namespaces, and of a previous handler that no task needs any more.

Requires Azure Service Bus Data Owner and read access to Cosmos DB. With --config,
doctor checks a Service Bus emulator configuration file instead.`,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), doctorTimeout)
			defer cancel()
			if config != "" {
				return a.doctorEmulator(config)
			}
			if err := a.CheckEndpoints(); err != nil {
				return err
			}
			source.forced = source.forced || c.Flags().Changed("queue") && a.namesExistingQueue(ctx)
			switch workers, err := a.standaloneWorkers(ctx, source); {
			case err != nil:
				return err
			case workers != nil:
				return a.doctorStandalone(ctx, workers)
			}
			return a.doctorDeployment(ctx)
		},
	}
	c.Flags().StringVar(&config, "config", "", "path of a Config.json for Microsoft's Service Bus emulator, such as emulator/config.json")
	source.add(c)
	return c
}

// namesExistingQueue reports whether doctor should check --queue as an existing queue (one that another system owns),
// although no worker has registered on it. The same flag can also give the orchestrator's task queue a custom name. To
// rule that out, all of these must hold:
//
//   - The queue cannot be a task queue, because it lacks duplicate detection or requires sessions.
//   - The task queue exists under its default name.
//   - The events topic and subscription have their default names. Otherwise that task queue may belong to another
//     deployment.
func (a *app) namesExistingQueue(ctx context.Context) bool {
	manager, err := a.openManager()
	if err != nil || strings.EqualFold(a.QueueName(), message.Tasks) || a.EventsTopicName() != message.TaskEvents || a.EventsSubscriptionName() != message.Orchestrator {
		return false
	}
	if queue, err := manager.Queue(ctx, a.Queue); err != nil || queue.DetectsDuplicates && !queue.RequiresSession {
		return false
	}
	if _, err := manager.Queue(ctx, message.Tasks); err != nil {
		return false
	}
	survey := a.Survey(ctx)
	return survey.FleetErr == nil && len(survey.Fleet.Current(a.Queue)) == 0
}

// deployment is the configuration that doctor has read.
type deployment struct {
	settings constraints.Settings
	findings []finding // results of the checks that package constraints does not cover
	checked  []string

	standalone bool   // it has no orchestrator
	namedQueue string // the value of --queue, which may name a queue that another system owns
}

// finding is the result of one check.
type finding struct {
	Check  string `json:"check"`
	State  string `json:"state"` // "holds", "broken", "warning" or "unknown"
	Detail string `json:"says"`
	Remedy string `json:"remedy,omitzero"`
}

const (
	stateHolds   = "holds"
	stateBroken  = "broken"
	stateWarning = "warning"
	stateUnknown = "unknown"
)

// requiredEntity is a queue or subscription of a deployment.
type requiredEntity struct {
	topic, name string // topic is empty for a queue
	duplicates  bool   // whether it detects duplicates
	sessions    bool   // whether it may require sessions
	settings    *constraints.Entity
}

func (e requiredEntity) path() string { return strings.TrimPrefix(e.topic+"/"+e.name, "/") }

func (a *app) requiredEntities(s *constraints.Settings) []requiredEntity {
	return []requiredEntity{
		{"", a.QueueName(), true, false, &s.Tasks},
		{a.EventsTopicName(), a.EventsSubscriptionName(), false, false, &s.Events},
		{inventory.Topic, inventory.Subscription, false, true, &s.Reservations},
	}
}

// deriveTiming derives the worker's timing and the lock renewal intervals from the LockDuration of each Service
// Bus entity, as the running services do.
func deriveTiming(s constraints.Settings) constraints.Settings {
	s.Worker = s.Worker.WithTiming(constraints.Timing{Lock: s.Tasks.Lock.Value}.Derive(s.Handlers))
	s.Orchestrator.LockRenewal.Value = s.Events.Lock.Value / 3
	s.Projector.LockRenewal.Value = s.Reservations.Lock.Value / 3
	return s
}

func (a *app) openManager() (*servicebus.Manager, error) {
	o, err := a.BrokerOptionsWith(a.Deps)
	if err != nil {
		return nil, command.Usage(err, "set AZURE_TOKEN_CREDENTIALS, or SERVICEBUS_CONNECTION_STRING")
	}
	manager, err := servicebus.Manage(o)
	return manager, command.Usage(err, "correct --servicebus-namespace or SERVICEBUS_CONNECTION_STRING")
}

// doctorDeployment checks the entities, containers and workers of a deployment with an orchestrator.
func (a *app) doctorDeployment(ctx context.Context) error {
	manager, err := a.openManager()
	if err != nil {
		return err
	}
	d := deployment{settings: constraints.Defaults(), namedQueue: a.Queue}
	for _, want := range a.requiredEntities(&d.settings) {
		var e servicebus.Entity
		if want.topic == "" {
			e, err = manager.Queue(ctx, want.name)
		} else {
			e, err = manager.Subscription(ctx, want.topic, want.name)
		}
		switch {
		case errors.Is(err, message.ErrNotFound):
			d.addMissing(want.path(), "create it"+orStandalone)
		case errors.Is(err, message.ErrRefused):
			return command.Failed(err, "check your permissions and the key for "+a.BrokerHost()+orStandalone)
		case err != nil:
			return command.EndpointError(a.BrokerHost(), err)
		default:
			d.addEntity(want, e)
		}
	}
	db, err := a.OpenStore()
	if err != nil {
		return err
	}
	observed, err := db.Observe(ctx)
	if err != nil {
		return command.EndpointError(a.Endpoint, err)
	}
	d.addDatabase(observed)
	if len(observed.Differences) == 0 {
		d.addFormat(ctx, db)
	}
	fleet := a.Survey(ctx).Fleet
	sources := []decoder.Source{{Queue: a.QueueName()}}
	for _, path := range fleet.Sources() {
		sources = append(sources, sourceOf(fleet.Current(path)[0].Setup))
	}
	for _, source := range sources {
		d.addRegistered(fleet, source.Entity())
	}
	if err := d.addConditions(ctx, a, db, fleet, sources); err != nil {
		return err
	}
	return a.printFindings(d)
}

// doctorEmulator checks a configuration of Microsoft's Service Bus emulator.
func (a *app) doctorEmulator(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return command.FileError(err)
	}
	defer f.Close()
	declared, err := servicebus.Declared(f)
	if err != nil {
		return command.Usage(err, "correct "+path)
	}
	d := deployment{settings: constraints.Defaults()}
	d.settings.Official = constraints.Constant("the official emulator", true)
	d.settings.Store = constraints.Store{}
	for _, want := range a.requiredEntities(&d.settings) {
		if e, ok := declared[want.path()]; ok {
			d.addEntity(want, e)
		} else {
			d.addMissing(want.path(), "create it")
		}
	}
	return a.printFindings(d)
}

func (d *deployment) addMissing(name, remedy string) {
	d.findings = append(d.findings, finding{name, stateBroken, "is missing", remedy})
}

// checkSetting records whether an on/off setting of an entity has the required value.
func (d *deployment) checkSetting(name, what string, got, want bool, otherwise string) {
	f := finding{Check: name, State: stateHolds, Detail: fmt.Sprintf("%s is %s", what, onOff(got))}
	if got != want {
		f.State, f.Detail = stateBroken, f.Detail+"; as a result, "+otherwise
		f.Remedy = "recreate it with " + what + " " + onOff(want)
		if name == d.namedQueue {
			f.Remedy = "use a task queue with " + what + " " + onOff(want) + orStandalone
		}
	}
	d.findings = append(d.findings, f)
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

// standardTierMaxMessage is the largest message, in bytes, on the Service Bus tiers that do not report their
// limit.
const standardTierMaxMessage = 256 << 10

func (d *deployment) addEntity(want requiredEntity, e servicebus.Entity) {
	d.checked = append(d.checked, e.Name)
	*want.settings = constraints.Entity{
		Lock: constraints.Is(e.Name+" LockDuration", e.Lock), MaxDelivery: constraints.Is(e.Name+" MaxDeliveryCount", e.MaxDelivery),
		TTL: constraints.Is(e.Name+" DefaultMessageTimeToLive", e.TTL), DeadLetter: constraints.Is(e.Name+" DeadLetteringOnMessageExpiration", e.DeadLetterExpired),
		MaxMessage: constraints.Is(e.Name+" MaxMessageSizeInKilobytes", cmp.Or(e.MaxMessage, standardTierMaxMessage)),
	}
	if e.DetectsDuplicates {
		want.settings.DuplicateWindow = constraints.Is(e.Name+" DuplicateDetectionHistoryTimeWindow", e.DuplicateWindow)
	}
	if want.duplicates {
		d.checkSetting(e.Name, "RequiresDuplicateDetection", e.DetectsDuplicates, true, "a task that the relay resends is delivered twice (cost only)")
	} else {
		d.checkSetting(e.Name, "RequiresDuplicateDetection", e.DetectsDuplicates, false, "a republished event is dropped as a duplicate")
	}
	if !want.sessions {
		d.checkSetting(e.Name, "RequiresSession", e.RequiresSession, false, "messages are sent without a session, and Service Bus rejects them")
	}
	d.checkForwarding(e)
	if e.Partitioned {
		d.findings = append(d.findings, finding{Check: e.Name, State: stateWarning, Detail: "EnablePartitioning is on; as a result, " + partitionedPeek})
	}
	d.checkSetting(e.Name, "Status ReceiveDisabled", e.DisabledForReceive, false, "no service can receive from it")
}

// checkForwarding warns if an entity forwards its dead letters. That is not an error, because tasks still run.
func (d *deployment) checkForwarding(e servicebus.Entity) {
	f := finding{Check: e.Name, State: stateHolds, Detail: "ForwardTo is off"}
	if e.Forwards {
		f = finding{e.Name, stateBroken, "ForwardTo is on; as a result, messages are forwarded to another entity", "clear ForwardTo, or configure the destination instead"}
	}
	d.findings = append(d.findings, f)
	if e.ForwardsDead {
		d.findings = append(d.findings, finding{e.Name, stateWarning,
			"ForwardDeadLetteredMessagesTo is on; as a result, its dead letters cannot be listed or replayed in bulk", "clear ForwardDeadLetteredMessagesTo"})
	}
}

func (d *deployment) addDatabase(o cosmos.Observed) {
	d.checked = append(d.checked, cosmos.Containers()...)
	expires := func(container string) bool { _, on := o.Expires[container]; return on }
	executions, on := o.Expires["executions"]
	if !on {
		executions = noExpiry
	}
	skew := d.settings.Store.Skew
	d.settings.Store = constraints.Store{
		Skew: skew, KeepExecutions: constraints.Is("executions defaultTtl", executions),
		ClaimTTL: constraints.Is("claims defaultTtl", expires("claims")), InventoryTTL: constraints.Is("inventory defaultTtl", expires("inventory")),
		WebhookTTL:     constraints.Is("webhooks defaultTtl", expires("webhooks")),
		MultipleWrites: constraints.Is("enableMultipleWriteLocations", o.ManyWriters),
		Session:        constraints.Is("defaultConsistencyLevel Session (it is "+o.Consistency+")", o.Session),
	}
	d.addContainers("containers", o, "have the required partition keys and TTLs", "taskctl setup --help")
}

func (d *deployment) addContainers(check string, o cosmos.Observed, holds, remedy string) {
	for _, w := range o.Warnings {
		d.findings = append(d.findings, finding{Check: check, State: stateWarning, Detail: w.Error()})
	}
	if len(o.Differences) == 0 {
		d.findings = append(d.findings, finding{Check: check, State: stateHolds, Detail: holds})
	}
	for _, difference := range o.Differences {
		d.findings = append(d.findings, finding{check, stateBroken, difference.Error(), remedy})
	}
}

// addFormat adds a finding if the services would reject the database's format version.
func (d *deployment) addFormat(ctx context.Context, db *cosmos.Database) {
	version, err := db.Format(ctx)
	if err != nil {
		d.findings = append(d.findings, finding{Check: "format", State: stateUnknown, Detail: err.Error()})
	} else if err := db.RejectFormat(version); err != nil {
		d.findings = append(d.findings, finding{"format", stateBroken, err.Error(), command.FormatAdvice})
	}
}

// noExpiry stands for the TTL of items that never expire.
const noExpiry = 100 * 365 * 24 * time.Hour

// printFindings checks the constraints and prints all findings.
func (a *app) printFindings(d deployment) error {
	violations, unchecked := constraints.Check(deriveTiming(d.settings))
	findings := d.findings
	for _, r := range constraints.All() {
		f := finding{Check: r.ID, State: stateHolds, Detail: r.Rule}
		for _, u := range unchecked {
			if u.ID == r.ID {
				f = finding{Check: r.ID, State: stateUnknown, Detail: u.String()}
			}
		}
		if !slices.ContainsFunc(violations, func(v constraints.Violation) bool { return v.ID == r.ID }) {
			findings = append(findings, f)
		}
		for _, v := range violations {
			if v.ID == r.ID {
				findings = append(findings, violated(v))
			}
		}
	}
	next := doctorAdvice
	if d.namedQueue != "" {
		next += orStandalone
	}
	return a.printChecks(findings, fmt.Sprintf("doctor: %d checks of %d entities and containers", len(findings), len(d.checked)), next)
}

const doctorAdvice = "correct the listed settings; docs/internals/constraints.md lists the constraints"

func violated(v constraints.Violation) finding {
	return finding{v.ID, stateBroken, fmt.Sprintf("%s %s %s; otherwise %s", v.Left, v.Must, v.Right, v.Consequence), v.Remedy}
}

// printChecks prints findings and their summary. It returns an error if any finding has the state stateBroken.
func (a *app) printChecks(findings []finding, summary, next string) error {
	paint := command.Painter(a.Stdout, a.Env)
	rows := make([][]string, len(findings))
	var failures []error
	for i, f := range findings {
		colour := command.Green
		if f.State == stateBroken {
			colour = command.Red
			failures = append(failures, fmt.Errorf("%s: %s: %s", f.Check, f.Detail, f.Remedy))
		}
		rows[i] = []string{f.Check, paint(colour, f.State), f.Detail}
	}
	if err := a.Print(findings, []string{"CHECK", "STATE", "DETAIL"}, rows); err != nil {
		return err
	}
	line := fmt.Sprintf("%s, %d broken", summary, len(failures))
	a.Summarize(line)
	if len(failures) == 0 {
		return nil
	}
	return command.Failed(command.WithSummary(line, failures), next)
}
