package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"time"

	"oneeffect"
)

// A booking is open while it is booked or cancelling. Only its workflow closes it.
const (
	booked     = "booked"
	cancelling = "cancelling"
	cancelled  = "cancelled" // and its deposit is refunded
	declined   = "declined"  // the deposit could not be charged
	over       = "over"
)

type booking struct {
	ID       string    `json:"id"`
	Patient  string    `json:"patient"`
	Phone    string    `json:"phone"`
	At       time.Time `json:"at"`
	State    string    `json:"state"`
	Charge   string    `json:"charge,omitempty"`
	Reminder string    `json:"reminder,omitempty"`
}

// The routes respond to these with 400 and 409.
var errInvalid, errConflict = errors.New("invalid request"), errors.New("conflict")

var validID, validPhone = regexp.MustCompile(`^[\w-]{1,64}$`), regexp.MustCompile(`^\+\d{7,15}$`)

func (b booking) validate() error {
	switch {
	case !validID.MatchString(b.ID) || !validID.MatchString(b.Patient):
		return fmt.Errorf("%w: the ids of the booking and the patient are %.70q and %.70q: use 1 to 64 of A-Z, a-z, 0-9, - and _", errInvalid, b.ID, b.Patient)
	case !validPhone.MatchString(b.Phone):
		return fmt.Errorf("%w: the phone number is %.40q: give one such as +15550100; a spreadsheet drops the + unless the column is formatted as text", errInvalid, b.Phone)
	case time.Until(b.At) <= 0 || time.Until(b.At) > 365*day:
		return fmt.Errorf("%w: the time is %s: give one within the next 365 days", errInvalid, b.At.Format(time.RFC3339))
	}
	return nil
}

func (b booking) sameVisit(other booking) bool {
	return b.Patient == other.Patient && b.Phone == other.Phone && b.At.Unix() == other.At.Unix()
}

// book stores a booking and starts its workflow, unless its id is in use. Both happen if and only if tx commits.
func (c *clinic) book(ctx context.Context, tx *sql.Tx, b booking) error {
	created, err := changed(tx.ExecContext(ctx, `insert into bookings (id, patient, phone, visit_at)
		values ($1, $2, $3, $4) on conflict do nothing`, b.ID, b.Patient, b.Phone, b.At.Unix()))
	if err != nil || !created {
		return err
	}
	return c.db.Start(ctx, tx, oneeffect.Start{Type: "visit", Key: b.ID, Payload: visit{Booking: b.ID, Patient: b.Patient}})
}

// cancel changes the row, and wakes the workflow to read it again. It does nothing unless the row is booked.
func (c *clinic) cancel(ctx context.Context, tx *sql.Tx, id string) error {
	open, err := changed(tx.ExecContext(ctx, `update bookings set state = $1 where id = $2 and state = $3`, cancelling, id, booked))
	if err != nil || !open {
		return err
	}
	return c.db.Signal(ctx, tx, oneeffect.Signal{MessageType: "visit", Key: id, Name: "changed"})
}

// querier is a pool or a transaction.
type querier interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

func readBooking(ctx context.Context, q querier, id string) (b booking, err error) {
	var at int64
	err = q.QueryRowContext(ctx, `select id, patient, phone, visit_at, state, charge, reminder from bookings where id = $1`, id).
		Scan(&b.ID, &b.Patient, &b.Phone, &at, &b.State, &b.Charge, &b.Reminder)
	b.At = time.Unix(at, 0).UTC()
	return b, err
}

// erase removes a patient from the tasks, and then from the rows. A row retains its id, because a new booking under that
// id would count as a duplicate of the erased task, and never be charged.
func (c *clinic) erase(ctx context.Context, patient string) error {
	var open int // EraseAll cannot see a booking whose start is still a row
	err := c.pool.QueryRowContext(ctx, `select count(*) from bookings where patient = $1 and state in ($2, $3)`, patient, booked, cancelling).Scan(&open)
	if err != nil {
		return err
	}
	if open > 0 {
		return fmt.Errorf("%w: the patient has open bookings (%d): cancel them, and repeat the request", errConflict, open)
	}
	_, left, err := c.worker.EraseAll(ctx, labels(patient))
	if err != nil {
		return err
	}
	if len(left) > 0 {
		return fmt.Errorf("%w: the task of booking %s is %s: repeat the request when it has finished", errConflict, left[0].Ref.Key, left[0].Status)
	}
	_, err = c.pool.ExecContext(ctx, `update bookings set patient = '', phone = '', charge = '' where patient = $1 and state not in ($2, $3)`, patient, booked, cancelling)
	return err
}
