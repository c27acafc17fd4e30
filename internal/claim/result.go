package claim

import (
	"fmt"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/message"
)

// Result is the result of a task. It is stored before it is published.
type Result struct {
	Ref     string         `json:"ref"`
	Digest  string         `json:"digest"` // sha256:… over the canonical form of {ref, value, omitted}
	Value   jsontext.Value `json:"value,omitzero"`
	Omitted string         `json:"omitted,omitzero"` // instead of a value that is too large: its digest, sha256:…
}

// MaxValue is the largest value that is kept in a claim; of a larger one the
// digest is.
const MaxValue = 64 << 10

// MaxStepValue is the largest value of one step that is kept for the steps after it.
const MaxStepValue = 16 << 10

// NewResult canonicalises and digests what a downstream gave. omitted is the
// digest of what the caller itself found too large to hand over.
func NewResult(ref string, value jsontext.Value, omitted string) (Result, error) {
	r := Result{Ref: ref, Value: value, Omitted: omitted}
	var whole []byte
	if value != nil {
		var err error
		if whole, err = message.Canonical(value); err != nil {
			return Result{}, fmt.Errorf("hash the result: %w", err)
		}
	}
	if len(value) > MaxValue {
		r.Value, r.Omitted, whole = nil, digest(whole), nil
	}
	stored, err := r.canonical(whole)
	if err != nil {
		return Result{}, fmt.Errorf("hash the result: %w", err)
	}
	r.Digest = digest(stored)
	return r, nil
}

// canonical is the canonical form of {ref, value, omitted}, given that of the value:
// members rise, and those that are missing are left out.
func (r *Result) canonical(value []byte) (text []byte, err error) {
	text = append(make([]byte, 0, len(`{"ref":"","value":}`)+len(r.Ref)+len(value)), '{')
	if r.Omitted != "" {
		text = append(text, `"omitted":`...)
		if text, err = jsontext.AppendQuote(text, r.Omitted); err != nil {
			return nil, err
		}
		text = append(text, ',')
	}
	text = append(text, `"ref":`...)
	if text, err = jsontext.AppendQuote(text, r.Ref); err != nil {
		return nil, err
	}
	if value != nil {
		text = append(append(text, `,"value":`...), value...)
	}
	return append(text, '}'), nil
}
