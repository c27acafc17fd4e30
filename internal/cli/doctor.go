package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"oneeffect/internal/cli/command"
	"oneeffect/internal/constraints"
	"oneeffect/internal/cosmos"
	"oneeffect/internal/inventory"
	"oneeffect/internal/message"
	"oneeffect/internal/servicebus"

	"github.com/spf13/cobra"
)

// doctorBound is how long all the reading may take.
const doctorBound = 2 * time.Minute

func (a *app) doctor() *cobra.Command {
	var config string
	c := &cobra.Command{
		Use: "doctor", Short: "Validate the Service Bus and Cosmos DB configuration", Args: cobra.NoArgs,
		Long: `Read the entities and containers of a deployment, and check them against the
constraints in docs/configuration.md, assuming default service settings. Each violation
is reported with its values and a fix. Nothing is changed.

Requires Azure Service Bus Data Owner and read access to Cosmos DB. With --config,
doctor checks a Service Bus emulator configuration file instead.`,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), doctorBound)
			defer cancel()
			look := a.examine
			if config != "" {
				look = func(context.Context) (patient, error) { return a.examineFile(config) }
			}
			p, err := look(ctx)
			if err != nil {
				return err
			}
			return a.diagnose(p)
		},
	}
	c.Flags().StringVar(&config, "config", "", "path of a Config.json for Microsoft's Service Bus emulator, such as emulator/config.json")
	return c
}

// patient is what the doctor looks at.
type patient struct {
	settings  constraints.Settings
	unrelated []finding // what no relation is about
	looked    []string
}

// finding is one line of the diagnosis.
type finding struct {
	Check  string `json:"check"`
	State  string `json:"state"` // holds, broken, warning, unknown
	Says   string `json:"says"`
	Remedy string `json:"remedy,omitzero"`
}

const (
	healthy = "holds"
	ill     = "broken"
	unknown = "unknown"
)

// requiredEntity is a queue or subscription of a deployment.
type requiredEntity struct {
	topic, name string // no topic: a queue
	duplicates  bool   // whether it detects duplicates
	sessions    bool   // whether it may require sessions
	settings    *constraints.Entity
}

func (a *app) requiredEntities(s *constraints.Settings) []requiredEntity {
	return []requiredEntity{
		{"", a.QueueName(), true, false, &s.Tasks},
		{a.EventsTopicName(), a.EventsSubscriptionName(), false, false, &s.Events},
		{inventory.Topic, inventory.Subscription, false, true, &s.Reservations},
	}
}

// deriveTiming adapts the default durations to the lock durations, as the services do.
func deriveTiming(s constraints.Settings) constraints.Settings {
	s.Worker = s.Worker.WithTiming(constraints.Timing{Lock: s.Tasks.Lock.Value}.Derive(s.Handlers))
	s.Orchestrator.LockRenewal.Value = s.Events.Lock.Value / 3
	s.Projector.LockRenewal.Value = s.Reservations.Lock.Value / 3
	return s
}

// examine reads the real entities and containers.
func (a *app) examine(ctx context.Context) (patient, error) {
	if err := a.CheckEndpoints(); err != nil {
		return patient{}, err
	}
	o, err := a.BrokerOptions()
	if err != nil {
		return patient{}, command.Usage(err, "set AZURE_TOKEN_CREDENTIALS, or SERVICEBUS_CONNECTION_STRING")
	}
	manager, err := servicebus.Manage(o)
	if err != nil {
		return patient{}, command.Usage(err, "correct --servicebus-namespace or SERVICEBUS_CONNECTION_STRING")
	}
	p := patient{settings: constraints.Defaults()}
	for _, want := range a.requiredEntities(&p.settings) {
		var e servicebus.Entity
		if want.topic == "" {
			e, err = manager.Queue(ctx, want.name)
		} else {
			e, err = manager.Subscription(ctx, want.topic, want.name)
		}
		name := strings.TrimPrefix(want.topic+"/"+want.name, "/")
		if errors.Is(err, message.ErrNotFound) {
			p.missing(name)
			continue
		}
		if err != nil {
			return patient{}, command.EndpointError(a.BrokerHost(), err)
		}
		p.entity(want.duplicates, want.sessions, want.settings, e)
	}
	db, err := a.OpenStore()
	if err != nil {
		return patient{}, err
	}
	defer db.Close()
	seen, err := db.Observe(ctx)
	if err != nil {
		return patient{}, command.EndpointError(a.Endpoint, err)
	}
	p.database(seen)
	return p, nil
}

// examineFile reads a configuration of the official emulator.
func (a *app) examineFile(path string) (patient, error) {
	f, err := os.Open(path)
	if err != nil {
		return patient{}, command.FileError(err)
	}
	defer f.Close()
	declared, err := servicebus.Declared(f)
	if err != nil {
		return patient{}, command.Usage(err, "correct "+path)
	}
	p := patient{settings: constraints.Defaults()}
	p.settings.Official = constraints.Constant("the official emulator", true)
	p.settings.Store = constraints.Store{}
	for _, want := range a.requiredEntities(&p.settings) {
		name := strings.TrimPrefix(want.topic+"/"+want.name, "/")
		if e, ok := declared[name]; ok {
			p.entity(want.duplicates, want.sessions, want.settings, e)
		} else {
			p.missing(name)
		}
	}
	return p, nil
}

func (p *patient) missing(name string) {
	p.unrelated = append(p.unrelated, finding{name, ill, "is missing", "create it"})
}

