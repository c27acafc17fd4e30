// Package connect connects services to embedded emulators without a network.
package connect

import (
	"context"
	"errors"

	"oneeffect/emulator/cosmos"
	"oneeffect/emulator/inprocess"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/process"
)

// To points settings at the emulators and returns the transports that reach them.
// The argument id is the service's name in the emulators' fault rules and event log.
func To(e *embedded.Emulators, s *process.Settings, id string) process.Deps {
	s.ID, s.ConnectionString, s.Endpoint, s.CosmosKey = id, embedded.ConnectionString("bus.example"), e.Endpoint, cosmos.EmulatorKey
	return process.Deps{Dial: e.ServiceBus.Dial, Management: inprocess.Transport(e.ServiceBus.Admin()), CosmosTransport: e.Cosmos.Transport()}
}

// Setup creates the database and containers that settings name, and returns open clients.
func Setup(ctx context.Context, e *embedded.Emulators, s process.Settings, id string) (process.Connections, error) {
	deps := To(e, &s, id)
	conns, err := s.Open(deps, nil)
	if err != nil {
		return process.Connections{}, err
	}
	if err := conns.Cosmos.Setup(ctx); err != nil {
		return process.Connections{}, errors.Join(err, conns.Close(ctx, s.StoreLimit))
	}
	return conns, nil
}
