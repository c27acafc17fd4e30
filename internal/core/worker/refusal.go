package worker

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// Refusal is a decoder's objection to a readable message whose claim id may not identify it. The worker dead-letters
// such a message, unless it already has a claim of its own (W17).
type Refusal struct {
	Description string // of the dead letter, as "CAUSE, so ADVICE"; it is logged, so it must not quote the message
	MessageID   string // the producer's MessageId, as a claim stores it
	ClaimID     string
	Formers     Formers
	Payload     jsontext.Value // as a claim's fingerprint covers it
}

// noteResend replaces the advice if the claim of another message has this message's payload. A repair would then
// run a resend under another key. A claim may be nil.
func (r *Refusal) noteResend(claims []*claim.Claim) {
	i := slices.IndexFunc(claims, func(c *claim.Claim) bool { return c != nil && (c.Matches("", r.Payload) || c.Replaced(r.Payload)) })
	if i < 0 {
		return
	}
	cause, _, _ := strings.Cut(r.Description, ", so ")
	r.Description = fmt.Sprintf("%s (claim %s, %s): discard this message, unless it is a separate event, which the producer must send again with a key of its own; "+
		"it may be either, because %s", message.AlreadyRun, claims[i].ID, claims[i].Status, cause)
}

// Refuse returns the settlement of a message against which there is a refusal. accepted reports whether this very
// message has begun its work. If so, Refuse returns false, and the caller handles the message as usual: the repair of a
// dead letter would repeat that work under another key.
func (w *Worker) Refuse(ctx context.Context, d delivery.Delivery, r *Refusal, accepted func() (bool, error)) (_ delivery.Settlement, refused bool) {
	switch ok, err := accepted(); {
	case err != nil:
		// The decoder takes a scheduled retry for an accepted message, so this one must stay locked.
		s := delivery.Hold(d.Count + d.Retries)
		s.InPlace = true
		w.reportNotRun(ctx, slog.LevelWarn, d, s, message.Line(err.Error()))
		return s.WithResult(false, err), true
	case ok:
		return delivery.Settlement{}, false
	}
	s := delivery.Reject(message.InvalidMessage, r.Description)
	s.Claim = d.RepairedClaim()
	w.reportNotRun(ctx, slog.LevelWarn, d, s, r.Description)
	return s, true
}

// refuseTask is Refuse for a handler's message. r may be nil.
func (w *Worker) refuseTask(ctx context.Context, d delivery.Delivery, r *Refusal) (_ delivery.Settlement, refused bool) {
	if r == nil {
		return delivery.Settlement{}, false
	}
	return w.Refuse(ctx, d, r, func() (bool, error) {
		if len(w.Handlers) == 0 { // a worker with only projections may have no claims container
			return false, nil
		}
		c, err := w.Claims.ReadPrimary(ctx, r.ClaimID)
		if err != nil || c.IsOfMessage(r.MessageID) {
			return err == nil, err
		}
		claims := []*claim.Claim{c}
		id, err := w.existingID(ctx, r.Formers)
		if id != "" {
			var former *claim.Claim
			if former, err = w.Claims.ReadPrimary(ctx, id); former.IsOfMessage(r.MessageID) {
				return true, err
			}
			claims = append(claims, former)
		}
		r.noteResend(claims)
		return false, err
	})
}
