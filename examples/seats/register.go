package main

import "oneeffect"

// consumeSeats names the queue. Every task brings its own key, from Worker.Start, the schedule or its parent.
// Format and Key would apply only to a producer's messages.
func consumeSeats(cfg oneeffect.Config) oneeffect.Config {
	cfg.Queue, cfg.Format, cfg.Key = "seats", oneeffect.FormatJSON, ".messageId"
	return cfg
}

// register gives changes and invoices the same exclusive key, so that no account is invoiced during a change. An account's
// changes run in the order in which they were started.
func (b billing) register(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "seats.change", b.changeSeats,
		oneeffect.WithOrdered(func(c change) string { return exclusiveKey(c.Account) }),
		oneeffect.WithLabels(func(c change) map[string]string { return labels(c.Account) }))
	oneeffect.HandleWorkflow(w, "billing.month", b.billAll,
		oneeffect.WithSchedule("0 2 1 * *", "Europe/Berlin", oneeffect.MissedAll))
	oneeffect.Handle(w, "billing.invoice", idempotent, b.createInvoice,
		oneeffect.WithOrdered(func(i invoice) string { return exclusiveKey(i.Account) }),
		oneeffect.WithLabels(func(i invoice) map[string]string { return labels(i.Account) }))
}

func exclusiveKey(account string) string {
	if account == "" {
		return "" // fails the task before any call
	}
	return "account:" + account
}

func labels(account string) map[string]string { return map[string]string{"account": account} }
