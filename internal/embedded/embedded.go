// Package embedded runs the Service Bus and Cosmos DB emulators inside a process, for the
// test fixture, the test kit and "oneeffect dev". It works in a testing/synctest bubble.
package embedded

import (
	"errors"
	"fmt"
	"sync/atomic"

	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
	"oneeffect/emulator/servicebus"
)

// Emulators are one namespace and one account, with a common clock, event log and fault
// rules.
type Emulators struct {
	Hub        *control.Hub
	ServiceBus *servicebus.Server
	Cosmos     *cosmos.Server
	Endpoint   string // of the account
}

// accounts makes endpoints unique, because the Cosmos DB SDK caches metadata by endpoint
// for the whole process.
var accounts atomic.Int64

// Start creates the emulators. If namespace.Data is set, both persist to that directory.
func Start(hub *control.Hub, namespace servicebus.Config, account cosmos.Options) (*Emulators, error) {
	broker, err := servicebus.New(hub, namespace)
	if err != nil {
		return nil, err
	}
	e := &Emulators{Hub: hub, ServiceBus: broker, Endpoint: fmt.Sprintf("http://cosmos-%d.example:8081", accounts.Add(1))}
	if namespace.Data == "" {
		e.Cosmos = cosmos.New(hub, account)
	} else if e.Cosmos, err = cosmos.Open(hub, account, namespace.Data); err != nil {
		return nil, errors.Join(err, broker.Close())
	}
	return e, nil
}

// ConnectionString returns the connection string of a Service Bus emulator at an address.
func ConnectionString(address string) string {
	return fmt.Sprintf("Endpoint=sb://%s;SharedAccessKeyName=%s;SharedAccessKey=%s;UseDevelopmentEmulator=true", address, servicebus.DefaultKeyName, servicebus.DefaultKey)
}

// Close stops the emulators. Stop the services first.
func (e *Emulators) Close() error {
	e.Hub.Close()
	return errors.Join(e.ServiceBus.Close(), e.Cosmos.Close())
}
