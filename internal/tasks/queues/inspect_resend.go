package queues

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

var uncheckedResend = deadletter.Resend{
	Kind: deadletter.ResendUnchecked,
	Why: "an earlier release may have run its key under a type with another id, and the recorded types cannot rule that out: " +
		"look for the key's effect in the downstream, and discard this message if it is there, or if taskctl list --status FAILED,RUNNING --all shows the key",
}

// refused is what the workers' registered settings show about a message that may have been refused (worker/W17).
type refused struct {
	key        string
	runsAs     string                        // the id of the claim that its replay would use
	claimIDs   []string                      // the ids that it would have had without the refusal
	resendType func(string) decoder.Likeness // nil unless its default type has an id
}

func (r Registered) refused(ctx context.Context, dead delivery.Dead) refused {
	f := refused{key: dead.Text(delivery.PropertyKey)}
	for _, w := range slices.Backward(r.workers) {
		t, err := w.consumer.Decode(ctx, asReceived(dead))
		if err != nil || !slices.Contains(w.Types, t.Type) {
			continue
		}
		if f.resendType = w.consumer.ResendTypes(ctx, asReceived(dead)); w.KeyFunc {
			continue
		}
		if f.key, f.runsAs = t.BusinessKey, t.ExecutionID; t.Refusal != nil {
			f.claimIDs = append(f.claimIDs, decoder.ClaimID(w.Consumer, t.Origin.Type, f.key))
		}
	}
	return f
}

// inspectResend looks for an earlier task with the key of an InvalidMessage that has no claim (deadletter/O15). The
// worker's own check is not enough: it knows no other types, and release 0.8.0 makes none.
func (in *Inspector) inspectResend(ctx context.Context, m *deadletter.Message) (err error) {
	f := in.Registered.refused(ctx, m.Dead)
	if m.DerivedKey = f.key; f.key == "" {
		return nil
	}
	if f.resendType != nil || strings.Contains(m.Description, message.IDInType) {
		if m.Resend, err = in.underOtherType(ctx, f); err != nil {
			return err
		}
	}
	for _, id := range slices.Compact(f.claimIDs) {
		switch c, err := in.readClaim(ctx, id); {
		case err != nil:
			return err
		case c == nil:
		case hasPayloadOf(m.Dead, c):
			m.Resend = deadletter.Resend{Kind: deadletter.ResendFound, Why: worker.ResendAdvice(c, true)}
		case m.Resend.Kind == deadletter.NoResend:
			m.Resend = deadletter.Resend{Kind: deadletter.ResendOrOther, Why: worker.ResendAdvice(c, false)}
		}
	}
	return nil
}

// underOtherType looks for the key's claim under each recorded type that differs from the message's only in its id,
// or is a part of it. A claim without an effect counts too, because its own dead letter or retry can still run.
func (in *Inspector) underOtherType(ctx context.Context, f refused) (deadletter.Resend, error) {
	if f.resendType == nil || in.Scopes == nil {
		return uncheckedResend, nil
	}
	scopes, err := in.Scopes()
	if err != nil {
		return deadletter.Resend{}, err
	}
	var found deadletter.Resend
	recorded := 0
	for _, s := range scopes {
		if s.Consumer != in.Consumer {
			continue
		}
		recorded++
		likeness := f.resendType(s.Type)
		if likeness == decoder.Unlike {
			continue
		}
		switch c, err := in.readClaim(ctx, decoder.ClaimID(s.Consumer, s.Type, f.key)); {
		case err != nil:
			return deadletter.Resend{}, err
		case c == nil:
		case likeness == decoder.PartOf && c.HasTypeFrom() && c.Status == claim.StatusInProgress && slices.Contains(f.claimIDs, f.runsAs):
			found = deadletter.Resend{Kind: deadletter.ResendUnchecked, Why: fmt.Sprintf(
				"a task with this key began under a -type-from that the workers now lack (claim %s, %s), and this may be its only message: "+
					"do not discard it, but deploy that flag again and then replay it", c.ID, c.Status)}
		case likeness == decoder.PartOf && c.ID != f.runsAs && found.Kind == deadletter.NoResend:
			found = deadletter.Resend{Kind: deadletter.ResendUnchecked, Why: fmt.Sprintf(
				"a task with this key exists under a similar type without the id (claim %s, %s): discard this message, unless it is another event", c.ID, c.Status)}
		case likeness == decoder.OtherID && !c.HasTypeFrom(): // with that flag, the operator has declared such types to be different tasks
			return deadletter.Resend{Kind: deadletter.ResendFound, Why: "a task with this key already exists under a type with another id" + worker.DiscardResend(c)}, nil
		}
	}
	if recorded >= registry.MaxScopes && found.Kind == deadletter.NoResend {
		return uncheckedResend, nil
	}
	return found, nil
}
