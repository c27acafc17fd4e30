package model

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
)

// keepStep is a step of the task, which is a workflow.
type keepStep int

const (
	keepQuote keepStep = iota // only reads, and returns an attachment
	keepReserve
	keepCharge
	keepRelease // compensates keepReserve
	keepSteps
)

var (
	keepID     = decoder.ClaimID("q", queueType, keepSecret)
	keepResult = []byte(strconv.Quote(keepSecret))
	keepLarge  = []byte(strconv.Quote(strings.Repeat(".", journal.MaxValue)))
)

// keepAction is one call of the product by a keepProcess.
type keepAction string

const (
	sweepAction   keepAction = "sweep"
	resendAction  keepAction = "resend"
	replayAction  keepAction = "replay"
	queueAction   keepAction = "record a replay"
	discardAction keepAction = "discard"
	cancelAction  keepAction = "cancel"
	eraseAction   keepAction = "erase"
	signalAction  keepAction = "signal"
)

func (p *keepProcess) manager() *claim.Manager {
	return &claim.Manager{Store: p, Process: p.name, Timeout: time.Minute, Policy: p.policy}
}

// perform carries out an action. It ignores the product's rejections, because the checks observe the writes.
func (p *keepProcess) perform(a keepAction) {
	p.action = a
	ctx, m := p.t.Context(), p.manager()
	var err error
	switch a {
	case sweepAction:
		err = p.sweep(ctx)
	case resendAction:
		p.deliver(1, nil)
	case replayAction:
		p.deliver(2, nil)
	case queueAction:
		err = m.RecordQueuedRun(ctx, keepID, claim.RunRequest{Run: 2})
	case discardAction:
		err = m.RecordDiscard(ctx, keepID, 1)
	case cancelAction:
		err = m.RequestStop(ctx, keepID, claim.Cancellation{Reason: keepSecret})
	case eraseAction:
		_, err = m.Erase(ctx, keepID, claim.Erasure{})
	case signalAction:
		task := claim.Execution{ID: keepID, Run: 1, Origin: &claim.Origin{Consumer: "q", Type: queueType, Key: keepSecret}}
		_, err = m.Signal(ctx, task, journal.Signal{ID: p.name, Name: signalName, Value: string(keepResult), Run: 1, At: p.now})
	}
	for _, rejection := range []error{message.ErrNotFound, message.ErrTransient, claim.ErrCompleted, claim.ErrLeased, claim.ErrUnfinished, claim.ErrHalfDone} {
		if errors.Is(err, rejection) {
			return
		}
	}
	if err != nil && !p.crashed {
		p.t.Errorf("%s: %v", a, err)
	}
}

// sweep reads the claim, as a search of package sweeper does, and carries out its chore.
func (p *keepProcess) sweep(ctx context.Context) error {
	s, err := p.Record(keepID).Read(ctx)
	if s.ETag == "" {
		return err
	}
	if p.mutant.found != nil {
		p.mutant.found(&s.Claim)
	}
	m := p.manager()
	if s.Lasting { // the search for due claims covers every consumer, and so has no settings
		m.Policy = claim.Policy{}
	}
	_, err = m.Upkeep(ctx, s, func(context.Context) error { return nil })
	return err
}

// deliver hands the worker a message for the given run. The downstream applies every step that has no outcome in faults.
func (p *keepProcess) deliver(run int, faults map[keepStep]handler.Outcome) {
	consumer, err := decoder.NewConsumer(decoder.Options{Format: decoder.FormatJSON, Key: ".body.id", Consumer: "q"}, []string{queueType})
	if err != nil {
		p.t.Error(err)
		return
	}
	w := &worker.Worker{
		Decode: consumer.Decode, Claims: p.manager(), KeyWindowMargin: time.Minute, CleanupTimeout: time.Minute, Log: slog.New(slog.DiscardHandler),
		Handlers:         map[string]*handler.Handler{queueType: {Workflow: p.workflow(faults), Retry: handler.RetryPolicy{Attempts: 1, Declared: true, BackoffMax: time.Second}}},
		IndexBusinessKey: func(context.Context, string, string, claim.BusinessKeyEntry, time.Duration) error { return nil },
	}
	d := delivery.Delivery{Body: []byte(`{"id":"` + keepSecret + `"}`), Count: 1, LockedAt: p.now, Received: time.Now()}
	d.MessageID = "message" + strconv.Itoa(len(p.writers))
	d.Metadata = delivery.Metadata{Subject: queueType, OriginalID: d.MessageID, OriginalEnqueuedAt: p.now, Properties: map[string]any{delivery.PropertyRun: strconv.Itoa(run)}}
	if s := w.Handle(p.t.Context(), d); s.Action == delivery.DeadLetter && !p.crashed {
		p.wanted = true
	}
	if p.holds {
		p.holds = false
		p.running--
	}
}

func (p *keepProcess) workflow(faults map[keepStep]handler.Outcome) handler.Workflow {
	step := func(s keepStep) handler.Step {
		return familyStep("step"+strconv.Itoa(int(s)), true, func(context.Context, handler.Call) handler.Outcome {
			if fault, fails := faults[s]; fails {
				return fault
			}
			if s == keepQuote {
				return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Value: keepLarge}}
			}
			// The downstream has long since expired its idempotency keys.
			p.require(!p.applied[s], keepAppliedTwice)
			p.applied[s] = true
			return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Value: keepResult}}
		})
	}
	return func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
		quote := step(keepQuote)
		quote.ReadOnly, quote.NeedsValue, quote.KeyWindow = true, true, 0
		ask(handler.Request{Kind: handler.AskStep, Step: quote, Read: func(message.StepResult) error { return nil }})
		ask(handler.Request{Kind: handler.AskStep, Step: step(keepReserve)})
		ask(handler.Request{Kind: handler.AskCompensate, Step: step(keepRelease)})
		if r := ask(handler.Request{Kind: handler.AskStep, Step: step(keepCharge)}).Rejection; r != nil {
			return handler.Outcome{}, r
		}
		return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Value: keepResult}}, nil
	}
}
