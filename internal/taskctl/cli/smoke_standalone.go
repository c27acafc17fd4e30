package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/telemetry"
)

// standaloneSmoke holds the flags of "taskctl smoke" for a worker on an existing queue.
type standaloneSmoke struct {
	sourceFlags
	body    string
	message smokeMessage
}

// smokeMessage is a message as the queue's producer would send it.
type smokeMessage struct {
	message.Message
	properties map[string]any
}

func (m *smokeMessage) addProperty(flag string) error {
	name, text, found := strings.Cut(flag, "=")
	if !found || name == "" {
		return errors.New("use NAME=TEXT, such as kind=OrderPlaced")
	}
	m.properties[name] = text
	return nil
}

func (s *standaloneSmoke) add(c *cobra.Command) {
	s.sourceFlags.add(c)
	c.Flags().StringVar(&s.body, "message", "", "body of a real message for a standalone worker: text, @file or - for standard input")
	c.Flags().StringVar(&s.message.Subject, "subject", "", "Subject of --message")
	c.Flags().StringVar(&s.message.ID, "message-id", "", "MessageId of --message (default: random)")
	c.Flags().StringVar(&s.message.Session, "session", "", "SessionId of --message")
	c.Flags().StringVar(&s.message.CorrelationID, "correlation-id", "", "CorrelationId of --message")
	s.message.properties = map[string]any{}
	c.Flags().Func("property", "application property of --message, as `NAME=TEXT`; can be repeated", s.message.addProperty)
}

// smokeWorkers returns the existing queues that taskctl smoke should test, or nil if it should test the orchestrator.
// If no flag selects what to test, the contents of the database decide, as for taskctl doctor. Without a Cosmos DB
// endpoint the default is the orchestrator, whose test needs no access to the database.
func (a *app) smokeWorkers(c *cobra.Command, s standaloneSmoke) ([]sourceWorkers, error) {
	changed := c.Flags().Changed
	s.forced = s.forced || slices.ContainsFunc([]string{"queue", "topic", "subscription", "message", "subject", "message-id", "session", "correlation-id", "property"}, changed)
	if _, hasStore := a.configured(c); !s.forced && (changed("orchestrator-url") || changed("downstream-url") || !hasStore) {
		return nil, nil
	}
	return a.standaloneWorkers(c.Context(), s.sourceFlags)
}

func (a *app) smokeStandalone(c *cobra.Command, sources []sourceWorkers, s standaloneSmoke, timeout time.Duration) error {
	ctx := c.Context()
	bus, err := a.OpenBus(telemetry.Providers{})
	if err != nil {
		return err
	}
	defer bus.Close(ctx) // an error is harmless, because any send has already been acknowledged
	var findings []finding
	for _, w := range sources {
		if w.FleetErr != nil { // without the registrations, nothing shows whether a worker is running
			return command.EndpointError(a.Endpoint, w.FleetErr)
		}
		if len(w.setups) > 0 && !w.setups[0].Standalone() {
			return command.Usage(fmt.Errorf("%s is the orchestrator's task queue", w.Entity()), "omit --queue")
		}
		findings = append(findings, w.liveness(stateBroken), backlog(ctx, bus, w))
	}
	findings = append(findings, a.pauseWarnings(ctx)...)
	sent := finding{Check: "message", State: stateUnknown, Detail: "not checked: that the worker can receive and its handler succeeds; --message sends a real message"}
	if c.Flags().Changed("message") && !slices.ContainsFunc(findings, func(f finding) bool { return f.State == stateBroken }) {
		if len(sources) > 1 {
			return command.Usage(errors.New("--message needs one source, and several are registered"), passSource)
		}
		if sources[0].Fleet.FinishingQueue(sources[0].Entity()) != "" {
			return command.Usage(errors.New("nothing was sent: a worker has -finish-only, so it starts no new task"), "omit --message, or restart the workers without -finish-only")
		}
		if s.message.Body, err = readArgument(s.body, c.InOrStdin()); err != nil {
			return err
		}
		if sent, err = a.sendSmoke(ctx, bus, sources[0].setups[0].Setup, s.message, timeout); err != nil {
			return err
		}
	}
	findings = append(findings, sent)
	return a.printChecks(findings, fmt.Sprintf("smoke: %d checks%s", len(findings), notChecked(findings)), "taskctl doctor checks the settings")
}

// backlog reports how long the source's oldest message has waited. It only peeks, so it locks no message. An old
// message is only a warning, because a worker may be processing it.
func backlog(ctx context.Context, bus *servicebus.Client, w sourceWorkers) finding {
	entities := []string{w.Entity()}
	for _, s := range w.setups {
		entities = append(entities, s.RetryQueue)
	}
	since, err := bus.Oldest(ctx, slices.Compact(entities)...)
	unknown := errors.Is(err, servicebus.ErrBacklogUnknown) || errors.Is(err, message.ErrRefused) && !errors.Is(err, delivery.ErrForwarded)
	switch age := w.Fleet.Now.Sub(since).Round(time.Second); {
	case err != nil && !unknown:
		next := "check the name and the namespace"
		if command.NoResponse(err) {
			next = cmp.Or(servicebus.WhyUnavailable(err), "check the namespace's health and address") + "; then run smoke again"
		}
		return finding{w.Entity(), stateBroken, plain(err.Error()), next}
	case !since.IsZero() && age > registry.Grace:
		detail := fmt.Sprintf("the oldest active message has waited %v", age)
		if unknown {
			detail += " or longer"
		}
		return finding{Check: w.Entity(), State: stateWarning, Detail: detail}
	case unknown:
		return finding{Check: w.Entity(), State: stateUnknown, Detail: "not checked: " + plain(err.Error())}
	}
	return finding{Check: w.Entity(), State: stateHolds, Detail: fmt.Sprintf("a peek found no active message older than %v", registry.Grace)}
}

