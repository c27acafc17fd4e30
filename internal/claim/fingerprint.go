package claim

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/message"
)

// Fingerprint identifies a task by its type and canonical payload (RFC 8785).
func Fingerprint(taskType string, payload jsontext.Value) (string, error) {
	canonicalPayload, err := message.Canonical(payload)
	if err != nil {
		return "", fmt.Errorf("%w: payload: %w", message.ErrPoison, err)
	}
	return digest(slices.Concat([]byte(taskType), []byte{0}, canonicalPayload)), nil
}

func digest(text []byte) string {
	sum := sha256.Sum256(text)
	const prefix = "sha256:"
	var written [len(prefix) + 2*sha256.Size]byte
	hex.Encode(written[copy(written[:], prefix):], sum[:])
	return string(written[:])
}

// Matches reports whether the claim was created for this task type and payload.
func (c *Claim) Matches(taskType string, payload jsontext.Value) bool {
	fingerprint, err := Fingerprint(taskType, payload)
	return err == nil && fingerprint == c.Fingerprint && message.SameDigits(c.Digits, message.Digits(payload))
}
