package oneeffecttest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/workersvc"
)

const slowCount = 40 * time.Millisecond

// slowTable is an outbox whose rows signal the booking "a". A count of its rows arrives late, so it can be out of date.
func slowTable(t *testing.T, w *oneeffect.Worker, rows *atomic.Int64) workersvc.SQLOutbox {
	return workersvc.SQLOutbox{
		Run: func(ctx context.Context, _ workersvc.SQLWorker) {
			for message.Pause(ctx, 5*time.Second) == nil {
				if rows.Load() == 0 {
					continue
				}
				if err := w.Signal(ctx, oneeffect.Signal{Key: "a", MessageType: "book", Name: "cancelled", Value: "Ada"}); err != nil {
					t.Error(err)
				}
				rows.Add(-1)
			}
		},
		Backlog: func(context.Context) (workersvc.SQLBacklog, error) {
			n := int(rows.Load())
			time.Sleep(slowCount)
			return workersvc.SQLBacklog{Rows: n, Fresh: n}, nil
		},
	}
}

// A task can start, store a row and settle its message after the rows were counted, and before the queue is read.
func TestWait_SkipsNoTimeWhileAMessageBecomesARow(t *testing.T) {
	for delay := slowCount / 2; delay < 4*slowCount; delay += slowCount {
		t.Run(fmt.Sprint(delay), func(t *testing.T) {
			var rows atomic.Int64
			lateKey := func(oneeffect.Message) (string, error) { // delays the claim too, unlike a slow handler
				time.Sleep(delay)
				return "a", nil
			}
			options := Options{
				Config: oneeffect.Config{Queue: "in", Format: oneeffect.FormatJSON, KeyFunc: lateKey},
				Register: func(w *oneeffect.Worker) {
					if _, err := workersvc.AddOutbox(w, slowTable(t, w, &rows)); err != nil {
						t.Error(err)
					}
					oneeffect.HandleWorkflow(w, "book", func(wf *flow) (string, error) {
						return oneeffect.WaitForSignal[string](wf, "cancelled", day)
					})
					oneeffect.Handle(w, "cancel", idempotent, func(context.Context, task) (string, error) {
						rows.Add(1)
						return "", nil
					})
				},
			}
			Run(t, options, func(t *testing.T, sys *System) {
				sys.Send(booked)
				sys.WaitAt("a", "cancelled")
				start := time.Now()
				sys.Send(Message{Body: `"a"`, Subject: "cancel"})
				result := sys.WaitRef(oneeffect.Ref{Key: "a", MessageType: "book"})
				if took := time.Since(start); result.Status != Completed || took > time.Minute {
					t.Errorf("the booking is %s after %v, want it completed by the row's signal at once", result.Status, took)
				}
			})
		})
	}
}