// smokeTask decodes the test message into a task, as a worker with the registered settings s would. It fails if those
// settings do not allow a smoke test.
func smokeTask(ctx context.Context, s registry.Setup, m smokeMessage) (worker.Task, error) {
	switch {
	case s.KeyFunc:
		return worker.Task{}, errors.New("the worker derives keys in Go code, so smoke cannot find the claim")
	case len(s.Types) == 0:
		return worker.Task{}, errors.New("the worker has only projections, which have no claims")
	case s.Topic != "" && s.RetryQueue == "":
		return worker.Task{}, errors.New("the worker has no retry queue, and the topic would deliver the message to every subscriber")
	}
	consumer, err := decoder.NewConsumer(decoder.Options{Format: s.Format, Key: s.Key, Type: s.Type, TypeFrom: s.TypeFrom, Consumer: s.Consumer}, s.Types)
	if err != nil {
		return worker.Task{}, err
	}
	d := delivery.Delivery{MessageID: m.ID, CorrelationID: m.CorrelationID, Body: m.Body, Count: 1}
	d.OriginalID, d.Subject, d.SessionID, d.ContentType, d.Properties = m.ID, m.Subject, m.Session, message.ContentType, m.properties
	task, err := consumer.Decode(ctx, d)
	if rejected, ok := errors.AsType[*worker.DecodeError](err); ok {
		err = errors.New(rejected.DeadLetter.Description)
	}
	return task, err
}

// sendSmoke checks that the worker can decode the test message and has no claim for it yet. It then sends the
// message, and polls its claim.
func (a *app) sendSmoke(ctx context.Context, bus *servicebus.Client, s registry.Setup, m smokeMessage, timeout time.Duration) (finding, error) {
	m.ID = cmp.Or(m.ID, "smoke-"+rand.Text())
	task, err := smokeTask(ctx, s, m)
	if err != nil {
		return finding{}, command.Usage(fmt.Errorf("nothing was sent: %w", err), "correct --message, --subject or --property, or send it with your producer and run taskctl find KEY")
	}
	db, err := a.OpenStore()
	if err != nil {
		return finding{}, err
	}
	states, err := db.Types().States(ctx)
	if err != nil {
		return finding{}, command.EndpointError(a.Endpoint, err)
	}
	if p := states.Pause(task.Type); p.Paused {
		return finding{}, notSentWhilePaused(p.Type, p.By, p.Reason)
	}
	if existing, err := queues.ClaimOf(ctx, db.Finder(), task); err != nil {
		return finding{}, command.EndpointError(a.Endpoint, err)
	} else if existing != nil {
		return finding{}, command.Usage(fmt.Errorf("nothing was sent: the message's key already has the claim %s", existing.ID), "taskctl find KEY shows that task; for another task, use a new key")
	}
	wait, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	sender, err := bus.Sender(cmp.Or(s.Queue, s.RetryQueue))
	if err == nil {
		err = sender.SendWithProperties(wait, m.Message, m.properties)
	}
	if err != nil && strings.Contains(err.Error(), "SessionId was not set") { // the error has no code of its own
		return finding{}, command.Usage(fmt.Errorf("nothing was sent: queue %s requires sessions", cmp.Or(s.Queue, s.RetryQueue)), "pass --session with a session ID")
	} else if err != nil {
		return finding{}, keepMessageID(command.EndpointError(a.BrokerHost(), err), m.ID)
	}
	id := task.ExecutionID
	for {
		stored, err := db.Finder().Claim(ctx, id)
		t := tasks.OfClaim(stored, stored.WrittenAt)
		switch key, status := t.Key, t.Status; {
		case err != nil && !errors.Is(err, message.ErrNotFound):
			return finding{}, keepMessageID(command.EndpointError(a.Endpoint, fmt.Errorf("message %s was sent: %w", m.ID, err)), m.ID)
		case status == tasks.Completed:
			return finding{Check: "message", State: stateHolds, Detail: fmt.Sprintf("handler %s completed message %s, with key %q and claim %s", stored.Claim.TaskType, m.ID, key, id)}, nil
		case t.Waiting != nil && tasks.IsSuspension(t.Waiting.Reason) && t.Waiting.Until.Sub(stored.WrittenAt) > timeout:
			detail := fmt.Sprintf("workflow %s ran message %s up to a wait: %s shows how it continues", stored.Claim.TaskType, m.ID, commandLine("get", []string{id}, sourceOf(s).Flags()))
			return finding{Check: "message", State: stateHolds, Detail: detail}, nil
		case status == tasks.Failed:
			return finding{"message", stateBroken, fmt.Sprintf("the handler failed message %s, with key %q and claim %s", m.ID, key, id), commandLine("dead-letters list", nil, sourceOf(s).Flags()) + " shows its dead letter"}, nil
		case message.Pause(wait, smokePoll) != nil:
			detail := fmt.Sprintf("message %s has not completed, and may still run; its claim %s is %s", m.ID, id, cmp.Or(string(status), "missing"))
			return finding{"message", stateBroken, detail, "read the worker's log, and run " + commandLine("dead-letters list", nil, sourceOf(s).Flags())}, nil
		}
	}
}

// keepMessageID advises repeating the command with the same --message-id, after a send that may have succeeded. If
// the worker's key is the MessageId, a new random id would repeat the effect.
func keepMessageID(err error, id string) error {
	if e, ok := errors.AsType[*command.Error](err); ok {
		e.Next = fmt.Sprintf("add --message-id=%q, so that the task cannot run twice; %s", id, e.Next)
	}
	return err
}
