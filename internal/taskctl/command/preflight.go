package command

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/azure/preflight"
	"oneeffect/internal/fleet/registry"
)

const useDedicatedQueue = "name an empty queue that no application uses, or omit the flag: see taskctl preflight --help"

// Preflight runs the probes of "taskctl preflight" in an existing database.
func (a *App) Preflight(ctx context.Context, database string, o preflight.Options) ([]preflight.Verdict, error) {
	if err := a.CheckEndpoints(); err != nil {
		return nil, err
	}
	reads := func(r registry.Registration) bool { return r.Reads(o.Queue) }
	if o.Queue != "" && slices.ContainsFunc(a.Survey(ctx).Fleet.Registrations, reads) {
		return nil, Usage(fmt.Errorf("a worker reads queue %s, and the probes would send and receive there", o.Queue), useDedicatedQueue)
	}
	store, err := a.StoreOptions()
	if err != nil {
		return nil, Usage(err, "set AZURE_TOKEN_CREDENTIALS, or COSMOS_KEY")
	}
	store.Database = database
	broker, err := a.BrokerOptions()
	if err != nil {
		return nil, Usage(err, "set AZURE_TOKEN_CREDENTIALS, or SERVICEBUS_CONNECTION_STRING")
	}
	o.Store, o.Broker, o.TaskQueue = store, broker, a.QueueName()
	o.EmulatedBroker, o.EmulatedStore = a.OnEmulators()
	verdicts, err := preflight.Run(ctx, o)
	if errors.Is(err, preflight.ErrUnusableQueue) {
		return nil, Usage(err, useDedicatedQueue)
	}
	return verdicts, Usage(err, "correct the addresses and keys of the endpoints")
}
