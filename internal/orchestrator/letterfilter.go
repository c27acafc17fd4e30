package orchestrator

import (
	"fmt"
	"maps"
	"net/http"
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
			return emptyFilter(name)
		}
	}
	type plain LetterFilter
	return json.Unmarshal(text, (*plain)(f), json.RejectUnknownMembers(true))
}

func emptyFilter(name string) problem {
	return problem{InvalidRequest, fmt.Sprintf("%+.64q is empty: give it a value, or omit it to match any", name)}
}

// letterParameters are the filters that need only the message.
var letterParameters = []string{"type", "reason", "cause", "since", "until", "unreadable"}

func letterFilterOf(r *http.Request) (f LetterFilter, err error) {
	query := r.URL.Query()
	for name, values := range query {
		if len(values) > 1 {
			return f, problem{InvalidRequest, name + " is repeated: give one value"}
		}
		if values[0] == "" {
			return f, emptyFilter(name)
		}
	}
	f = LetterFilter{Type: query.Get("type"), Reason: query.Get("reason"), Cause: query.Get("cause"), Verdict: Verdict(query.Get("verdict"))}
	if f.Since, err = parseTime("since", query.Get("since")); err != nil {
		return f, err
	}
	if f.Until, err = parseTime("until", query.Get("until")); err != nil {
		return f, err
	}
	if f.Unreadable, err = boolean(r, "unreadable"); err != nil {
		return f, err
	}
	return f, f.check()
}

func (f *LetterFilter) check() error {
	switch {
	case f.Verdict != "" && !slices.Contains(verdicts, f.Verdict):
		return problem{InvalidRequest, fmt.Sprintf("unknown verdict %+.64q: use one of %q", f.Verdict, verdicts)}
	case len(f.Sequences) > maxBulk:
		return problem{InvalidRequest, fmt.Sprintf("the filter has %d sequences: give at most %d", len(f.Sequences), maxBulk)}
	}
	return nil
}

// matchesMessage checks everything but the verdict.
func (f *LetterFilter) matchesMessage(l *Letter) bool {
	return (f.Type == "" || f.Type == l.Type) && (f.Reason == "" || f.Reason == l.Reason) && (f.Cause == "" || f.Cause == l.Cause) &&
		!l.EnqueuedAt.Before(f.Since) && (f.Until.IsZero() || l.EnqueuedAt.Before(f.Until)) &&
		(!f.Unreadable || l.ExecutionID == "") && (f.Sequences == nil || slices.Contains(f.Sequences, l.Sequence))
}
