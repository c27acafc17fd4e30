package main

import (
	"context"
	"errors"

	"oneeffect"
)

type invoice struct {
	Account string `json:"account"`
	Month   string `json:"month"`
}

// billAll invoices every account for the month that starts. If the API rejects an invoice, the others are still created
// and the month is dead-lettered. A replay then runs only the rejected ones.
//
// For more than 1,000 accounts, work in pages, as docs/reference/workflow-rules.md shows.
func (b billing) billAll(wf *oneeffect.Workflow[oneeffect.Occurrence]) (string, error) {
	month := wf.Payload.Local().Format("2006-01")
	accounts, err := oneeffect.RunStep(wf, "accounts", oneeffect.ReadOnly(), b.listAccounts)
	if err != nil {
		return "", err
	}
	var children []oneeffect.Child
	for _, id := range accounts {
		children = append(children, oneeffect.Child{Name: id, Type: "billing.invoice", Payload: invoice{Account: id, Month: month}})
	}
	for _, child := range oneeffect.RunChildren[struct{}](wf, "invoices", children) {
		err = errors.Join(err, child.Err)
	}
	return month, err
}

func (b billing) listAccounts(ctx context.Context, t oneeffect.Task[oneeffect.Occurrence]) ([]string, error) {
	return getJSON[[]string](ctx, t.HTTPClient, b.url+"/accounts")
}

func (b billing) createInvoice(ctx context.Context, t oneeffect.Task[invoice]) (struct{}, error) {
	return oneeffect.PostJSON[struct{}](ctx, t, b.url+"/invoices", t.Payload)
}
