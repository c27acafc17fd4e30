package queues

import (
	"context"
	"crypto/sha256"
	"encoding/json/jsontext"
	"fmt"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// selectedPayloads describes the dead letters that a replay has selected for one task.
type selectedPayloads struct {
	ids    []string
	first  [sha256.Size]byte // the payloadDigest of the first dead letter
	differ bool              // another dead letter has a different digest
}

// check returns an error if the payloads differ. The order of delivery would then decide which of them runs.
func (p selectedPayloads) check() error {
	if !p.differ {
		return nil
	}
	return fmt.Errorf("the dead letters %s have the same key, but only one payload can run: select one by itself", tasks.SomeOf(p.ids))
}

// payloadsByClaim reads the dead letters that a replay selects, and groups them by claim id. It reads nothing if the
// replay cannot send more than one payload for a task.
func (o *Source) payloadsByClaim(ctx context.Context, a tasks.Action, options deadletter.ReplayOptions) (map[string]selectedPayloads, error) {
	selectsConflicts := len(a.IDs) > 0 || a.Filter.Verdict == deadletter.PayloadConflict || a.OnePayload
	if !options.NewKey || options.Body != nil || !selectsConflicts {
		return nil, nil
	}
	r, err := o.read(ctx, a.Selection)
	if err != nil {
		return nil, err
	}
	found := map[string]selectedPayloads{}
	return found, r.each(ctx, func(m deadletter.Message) error {
		if m.Claim == nil || m.Repairable() != nil && !a.OnePayload || m.HasReplacedPayload && len(a.IDs) == 0 {
			return nil // the replay cannot change this task's payload, or skips m
		}
		p, digest := found[m.ClaimID], payloadDigest(m)
		if p.ids == nil {
			p.first = digest
		}
		p.ids, p.differ = append(p.ids, m.ID), p.differ || digest != p.first
		found[m.ClaimID] = p
		return nil
	})
}

// payloadDigest returns a hash of m's body without JSON white space, or zero if m has the payload of its claim.
func payloadDigest(m deadletter.Message) (digest [sha256.Size]byte) {
	if !m.Repairs(deadletter.ReplayOptions{NewKey: true}) || m.HasRepairedPayload || m.CanStartOver() {
		return digest
	}
	if body := jsontext.Value(m.Body).Clone(); body.Compact() == nil {
		return sha256.Sum256(body)
	}
	return sha256.Sum256(m.Body)
}
