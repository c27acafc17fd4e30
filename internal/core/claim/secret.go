package claim

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
)

// NewSecret returns a value for Claim.Secret.
func NewSecret() string { return rand.Text() }

// Secret implements message.Owner (C60). It writes the claim only if the write that acquired it has stored no secret,
// as when a step uses the database of another Worker.
func (l *Lease) Secret(ctx context.Context) (string, error) {
	if l.Claim().Secret == "" {
		fresh := NewSecret()
		if err := l.writeWhileValid(ctx, func(c *Claim) { c.Secret = cmp.Or(c.Secret, fresh) }); err != nil {
			return "", fmt.Errorf("save a secret to the claim: %w", err)
		}
	}
	return l.Claim().Secret, nil
}

// Attempted implements message.Owner.
func (l *Lease) Attempted(firstCall int64) bool { return new(l.Claim()).Attempted(firstCall) }

// Attempted reports whether an attempt before the running one may have called the pending step with this FirstCallAt,
// in Unix seconds. A replay may have restarted the key window, so any time since the first attempt counts. An earlier
// time is that of a claim which was lost or forgotten.
func (c *Claim) Attempted(firstCall int64) bool {
	if len(c.Attempts) < 2 || c.Pending.Unrecorded <= 1 && c.Pending.Retries == 0 && c.Run == 1 {
		return false
	}
	return firstCall == c.Pending.FirstCallAt.Unix() || c.Attempts[0].At.Unix() <= firstCall && firstCall <= c.Attempts[len(c.Attempts)-1].At.Unix()
}
