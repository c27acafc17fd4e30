package main

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"oneeffect"
	"oneeffect/sqltx"
)

const (
	day          = 24 * time.Hour
	depositCents = 2000
)

type (
	// visit has only ids, and so has each step's result. Claims, receipts and stored starts never see a phone number.
	visit struct {
		Booking string `json:"booking"`
		Patient string `json:"patient"`
	}
	// status is what the workflow needs from a booking's row.
	status struct {
		State    string
		Charged  bool
		Reminded bool
		Left     time.Duration // until the visit
	}
	payment struct {
		ID      string `json:"id,omitempty"`
		Booking string `json:"booking,omitempty"`
		Cents   int    `json:"cents,omitempty"`
	}
	text struct {
		To   string `json:"to"`
		Body string `json:"body"`
	}
)

// visit reads the booking's row, does the one thing that is due, and starts again. The signal is only a hint to read
// the row, so it does no harm if it is early, late or repeated.
func (c *clinic) visit(wf *oneeffect.Workflow[visit]) (string, error) {
	row, err := sqltx.RunStep(wf, c.db, "read", closeAndRead)
	switch {
	case err != nil:
	case row.State == cancelling:
		err = c.refund(wf, row.Charged)
	case row.State != booked:
		return row.State, nil
	case !row.Charged:
		err = c.charge(wf)
	case row.Reminded:
		err = waitForChange(wf, row.Left)
	case row.Left > day:
		err = waitForChange(wf, row.Left-day)
	default:
		err = c.remind(wf)
	}
	if err != nil {
		return "", err
	}
	return "", wf.Continue(wf.Payload)
}

// closeAndRead first closes a booking whose time has come. So a cancellation either precedes that and is refunded, or
// finds the booking over. A step that only reads would be oneeffect.ReadOnly instead.
func closeAndRead(ctx context.Context, tx *sql.Tx, t oneeffect.Task[visit]) (status, error) {
	_, err := tx.ExecContext(ctx, `update bookings set state = $1 where id = $2 and state = $3 and visit_at <= $4`,
		over, t.Payload.Booking, booked, time.Now().Unix())
	if err != nil {
		return status{}, err
	}
	b, err := readBooking(ctx, tx, t.Payload.Booking)
	return status{State: b.State, Charged: b.Charge != "", Reminded: b.Reminder != "", Left: time.Until(b.At)}, err
}

func waitForChange(wf *oneeffect.Workflow[visit], timeout time.Duration) error {
	_, err := oneeffect.WaitForSignal[struct{}](wf, "changed", timeout)
	if errors.Is(err, oneeffect.ErrSignalTimeout) {
		return nil
	}
	return err
}

func (c *clinic) charge(wf *oneeffect.Workflow[visit]) error {
	charge, err := oneeffect.RunStep(wf, "charge", oneeffect.Idempotent(day), func(ctx context.Context, t oneeffect.Task[visit]) (payment, error) {
		return oneeffect.PostJSON[payment](ctx, t, c.payments+"/charges", payment{Booking: t.Payload.Booking, Cents: depositCents})
	})
	if _, rejected := errors.AsType[*oneeffect.StepError](err); rejected {
		return c.update(wf, "declined", `update bookings set state = $1 where id = $2`, declined)
	}
	if err != nil {
		return err
	}
	return c.update(wf, "charged", `update bookings set charge = $1 where id = $2`, charge.ID)
}

// remind uses TryStep, because a lost text is better than two, and must not stop a later refund.
func (c *clinic) remind(wf *oneeffect.Workflow[visit]) error {
	effect := oneeffect.TryStep(wf, "remind", func(ctx context.Context, t oneeffect.Task[visit]) error {
		b, err := readBooking(ctx, c.pool, t.Payload.Booking)
		if err != nil {
			return oneeffect.Permanent(err) // nothing was sent
		}
		_, err = oneeffect.PostJSON[struct{}](ctx, t, c.texts+"/texts", text{To: b.Phone, Body: "Your visit is on " + b.At.Format(time.RFC1123)})
		return err
	})
	return c.update(wf, "reminded", `update bookings set reminder = $1 where id = $2`, string(effect))
}

func (c *clinic) refund(wf *oneeffect.Workflow[visit], charged bool) error {
	if charged {
		_, err := oneeffect.RunStep(wf, "refund", oneeffect.Idempotent(day), func(ctx context.Context, t oneeffect.Task[visit]) (payment, error) {
			return oneeffect.PostJSON[payment](ctx, t, c.payments+"/refunds", payment{Booking: t.Payload.Booking, Cents: depositCents})
		})
		if err != nil {
			return err
		}
	}
	return c.update(wf, "cancelled", `update bookings set state = $1 where id = $2`, cancelled)
}

// update runs a statement as a step. Its arguments are value and the booking's id.
func (c *clinic) update(wf *oneeffect.Workflow[visit], step, statement, value string) error {
	_, err := sqltx.RunStep(wf, c.db, step, func(ctx context.Context, tx *sql.Tx, t oneeffect.Task[visit]) (struct{}, error) {
		_, err := tx.ExecContext(ctx, statement, value, t.Payload.Booking)
		return struct{}{}, err
	})
	return err
}
