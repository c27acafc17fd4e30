package sim

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
	"oneeffect/internal/service/workersvc"
	"oneeffect/internal/yamlhandler"
)

// Variations of letter.print, written in Go around its YAML handler.
const (
	polledLetter   = "letter.polled"
	lookedUpLetter = "letter.lookup"
	longLetter     = "letter.long" // outlasts lease and lock
)

const printer = `
- type: letter.print
  request: { method: POST, url: "http://print.example/letters", timeout: 10s }
  idempotency: { honoured: false }
`

var letterTypes = []string{"letter.print", polledLetter, "letter.print", lookedUpLetter, "letter.print", longLetter, lookedUpLetter}

type letterHandler struct {
	message.Handler
	kind    string
	process string
	witness *witness
}

// withLetters adds the variations to a worker.
func (pl *player) withLetters(id string) func(*workersvc.Config) {
	declared, err := yamlhandler.ReadHandlers(strings.NewReader(printer), func(string) string { return "" })
	if err != nil {
		pl.t.Fatal(err)
	}
	h, err := declared[0].Handler(yamlhandler.Options{Transport: pl.calls, UserAgent: id})
	if err != nil {
		pl.t.Fatal(err)
	}
	return func(cfg *workersvc.Config) {
		for _, kind := range []string{polledLetter, lookedUpLetter, longLetter} {
			cfg.Handlers = append(cfg.Handlers, letterHandler{h, kind, id, pl.h.witness})
		}
	}
}

func (l letterHandler) Declaration() message.Declaration {
	d := l.Handler.Declaration()
	d.Type, d.Polls, d.Lookup = l.kind, l.kind == polledLetter, l.kind == lookedUpLetter
	if l.kind == longLetter {
		d.Timeout = 2 * leaseTime
	}
	return d
}

func (l letterHandler) Call(ctx context.Context, c message.Call) message.Outcome {
	request, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	o := l.Handler.Call(request, c)
	switch {
	case o.Effect != message.EffectApplied:
	case l.kind == polledLetter:
		return message.Outcome{Effect: message.EffectAccepted, Operation: time.Now().Add(20 * second).Format(time.RFC3339), After: 10 * second}
	case l.kind == longLetter && message.Pause(ctx, leaseTime+15*second) != nil:
		return message.Outcome{Effect: message.EffectUnknown, Description: "cut off"}
	}
	return o
}

// Poll is throttled until the time in the operation.
func (l letterHandler) Poll(_ context.Context, c message.Call) message.Outcome {
	if ready, err := time.Parse(time.RFC3339, c.Operation); err != nil || time.Now().Before(ready) {
		return message.Outcome{Effect: message.EffectNotApplied, Retry: true, Status: http.StatusTooManyRequests, After: 10 * second}
	}
	return l.read("W4", c)
}

// Lookup fails in one second of three.
func (l letterHandler) Lookup(_ context.Context, c message.Call) message.Outcome {
	if time.Now().Unix()%3 == 0 {
		return message.Outcome{Effect: message.EffectUnknown, Description: "unavailable"}
	}
	return l.read("W5", c)
}

// ledgerRead is the note of a poll or lookup. Its reason is the invariant it exercises.
const ledgerRead = "ledger read"

func (l letterHandler) read(invariant string, c message.Call) message.Outcome {
	var payload struct{ For string }
	if json.Unmarshal(c.Payload, &payload) != nil || l.witness.hub.Isolated(l.process) {
		return message.Outcome{Effect: message.EffectUnknown, Retry: true, Description: "unreachable"}
	}
	l.witness.hub.Record(control.Event{Service: "sim", Kind: ledgerRead, Key: payload.For, Reason: invariant})
	if unrecorded(nil, l.witness.effects(payload.For)) {
		return message.Outcome{Effect: message.EffectApplied, Ref: "/letters/found"}
	}
	return message.Outcome{Effect: message.EffectNotApplied}
}