// tell notes something that no relation is about.
func (p *patient) tell(name, what string, is, must bool, otherwise string) {
	f := finding{Check: name, State: healthy, Says: fmt.Sprintf("%s is %s", what, onOff(is))}
	if is != must {
		f.State, f.Says = ill, f.Says+"; as a result, "+otherwise
		f.Remedy = "recreate it with " + what + " " + onOff(must)
	}
	p.unrelated = append(p.unrelated, f)
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

// standardMessage is what the tiers allow that do not tell it.
const standardMessage = 256 << 10

// entity puts what was read of one into the settings.
func (p *patient) entity(duplicates, sessions bool, into *constraints.Entity, e servicebus.Entity) {
	p.looked = append(p.looked, e.Name)
	*into = constraints.Entity{
		Lock: constraints.Is(e.Name+" LockDuration", e.Lock), MaxDelivery: constraints.Is(e.Name+" MaxDeliveryCount", e.MaxDelivery),
		TTL: constraints.Is(e.Name+" DefaultMessageTimeToLive", e.TTL), DeadLetter: constraints.Is(e.Name+" DeadLetteringOnMessageExpiration", e.DeadLetterExpired),
		MaxMessage: constraints.Is(e.Name+" MaxMessageSizeInKilobytes", cmp.Or(e.MaxMessage, standardMessage)),
	}
	if e.DetectsDuplicates {
		into.DuplicateWindow = constraints.Is(e.Name+" DuplicateDetectionHistoryTimeWindow", e.DuplicateWindow)
	}
	if duplicates {
		p.tell(e.Name, "RequiresDuplicateDetection", e.DetectsDuplicates, true, "a task that the relay resends is delivered twice (cost only)")
	} else {
		p.tell(e.Name, "RequiresDuplicateDetection", e.DetectsDuplicates, false, "a republished event is dropped as a duplicate")
	}
	if !sessions {
		p.tell(e.Name, "RequiresSession", e.RequiresSession, false, "messages are sent without a session, and Service Bus rejects them")
	}
	p.tell(e.Name, "ForwardTo", e.Forwards, false, "messages are forwarded to another entity")
	p.tell(e.Name, "Status ReceiveDisabled", e.DisabledForReceive, false, "no service can receive from it")
}

// database puts what was read of the store into the settings.
func (p *patient) database(o cosmos.Observed) {
	p.looked = append(p.looked, cosmos.Containers()...)
	expires := func(container string) bool { _, on := o.Expires[container]; return on }
	executions, on := o.Expires["executions"]
	if !on {
		executions = forEver
	}
	skew := p.settings.Store.Skew
	p.settings.Store = constraints.Store{
		Skew: skew, KeepExecutions: constraints.Is("executions defaultTtl", executions),
		ClaimTTL: constraints.Is("claims defaultTtl", expires("claims")), InventoryTTL: constraints.Is("inventory defaultTtl", expires("inventory")),
		WebhookTTL:     constraints.Is("webhooks defaultTtl", expires("webhooks")),
		MultipleWrites: constraints.Is("enableMultipleWriteLocations", o.ManyWriters),
		Session:        constraints.Is("defaultConsistencyLevel Session (it is "+o.Consistency+")", o.Session),
	}
	for _, w := range o.Warnings {
		p.unrelated = append(p.unrelated, finding{Check: "containers", State: "warning", Says: w.Error()})
	}
	if len(o.Differences) == 0 {
		p.unrelated = append(p.unrelated, finding{Check: "containers", State: healthy, Says: "have the required partition keys and TTLs"})
		return
	}
	for _, difference := range o.Differences {
		p.unrelated = append(p.unrelated, finding{"containers", ill, difference.Error(), "taskctl setup --help"})
	}
}

// forEver is how long something is kept that never expires.
const forEver = 100 * 365 * 24 * time.Hour

// diagnose holds the patient to every relation and prints what comes of it.
func (a *app) diagnose(p patient) error {
	violations, unchecked := constraints.Check(deriveTiming(p.settings))
	findings := p.unrelated
	for _, r := range constraints.All() {
		f := finding{Check: r.ID, State: healthy, Says: r.Rule}
		for _, u := range unchecked {
			if u.ID == r.ID {
				f = finding{Check: r.ID, State: unknown, Says: u.String()}
			}
		}
		findings = append(findings, f)
		for _, v := range violations {
			if v.ID != r.ID {
				continue
			}
			if findings[len(findings)-1].State != ill {
				findings = findings[:len(findings)-1]
			}
			findings = append(findings, finding{r.ID, ill, fmt.Sprintf("%s %s %s; otherwise %s", v.Left, v.Must, v.Right, v.Consequence), v.Remedy})
		}
	}
	paint := command.Painter(a.Stdout, a.Env)
	rows := make([][]string, len(findings))
	var bad []error
	for i, f := range findings {
		colour := command.Green
		if f.State == ill {
			colour = command.Red
			bad = append(bad, fmt.Errorf("%s: %s: %s", f.Check, f.Says, f.Remedy))
		}
		rows[i] = []string{f.Check, paint(colour, f.State), f.Says}
	}
	if err := a.Print(findings, []string{"CHECK", "STATE", "DETAIL"}, rows); err != nil {
		return err
	}
	line := fmt.Sprintf("doctor: %d checks of %d entities and containers, %d broken", len(findings), len(p.looked), len(bad))
	a.Summarize(line)
	if len(bad) == 0 {
		return nil
	}
	return command.Failed(command.WithSummary(line, bad), "correct the listed settings; docs/configuration.md lists the constraints")
}
