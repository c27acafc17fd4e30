package evidence

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/v2"
	"fmt"

	"oneeffect/internal/message"
)

// seal sets r.Hash and returns the record's line: its canonical JSON, including the hash.
func seal(r *Record) ([]byte, error) {
	r.Hash = ""
	bytes, err := canonical(r)
	if err != nil {
		return nil, err
	}
	r.Hash = digest(bytes)
	return canonical(r)
}

func canonical(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode: %w", err)
	}
	return message.Canonical(text)
}

func digest(bytes []byte) string {
	sum := sha256.Sum256(bytes)
	return "sha256:" + hex.EncodeToString(sum[:])
}
