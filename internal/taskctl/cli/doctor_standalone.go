package cli

import (
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/constraints"
)

// doctorStandalone checks the entities and containers that workers on existing queues use. Another system owns the
// entities, so it never advises recreating one, only changing a setting of the entity or of the worker.
func (a *app) doctorStandalone(ctx context.Context, sources []sourceWorkers) error {
	manager, err := a.openManager()
	if err != nil {
		return err
	}
	d := deployment{standalone: true}
	var entities []decoder.Source
	var projections []string
	for _, w := range sources {
		d.findings = append(d.findings, w.liveness(stateWarning))
		d.addRegistered(w.Fleet, w.Entity())
		entities = append(entities, w.Source)
		if err := d.addEntitiesOf(ctx, manager, w); err != nil {
			return command.EndpointError(a.BrokerHost(), err)
		}
		for _, r := range w.setups {
			for _, p := range r.Projections {
				projections = append(projections, p.Container)
			}
		}
	}
	db, err := a.setupStore(true)
	if err != nil {
		return err
	}
	defer db.Close()
	if err := d.addStandaloneDatabase(ctx, db, sortedSet(projections)); err != nil {
		return command.EndpointError(a.Endpoint, err)
	}
	if err := d.addConditions(ctx, a, db, sources[0].Fleet, entities); err != nil {
		return err
	}
	summary := fmt.Sprintf("doctor: %d checks of %d entities and containers%s", len(d.findings), len(d.checked), notChecked(d.findings))
	if err := a.printChecks(d.findings, summary, "correct the listed settings; see docs/reference/queue-rules.md"); err != nil || len(d.checked) > 0 {
		return err
	}
	return command.Failed(errors.New("no entity or container could be read"), "check your roles, the addresses and the keys")
}

// addRead records the result of reading an entity or container. A missing entity or a denied read becomes a
// finding. Any other error is returned.
func (d *deployment) addRead(name string, err error) error {
	switch {
	case err == nil:
		d.checked = append(d.checked, name)
	case errors.Is(err, message.ErrNotFound):
		d.findings = append(d.findings, finding{name, stateBroken, "is missing", "correct the name or the namespace, or create it"})
	case errors.Is(err, message.ErrRefused):
		d.findings = append(d.findings, finding{name, stateUnknown, "not checked: reading its settings was denied", err.Error()})
	default:
		return err
	}
	return nil
}

func (d *deployment) addEntitiesOf(ctx context.Context, manager *servicebus.Manager, w sourceWorkers) error {
	var source servicebus.Entity
	var err error
	if w.Topic == "" {
		source, err = manager.Queue(ctx, w.Queue)
	} else if source, err = manager.Subscription(ctx, w.Topic, w.Subscription); errors.Is(err, message.ErrRefused) {
		// Subscription reads the topic too, but the deployment templates grant access only to the subscription. Record
		// the denied read as a finding, and try again without the topic.
		_ = d.addRead(w.Topic, err)
		source, err = manager.SubscriptionAlone(ctx, w.Topic, w.Subscription)
	}
	if err := d.addExisting(w.Entity(), source, err); err != nil {
		return err
	}
	d.addOrder(w, w.Entity(), source)
	retryQueues := w.distinct(func(s registry.Setup) string { return s.RetryQueue })
	if w.Topic != "" && len(w.setups) > 0 && len(retryQueues) == 0 {
		d.warn(w.Entity(), "the worker has no retry queue; as a result, retries hold their messages, and dead letters cannot be replayed", "set -retry-queue")
	}
	for _, name := range retryQueues {
		queue, err := manager.Queue(ctx, name)
		if err := d.addExisting(name, queue, err); err != nil {
			return err
		}
		if d.addOrder(w, name, queue); queue.RequiresSession {
			d.findings = append(d.findings, finding{name, stateBroken, "RequiresSession is on; as a result, it rejects messages without a session", "set -retry-queue to a queue without sessions"})
		}
	}
	for _, topic := range w.distinct(func(s registry.Setup) string { return s.EventsTopic }) {
		if err := d.addRead(topic, manager.CheckTopic(ctx, topic)); err != nil {
			return err
		}
	}
	return nil
}

