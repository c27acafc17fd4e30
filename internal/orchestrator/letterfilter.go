package orchestrator

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// LetterFilter selects dead letters. All given fields must match.
type LetterFilter struct {
	Type       string    `json:"type,omitzero"`
	Reason     string    `json:"reason,omitzero"`
	Cause      string    `json:"cause,omitzero"`
	Verdict    Verdict   `json:"verdict,omitzero"`
	Since      time.Time `json:"since,omitzero"` // enqueued at or after
	Until      time.Time `json:"until,omitzero"` // enqueued before
	Unreadable bool      `json:"unreadable,omitzero"`
	Sequences  []int64   `json:"sequences,omitzero"` // an empty list matches nothing
}

// UnmarshalJSON rejects a field that is present but empty. It would otherwise be ignored,
// and a caller's unset variable would select every dead letter.
func (f *LetterFilter) UnmarshalJSON(text []byte) error {
	var fields map[string]jsontext.Value
	if err := json.Unmarshal(text, &fields); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if value := fields[name]; value.Kind() == 'n' || string(value) == `""` {
			return EmptyFilter(name)
		}
	}
	type plain LetterFilter
	return json.Unmarshal(text, (*plain)(f), json.RejectUnknownMembers(true))
}

// EmptyFilter rejects a filter field that is present but empty.
func EmptyFilter(name string) error {
	return Rejection{InvalidArgument, fmt.Sprintf("%+.64q is empty: give it a value, or omit it to match any", name)}
}

// Check validates the filter.
func (f *LetterFilter) Check() error {
	switch {
	case f.Verdict != "" && !slices.Contains(verdicts, f.Verdict):
		return Rejection{InvalidArgument, fmt.Sprintf("unknown verdict %+.64q: use one of %q", f.Verdict, verdicts)}
	case len(f.Sequences) > MaxBulk:
		return Rejection{InvalidArgument, fmt.Sprintf("the filter has %d sequences: give at most %d", len(f.Sequences), MaxBulk)}
	}
	return nil
}

// matchesMessage checks everything but the verdict.
func (f *LetterFilter) matchesMessage(l *Letter) bool {
	return (f.Type == "" || f.Type == l.Type) && (f.Reason == "" || f.Reason == l.Reason) && (f.Cause == "" || f.Cause == l.Cause) &&
		!l.EnqueuedAt.Before(f.Since) && (f.Until.IsZero() || l.EnqueuedAt.Before(f.Until)) &&
		(!f.Unreadable || l.ExecutionID == "") && (f.Sequences == nil || slices.Contains(f.Sequences, l.Sequence))
}
