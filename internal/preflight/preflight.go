package preflight

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/cosmos"
	"oneeffect/internal/servicebus"
)

// Options say which endpoints are asked.
type Options struct {
	Store  cosmos.Options
	Broker servicebus.Options

	// Queue is an empty queue for the probes alone, with a lock of LockFor, MaxDelivery
	// deliveries and duplicate detection. Without one, a queue is made and deleted,
	// which needs the right to manage the namespace.
	Queue string

	// TaskQueue is the deployment's own queue, which is rejected as Queue.
	TaskQueue string

	// Standalone is set for a worker on an existing queue, whose operator has few rights. A
	// probe that lacks a right or the container "preflight" is then NotChecked.
	Standalone bool
}

// What the probes' queue must have.
const (
	LockFor     = 5 * time.Second
	MaxDelivery = 3
)

// Verdict is what one probe came to.
type Verdict struct {
	Probe    string `json:"probe"`
	Reliance string `json:"reliance"` // what is relied on
	Sent     string `json:"sent"`
	Expected string `json:"expected"`
	Seen     string `json:"seen"`
	Holds    bool   `json:"holds"`

	NotChecked bool `json:"notChecked,omitzero"` // with Options.Standalone, or if Optional
	Optional   bool `json:"-"`                   // it did not run because of Options.Queue, and is no evidence
	Fallback   bool `json:"fallback,omitzero"`   // the request was rejected, and it Holds because oneeffect has a plain form

	Unavailable string `json:"-"` // the cause and the fix, if the endpoint was too busy or unreachable for a result
}

// probe is one question to an endpoint.
type probe[on any] struct {
	name, reliance, sent, expected string
	ask                            func(ctx context.Context, endpoint on) (seen string, holds bool, err error)
}

// errFallback reports a rejected request that the product replaces with a plain form (F6).
var errFallback = errors.New("fallback")

// limit bounds one probe (F4).
const limit = time.Minute

// Run asks both endpoints everything. An error says that the options are of no use, such as
// ErrUnusableQueue; whatever an endpoint does is in its verdicts.
func Run(ctx context.Context, o Options) ([]Verdict, error) {
	o.Store.Database = cmp.Or(o.Store.Database, cosmos.DefaultDatabase)
	nonce := rand.Text()
	s, err := openStore(ctx, o.Store, nonce, o.Standalone)
	if err != nil {
		return nil, fmt.Errorf("preflight: %w", err)
	}
	defer s.client.Close()
	var ofStore, ofBroker []Verdict
	var storeDone sync.WaitGroup
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	storeDone.Go(func() { ofStore = askStore(ctx, o, s) })
	if ofBroker, err = askBroker(ctx, o, nonce); err != nil {
		stop()
	}
	storeDone.Wait()
	if err != nil {
		return nil, err
	}
	return append(ofStore, ofBroker...), nil
}

func askStore(ctx context.Context, o Options, s *store) (verdicts []Verdict) {
	if o.Standalone {
		if why := s.unusable(ctx); why != "" {
			return notChecked(storeProbes, why)
		}
	}
	for _, p := range storeProbes {
		s.throttled.Store(false)
		v := p.run(ctx, s)
		if !v.Holds && s.throttled.Load() {
			v.Unavailable = cosmos.ThrottledAdvice
		}
		verdicts = append(verdicts, v)
	}
	return verdicts
}

// askBroker returns no error but ErrUnusableQueue.
func askBroker(ctx context.Context, o Options, nonce string) (verdicts []Verdict, _ error) {
	b, err := openBroker(ctx, o, nonce)
	switch response, ok := errors.AsType[*azcore.ResponseError](err); {
	case errors.Is(err, ErrUnusableQueue):
		return nil, err
	case ok && o.Standalone && denied(response.StatusCode):
		return notChecked(brokerProbes, "no right to create a queue: pass --queue with one for the probes (see --help)"), nil
	case err != nil:
		return unasked(brokerProbes, err), nil
	}
	defer b.close(ctx)
	for _, p := range brokerProbes {
		watched := p
		watched.ask = func(ctx context.Context, b *broker) (seen string, holds bool, _ error) {
			seen, holds, err = b.ask(ctx, p)
			return seen, holds, err
		}
		if verdicts = append(verdicts, watched.run(ctx, b)); errors.Is(err, ErrUnusableQueue) {
			return nil, err
		}
	}
	return verdicts, nil
}

func (p probe[on]) run(ctx context.Context, endpoint on) Verdict {
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	v := p.verdict()
	seen, holds, err := p.ask(bounded, endpoint)
	v.Seen, v.Holds = seen, holds && err == nil
	switch {
	case errors.Is(err, errNoTopic):
		v.Seen, v.NotChecked, v.Optional = "not run: "+err.Error(), true, true
	case errors.Is(err, errFallback):
		v.Seen, v.Holds, v.Fallback = err.Error(), true, true
	case err != nil:
		v.Seen = "inconclusive: " + errors.Join(err, ctx.Err()).Error()
		v.Unavailable = servicebus.WhyUnavailable(err)
	}
	return v
}

func (p probe[on]) verdict() Verdict {
	return Verdict{Probe: p.name, Reliance: p.reliance, Sent: p.sent, Expected: p.expected}
}

func denied(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden
}

func notChecked[on any](probes []probe[on], why string) []Verdict {
	verdicts := unasked(probes, errors.New(why))
	for i := range verdicts {
		verdicts[i].NotChecked = true
	}
	return verdicts
}

// unasked are the verdicts of probes that had nothing to ask (F1).
func unasked[on any](probes []probe[on], why error) []Verdict {
	var verdicts []Verdict
	unavailable := servicebus.WhyUnavailable(why)
	if sdk, ok := errors.AsType[*azservicebus.Error](why); ok && sdk.Code == azservicebus.CodeConnectionLost {
		unavailable = cmp.Or(unavailable, "the connection to Service Bus keeps failing: check the namespace's health and address")
	}
	for _, p := range probes {
		v := p.verdict()
		v.Seen, v.Unavailable = "not run: "+why.Error(), unavailable
		verdicts = append(verdicts, v)
	}
	return verdicts
}
