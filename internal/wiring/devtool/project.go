package devtool

import (
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"oneeffect/internal/core/receipt"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
)

// sampleType is the task type of the quickstart example.
const sampleType = "customer.create"

// project describes the worker module that "oneeffect init" generates. It is the data for the file templates.
type project struct {
	decoder.Options
	azureOptions
	Source decoder.Source
	Name   string
	ID     string // random, to tell apart projects of the same name
	Tags   []tag
	Sample sample // empty in an upgrade, which rewrites no file that has it
}

func (p *project) register(flags *flag.FlagSet) {
	flags.StringVar(&p.Source.Queue, "queue", "", `queue to consume (default: "customers", with one handler and the MessageId as the key)`)
	flags.StringVar(&p.Source.Topic, "topic", "", "topic to consume instead of a queue; requires -subscription")
	flags.StringVar(&p.Source.Subscription, "subscription", "", "subscription to consume; requires -topic")
	flags.StringVar(&p.Source.RetryQueue, "retry-queue", "", "the worker's own queue for scheduled retries, timers and children, and for the replays of a subscription; the deployment creates it in a new namespace")
	flags.StringVar(&p.Format, "format", decoder.FormatJSON, "message format: json, raw, cloudevents, eventgrid, masstransit or nservicebus; task writes no templates, because that worker runs in the full stack")
	flags.StringVar(&p.Key, "key", "", "jq expression for the deduplication key; required for json and raw")
	flags.StringVar(&p.Type, "type", "", "name of the handler, which then runs every message (default: handlers are chosen by the message's type)")
	flags.StringVar(&p.TypeFrom, "type-from", "", "jq expression for a message's type, or none to deduplicate by key alone")
	p.azureOptions.register(flags)
	flags.Func("tag", "tag of every Azure resource, as in team=shop; may be repeated", p.addTag)
	flags.Func("projection", "container and partition key of a projection, as in balances:/account; may be repeated", p.addProjection)
}

var containerName = regexp.MustCompile(`^\w[\w.-]{0,254}$`)

// reservedContainers are the containers that oneeffect itself declares in infra/containers.json.
var reservedContainers = []string{"claims", "executions", "inventory", "webhooks", "preflight"}

func (p *project) addProjection(value string) error {
	container, path, found := strings.Cut(value, ":")
	if !found || !containerName.MatchString(container) {
		return errors.New("use CONTAINER:/FIELD, such as balances:/account")
	}
	taken := slices.ContainsFunc(p.Projections, func(other decoder.Projection) bool { return other.Container == container })
	if taken {
		return fmt.Errorf("the database already has a container %s: choose another name", container)
	}
	if slices.Contains(reservedContainers, container) {
		return fmt.Errorf("oneeffect reserves the container %s: choose another name", container)
	}
	projection := decoder.Projection{
		Container: container, PartitionKeyPath: path, OwnKey: true,
		Event: func(jsontext.Value) (receipt.Event, error) { return receipt.Event{}, nil }, // a placeholder for validation
	}
	p.Projections = append(p.Projections, projection)
	_, err := decoder.NewConsumer(decoder.Options{Format: decoder.FormatJSON, Projections: []decoder.Projection{projection}}, nil)
	return err
}

// applyDefaults sets defaults that fit the sample handler, unless the user has named a queue or topic. In that case
// -key gets no default, because the right key depends on how the user's producer identifies duplicate messages.
func (p *project) applyDefaults() {
	if !p.Enabled() || cmp.Or(p.Source.Queue, p.Source.Topic, p.Source.Subscription, p.ServiceBusID) != "" {
		return
	}
	p.Source.Queue = "customers"
	if p.Format != decoder.FormatJSON && p.Format != decoder.FormatRaw {
		return
	}
	p.Key = cmp.Or(p.Key, ".messageId")
	if p.TypeFrom == "" {
		p.Type, p.TypeFrom = p.handlerType(), decoder.NoType
	}
}