// addExisting checks an existing queue or subscription from which the worker receives. Sessions and duplicate
// detection are both allowed on it.
func (d *deployment) addExisting(name string, e servicebus.Entity, readErr error) error {
	if err := d.addRead(name, readErr); readErr != nil {
		return err
	}
	check := func(holds bool, state, setting, otherwise, remedy string) {
		switch {
		case holds:
			d.findings = append(d.findings, finding{Check: name, State: stateHolds, Detail: setting})
		case state == stateWarning:
			d.warn(name, setting+"; as a result, "+otherwise, remedy)
		default:
			d.findings = append(d.findings, finding{name, state, setting + "; as a result, " + otherwise, remedy})
		}
	}
	// A task must reach -max-attempts before its message reaches MaxDeliveryCount. constraints/H10 asks for two
	// deliveries to spare.
	deliveries := constraints.Defaults().Worker.MaxAttempts.Value + 2
	check(!e.Forwards, stateBroken, "ForwardTo is "+onOff(e.Forwards), "Service Bus allows no receiver", "receive from the destination, or clear ForwardTo")
	check(!e.DisabledForReceive, stateBroken, "Status ReceiveDisabled is "+onOff(e.DisabledForReceive), "no worker can receive from it", "set Status to Active")
	check(e.DeadLetterExpired, stateWarning, "DeadLetteringOnMessageExpiration is "+onOff(e.DeadLetterExpired), "an expired message is deleted silently", "switch it on")
	check(e.Lock >= constraints.ShortLock, stateWarning, fmt.Sprint("LockDuration is ", e.Lock), "a slow response loses the lock", fmt.Sprint("raise it to at least ", constraints.ShortLock))
	check(e.MaxDelivery >= deliveries, stateWarning, fmt.Sprint("MaxDeliveryCount is ", e.MaxDelivery), "MaxDeliveryCountExceeded can hide the real failure", fmt.Sprint("raise it to at least ", deliveries))
	if e.Partitioned {
		d.findings = append(d.findings, finding{Check: name, State: stateWarning, Detail: "EnablePartitioning is on; as a result, " + partitionedPeek})
	}
	return nil
}

// warn adds a warning. It repeats the remedy in the detail, because the printed table has no column for remedies.
func (d *deployment) warn(name, detail, remedy string) {
	d.findings = append(d.findings, finding{name, stateWarning, detail + ": " + remedy, remedy})
}

func (d *deployment) addStandaloneDatabase(ctx context.Context, db *cosmos.Database, projections []string) error {
	claims := db.Containers()[0]
	o, readErr := db.Observe(ctx)
	if err := d.addRead(claims, readErr); readErr != nil {
		return err
	}
	d.addContainers(claims, o, "has the required partition key and TTL", "check --cosmos-database, or see taskctl setup --claims-only")
	if len(o.Differences) == 0 {
		d.addFormat(ctx, db)
	}
	violations, _ := constraints.Check(constraints.Settings{Store: constraints.Store{
		MultipleWrites: constraints.Is("enableMultipleWriteLocations", o.ManyWriters),
		Session:        constraints.Is("defaultConsistencyLevel Session (it is "+o.Consistency+")", o.Session),
	}})
	for _, v := range violations {
		d.findings = append(d.findings, violated(v))
	}
	if len(violations) == 0 {
		d.findings = append(d.findings, finding{Check: "account", State: stateHolds, Detail: "has one write region and " + o.Consistency + " consistency"})
	}
	for _, name := range projections {
		o, readErr := db.ObserveProjection(ctx, name)
		if err := d.addRead(name, readErr); err != nil {
			return err
		} else if readErr == nil {
			d.addContainers(name, o, "can store a projection; its worker checks the partition key", "see docs/reference/projections.md")
		}
	}
	return nil
}
