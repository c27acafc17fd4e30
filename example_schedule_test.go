package oneeffect_test

import (
	"context"
	"log"
	"time"

	"oneeffect"
)

// The workers start one task at 02:00 in Berlin on the first of each month. No message has to be sent.
func ExampleWithSchedule() {
	cfg, err := oneeffect.ConfigFromArgs([]string{"-queue=jobs", "-format=json", "-key=.messageId"})
	if err != nil {
		log.Fatal(err)
	}
	w := oneeffect.NewWorker(cfg)
	oneeffect.Handle(w, "billing.month", oneeffect.Idempotent(24*time.Hour),
		func(ctx context.Context, t oneeffect.Task[oneeffect.Occurrence]) (struct{}, error) {
			run := map[string]string{"month": t.Payload.Local().Format("2006-01")}
			return oneeffect.PostJSON[struct{}](ctx, t, "https://billing.example/runs", run)
		},
		oneeffect.WithSchedule("0 2 1 * *", "Europe/Berlin", oneeffect.MissedAll))
	if err := w.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