func (p *project) handlerType() string { return cmp.Or(p.Type, sampleType) }

var entityName = regexp.MustCompile(`^([A-Za-z0-9]([\w./-]*[A-Za-z0-9])?)?$`)

// validate rejects project settings that the worker or Azure would otherwise reject only on deployment.
func (p *project) validate() error {
	if !p.Enabled() {
		if p.Source != (decoder.Source{}) || cmp.Or(p.Key, p.Type, p.TypeFrom) != "" || p.azureOptions != (azureOptions{}) || len(p.Projections)+len(p.Tags) > 0 {
			return errors.New("-format task takes its source from the full stack: remove the other deployment flags, or choose another format")
		}
		return nil
	}
	_, err := p.consumer()
	errs := []error{err, p.Source.Validate(), p.azureOptions.validate()}
	if err := message.CheckType(p.handlerType()); err != nil {
		errs = append(errs, fmt.Errorf("-type: %w", err))
	}
	for _, name := range []string{p.Source.Queue, p.Source.Topic, p.Source.Subscription, p.Source.RetryQueue} {
		if !entityName.MatchString(name) {
			errs = append(errs, fmt.Errorf("entity name %q: use letters and digits, with . _ - or / between them", name))
		}
	}
	if strings.Contains(p.Source.Subscription, "/") {
		errs = append(errs, fmt.Errorf("-subscription %q: only the name of a queue or topic can contain /", p.Source.Subscription))
	}
	return errors.Join(errs...)
}

// consumer returns the decoder of a worker with the sample handler.
func (p *project) consumer() (*decoder.Consumer, error) {
	options := p.Options
	options.Projections = nil // addProjection has validated them
	return decoder.NewConsumer(options, []string{p.handlerType()})
}

// resourceName returns an entity's name in Resource Manager, which writes / as ~.
func resourceName(entity string) string { return strings.ReplaceAll(entity, "/", "~") }

// TemplateSource returns the worker's QUEUE or TOPIC/SUBSCRIPTION as Azure Resource Manager spells it: a slash
// within a queue or topic name becomes ~.
func (p *project) TemplateSource() string {
	return cmp.Or(resourceName(p.Source.Queue), resourceName(p.Source.Topic)+"/"+p.Source.Subscription)
}

// TemplateRetryQueue returns the resource name of the retry queue.
func (p *project) TemplateRetryQueue() string { return resourceName(p.Source.RetryQueue) }

// Database returns the default name of the database, with variables for azd to substitute. Two deployments that
// share a database would skip each other's messages as duplicates. The name therefore differs by project,
// environment and Azure subscription.
func (p *project) Database() string {
	return p.Name + "-${AZURE_ENV_NAME}-" + p.ID + "${AZURE_SUBSCRIPTION_ID:0:8}"
}

// Queues returns the names of the queues that the worker consumes.
func (p *project) Queues() []string {
	return slices.DeleteFunc([]string{p.Source.Queue, p.Source.RetryQueue}, func(name string) bool { return name == "" })
}

// WorkerFlags returns the deployed settings as flags.
func (p *project) WorkerFlags() string {
	return commandLine("queue", p.Source.Queue, "topic", p.Source.Topic, "subscription", p.Source.Subscription,
		"retry-queue", p.Source.RetryQueue, "format", p.Format, "key", p.Key, "type", p.Type, "type-from", p.TypeFrom)
}

var plainWord = regexp.MustCompile(`^[\w./-]+$`)

// commandLine formats pairs of flag name and value for a POSIX shell, without the empty ones.
func commandLine(pairs ...string) string {
	var words []string
	for pair := range slices.Chunk(pairs, 2) {
		if name, value := pair[0], pair[1]; value != "" {
			words = append(words, "-"+name, shellWord(value))
		}
	}
	return strings.Join(words, " ")
}

// shellWord quotes text for a POSIX shell, if necessary.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
