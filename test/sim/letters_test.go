package sim

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/handler"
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
	print   handler.Func
	kind    string
	process string
	witness *witness
}

// withLetters adds the variations to a worker.
func (pl *player) withLetters(id string) func(*workersvc.Config) {
	loaded, err := yamlhandler.Load("printer", strings.NewReader(printer), yamlhandler.Options{Transport: pl.calls, UserAgent: id})
	if err != nil {
		pl.t.Fatal(err)
	}
	return func(cfg *workersvc.Config) {
		for _, kind := range []string{polledLetter, lookedUpLetter, longLetter} {
			h := *loaded.Handlers[0]
			step := h.Steps[0]
			l := letterHandler{step.Call, kind, id, pl.h.witness}
			switch step.Call, step.Probe = l.Call, nil; kind {
			case polledLetter:
				step.Poll = l.Poll
			case lookedUpLetter:
				step.Lookup = l.Lookup
			case longLetter:
				step.Timeout = 2 * leaseTime
			}
			h.Type, h.Steps = kind, []handler.Step{step}
			cfg.Handlers = append(cfg.Handlers, &h)
		}
	}
}

func (l letterHandler) Call(ctx context.Context, c handler.Call) handler.Outcome {
	request, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	o := l.print(request, c)
	switch {
	case o.Kind != handler.Applied:
	case l.kind == polledLetter:
		return handler.Outcome{Kind: handler.Accepted, Operation: handler.Operation{Ref: time.Now().Add(20 * second).Format(time.RFC3339)}, After: 10 * second}
	case l.kind == longLetter && message.Pause(ctx, leaseTime+15*second) != nil:
		return handler.Outcome{Kind: handler.Unknown, Report: handler.Report{Description: "cut off"}}
	}
	return o
}

// Poll is throttled until the time in the operation.
func (l letterHandler) Poll(_ context.Context, c handler.Call) handler.Outcome {
	if ready, err := time.Parse(time.RFC3339, c.Operation); err != nil || time.Now().Before(ready) {
		return handler.Outcome{Kind: handler.NotApplied, Retry: handler.Counted, Report: handler.Report{Status: http.StatusTooManyRequests}, After: 10 * second}
	}
	return l.read("W4", c)
}

// Lookup fails in one second of three.
func (l letterHandler) Lookup(_ context.Context, c handler.Call) handler.Outcome {
	if time.Now().Unix()%3 == 0 {
		return handler.Outcome{Kind: handler.Unknown, Report: handler.Report{Description: "unavailable"}}
	}
	return l.read("W5", c)
}

// ledgerRead is the note of a poll or lookup. Its reason is the invariant it exercises.
const ledgerRead = "ledger read"

func (l letterHandler) read(invariant string, c handler.Call) handler.Outcome {
	var payload struct{ For string }
	if json.Unmarshal(c.Payload, &payload) != nil || l.witness.hub.Isolated(l.process) {
		return handler.Outcome{Kind: handler.Unknown, Retry: handler.Counted, Report: handler.Report{Description: "unreachable"}}
	}
	l.witness.hub.Record(control.Event{Service: "sim", Kind: ledgerRead, Key: payload.For, Reason: invariant})
	if unrecorded(nil, l.witness.effects(payload.For)) {
		return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/letters/found"}}
	}
	return handler.Outcome{Kind: handler.NotApplied}
}
