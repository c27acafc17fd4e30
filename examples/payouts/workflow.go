package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
)

// payment is the body of both message types. ID is ours in a "payout", and the provider's in a "transfer".
// It is the task's key, so it must be unique across tenants.
type payment struct {
	Type   string `json:"type"`
	ID     string `json:"id"`
	Tenant string `json:"tenant"`
	Email  string `json:"email"`
	Cents  int64  `json:"cents"`
}

// status is the result of both workflows.
type status struct {
	State    string `json:"state"`
	Transfer string `json:"transfer,omitempty"`
}

type providers struct{ transfers, mail string }

func consumePayouts(cfg oneeffect.Config) oneeffect.Config {
	cfg.Queue, cfg.Format, cfg.Key, cfg.TypeFrom = "payouts", oneeffect.FormatJSON, ".body.id", ".body.type"
	return cfg
}

func (p providers) register(w *oneeffect.Worker) {
	// One tenant's backlog, 401 or 429 does not hold back the others.
	perTenant := oneeffect.WithTenant(func(m payment) string { return m.Tenant }, 4)
	oneeffect.HandleWorkflow(w, "payout", p.pay, perTenant)
	oneeffect.HandleWorkflow(w, "transfer", p.follow, perTenant)
}

// pay starts a transfer, unless the payout is withdrawn within a minute.
func (p providers) pay(wf *oneeffect.Workflow[payment]) (status, error) {
	if _, err := oneeffect.WaitForSignal[struct{}](wf, "withdraw", time.Minute); err == nil {
		return status{State: "withdrawn"}, nil
	}
	id, err := oneeffect.RunStep(wf, "transfer", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t oneeffect.Task[payment]) (string, error) {
		created, err := oneeffect.PostJSON[struct{ ID string }](ctx, t, p.transfers, t.Payload)
		return created.ID, err
	})
	if err != nil {
		return status{}, err
	}
	// The provider's webhook names only the transfer, so a task with that key takes over. No table maps the two ids.
	next := wf.Payload
	next.Type, next.ID = "transfer", id
	body, err := json.Marshal(next)
	if err != nil {
		return status{}, err
	}
	return status{"sent", id}, wf.Send("follow", "payouts", &azservicebus.Message{Body: body})
}

// follow waits for the transfer's one final outcome, whose webhook may have arrived before this task's message.
func (p providers) follow(wf *oneeffect.Workflow[payment]) (status, error) {
	state, err := oneeffect.WaitForSignal[string](wf, "outcome", 14*24*time.Hour)
	if err != nil {
		return status{}, fmt.Errorf("check transfer %s at the provider: %w", wf.Payload.ID, err)
	}
	// A second email is harmless, and a rejected one does not change the payout's outcome. If the email's own outcome
	// stays unknown, the task fails until an operator replays or resolves it.
	_, _ = oneeffect.RunStep(wf, "email", oneeffect.AtLeastOnce(), func(ctx context.Context, t oneeffect.Task[payment]) (struct{}, error) {
		return oneeffect.PostJSON[struct{}](ctx, t, p.mail, map[string]string{"to": t.Payload.Email, "text": "Your payout was " + state})
	})
	return status{state, wf.Payload.ID}, nil
}
