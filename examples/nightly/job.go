package main

import (
	"context"
	"fmt"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
)

func consumeJobs(cfg oneeffect.Config) oneeffect.Config {
	cfg.Queue, cfg.Format, cfg.Key = "jobs", oneeffect.FormatJSON, ".messageId"
	return cfg
}

func register(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "nightly", invoiceAll,
		oneeffect.WithSchedule("30 3 * * *", "Europe/Berlin", oneeffect.MissedAll))
	oneeffect.Handle(w, "invoice", oneeffect.Idempotent(24*time.Hour), createInvoice)
}

func invoiceAll(wf *oneeffect.Workflow[oneeffect.Occurrence]) (string, error) {
	day := wf.Payload.Local().Format(time.DateOnly)
	customers, err := oneeffect.RunStep(wf, "customers", oneeffect.ReadOnly(), listCustomers)
	if err != nil {
		return "", err
	}
	var children []oneeffect.Child
	for _, id := range customers {
		children = append(children, oneeffect.Child{Name: id, Type: "invoice", Payload: invoice{id, day}})
	}
	var rejected []string
	for i, r := range oneeffect.RunChildren[struct{}](wf, "invoices", children) {
		if r.Err != nil {
			rejected = append(rejected, customers[i])
		}
	}
	summary := fmt.Appendf(nil, "%s: %d invoiced, rejected: %v", day, len(customers)-len(rejected), rejected)
	return day, wf.Send("summary", "summaries", &azservicebus.Message{Body: summary})
}

func listCustomers(ctx context.Context, t oneeffect.Task[oneeffect.Occurrence]) ([]string, error) {
	return oneeffect.PostJSON[[]string](ctx, t, "https://billing.example/customers/search", t.Payload)
}

type invoice struct {
	Customer string `json:"customer"`
	Day      string `json:"day"`
}

func createInvoice(ctx context.Context, t oneeffect.Task[invoice]) (struct{}, error) {
	return oneeffect.PostJSON[struct{}](ctx, t, "https://billing.example/invoices", t.Payload)
}
