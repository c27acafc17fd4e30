package main

import (
	"context"
	"errors"
	"time"

	"oneeffect"
)

type (
	trip struct {
		ID      string    `json:"id"`
		Cents   int64     `json:"cents"`
		Departs time.Time `json:"departs"`
	}
	created struct{ ID string }
)

var day = oneeffect.Idempotent(24 * time.Hour)

// Each vendor's name is also the type of the child that reserves there.
var vendors = []struct {
	name, url   string
	idempotency oneeffect.Idempotency
}{
	{"flight", "https://airline.example/flights", day},
	{"hotel", "https://hotel.example/rooms", day},
	{"car", "https://rental.example/cars", oneeffect.AtMostOnce()}, // has no idempotency keys
}

func consumeTrips(cfg oneeffect.Config) oneeffect.Config {
	cfg.Queue, cfg.Format, cfg.Key = "trips", oneeffect.FormatJSON, ".body.id"
	return cfg
}

func register(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "TripRequested", book)
	for _, v := range vendors {
		oneeffect.Handle(w, v.name, v.idempotency, func(ctx context.Context, t oneeffect.Task[trip]) (created, error) {
			return oneeffect.PostJSON[created](ctx, t, v.url, t.Payload)
		})
	}
}

func book(wf *oneeffect.Workflow[trip]) (_ string, err error) {
	var children []oneeffect.Child
	for _, v := range vendors {
		children = append(children, oneeffect.Child{Name: v.name, Type: v.name, Payload: wf.Payload})
	}
	// If the car's outcome is unknown, this waits for an operator, and nothing is released or charged.
	reserved := oneeffect.RunChildren[created](wf, "reserve", children)
	for i, v := range vendors {
		if err = errors.Join(err, reserved[i].Err); reserved[i].Err == nil {
			wf.Compensate("release-"+v.name, v.idempotency, func(ctx context.Context, t oneeffect.Task[trip]) error {
				_, err := post(v.url+"/releases", reserved[i].Value)(ctx, t)
				return err
			})
		}
	}
	if err != nil {
		return "", err // a vendor has refused, so the others are released
	}
	charge, err := oneeffect.RunStep(wf, "charge", day, post("https://bank.example/charges", wf.Payload))
	if err != nil {
		return "", err
	}
	if _, err := oneeffect.WaitForSignal[struct{}](wf, "cancel", time.Until(wf.Payload.Departs)); errors.Is(err, oneeffect.ErrSignalTimeout) {
		return "departed", nil
	}
	// A cancellation is no failure, so it uses ordinary steps and leaves no dead letter.
	if _, err := oneeffect.RunStep(wf, "refund", day, post("https://bank.example/refunds", charge)); err != nil {
		return "", err
	}
	outcome := "refunded"
	for i, v := range vendors {
		if _, err := oneeffect.RunStep(wf, "cancel-"+v.name, v.idempotency, post(v.url+"/releases", reserved[i].Value)); err != nil {
			outcome += ", " + v.name + " not released" // returning err would release the others a second time
		}
	}
	return outcome, nil
}

func post[B any](url string, body B) func(context.Context, oneeffect.Task[trip]) (created, error) {
	return func(ctx context.Context, t oneeffect.Task[trip]) (created, error) {
		return oneeffect.PostJSON[created](ctx, t, url, body)
	}
}
