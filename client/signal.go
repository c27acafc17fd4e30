package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/url"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks/apiclient"
)

// Signal is a value for a workflow.
type Signal struct {
	Name  string // as passed to WaitForSignal
	Value any    // encoded with encoding/json; the JSON may have at most 16 KiB

	// IdempotencyKey distinguishes this signal from others with the same name. Use, for example, the id
	// of a webhook's event. Without a key, every call of [Client.Signal] sends a new signal.
	IdempotencyKey string

	// CheckFields rejects a Value that is a non-empty JSON object with none of the fields that the waiting workflow
	// expects. Without it, such a value is accepted, and the receipt has a warning.
	CheckFields bool
}

// SignalReceipt confirms that a signal is stored.
type SignalReceipt = wire.SignalReceipt

// Signal sends a signal to the workflow of a running execution, which need not be waiting for it yet. Repeating a
// signal's idempotency key succeeds without signalling again, even after the workflow has finished.
func (c *Client) Signal(ctx context.Context, id string, s Signal) (SignalReceipt, error) {
	value, err := json.Marshal(s.Value)
	if err != nil {
		return SignalReceipt{}, fmt.Errorf("encode signal %q: %w", s.Name, err)
	}
	header := apiclient.OptionalHeader("Idempotency-Key", cmp.Or(s.IdempotencyKey, rand.Text()))
	if s.CheckFields {
		header.Set(wire.CheckValueHeader, wire.CheckFields)
	}
	return call[SignalReceipt](ctx, c, request{
		Path: apiclient.ExecutionPath(id) + "/signals/" + url.PathEscape(s.Name), Body: json.RawMessage(value), Header: header, Retry: true,
	})
}
