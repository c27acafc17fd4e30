package worker

import (
	"context"
	"encoding/json/jsontext"
	"fmt"
	"log/slog"
	"strings"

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
	Key         string
	Formers     Formers
	Payload     jsontext.Value // as a claim's fingerprint covers it
}

// noteResend puts the advice on another message's claim first, because a repair would run a resend under another key.
// A claim may be nil.
func (r *Refusal) noteResend(claims []*claim.Claim) {
	var other *claim.Claim
	for _, c := range claims {
		switch {
		case c == nil, c.AwaitsMessage():
		case c.Matches("", r.Payload), c.Replaced(r.Payload):
			cause, _, _ := strings.Cut(r.Description, ", so ")
			r.Description = ResendAdvice(c, true) + message.RejectedBecause + cause
			return
		default:
			other = c
		}
	}
	if other != nil {
		r.Description = message.Line(ResendAdvice(other, false) + message.RejectedBecause + r.Description)
	}
}

// ResendAdvice is the advice on a refused message whose key has the claim c.
func ResendAdvice(c *claim.Claim, samePayload bool) string {
	if samePayload {
		return message.SamePayload + DiscardResend(c)
	}
	return fmt.Sprintf("%s (claim %s, %s): compare the two in the producer's records or the downstream, and discard this message if it is a resend%s; "+
		"repair or replay it only if it is a separate event", message.OtherPayload, c.ID, c.Status, unfinished(c))
}

// DiscardResend names the claim of which a message is probably a resend, and advises a discard. It follows a clause.
func DiscardResend(c *claim.Claim) string {
	return fmt.Sprintf(" (claim %s, %s): discard this message%s; only if it is a separate event, have the producer send it again with a key of its own",
		c.ID, c.Status, unfinished(c))
}

func unfinished(c *claim.Claim) string {
	if c.Status == claim.StatusFailed {
		return ", but that task has failed, so its original dead letter still needs attention"
	}
	return ""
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
		w.reportNotRun(ctx, slog.LevelWarn, "", d, s, message.Line(err.Error()))
		return s.WithResult(false, err), true
	case ok:
		return delivery.Settlement{}, false
	}
	s := delivery.Reject(message.InvalidMessage, r.Description)
	s.Claim = d.RepairedClaim()
	w.reportNotRun(ctx, slog.LevelWarn, "", d, s, r.Description)
	return s, true
}

// refuseTask is Refuse for a handler's message. r may be nil.
func (w *Worker) refuseTask(ctx context.Context, d delivery.Delivery, r *Refusal) (s delivery.Settlement, refused bool) {
	if r == nil {
		return delivery.Settlement{}, false
	}
	s, refused = w.Refuse(ctx, d, r, func() (bool, error) {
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
	if s.Action == delivery.DeadLetter {
		s.Key = r.Key
	}
	return s, refused
}
