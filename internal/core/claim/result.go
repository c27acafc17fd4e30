package claim

import (
	"encoding/json/jsontext"
	"fmt"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Result is the result of a task. It is stored before it is published.
type Result struct {
	Ref     string         `json:"ref"`              // the id or URL of the effect, if the handler reports one
	Digest  string         `json:"digest"`           // sha256:… over the canonical form of {ref, value, omitted}
	Value   jsontext.Value `json:"value,omitzero"`   // the handler's result as JSON, up to MaxValue bytes
	Omitted string         `json:"omitted,omitzero"` // sha256:… of a value that is too large to store
}

// MaxValue is the largest result value that a claim stores. A larger one is replaced by its digest.
const MaxValue = 64 << 10

// MaxValuePerStep returns how many result bytes a claim can store for each of a handler's declared steps. For a
// workflow this is an average, because the results of all its steps share one size limit.
func MaxValuePerStep(h *handler.Handler) int {
	if h.Workflow == nil {
		return MaxValue
	}
	return min(MaxValue, (MaxValue+journal.MaxValues)/max(len(h.Steps), 1))
}

// NewResult returns a Result with its digest. If the handler has already dropped the value because it is too
// large, omitted is the digest of that value.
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

// canonical returns the canonical JSON of {ref, value, omitted}: the fields are sorted, and empty ones are left
// out. Its argument is the value, already in canonical form.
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
