package deadletter

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// Filter selects dead letters. All given fields must match.
type Filter wire.Filter

// EmptyFieldError names a filter field that is present but empty.
type EmptyFieldError string

func (e EmptyFieldError) Error() string {
	return fmt.Sprintf("%+.64q is empty: give it a value, or omit it to match any", string(e))
}

// UnmarshalJSON rejects a filter field that is present but empty. If such a field were ignored, an unset variable
// in a caller's script would select every dead letter.
func (f *Filter) UnmarshalJSON(text []byte) error {
	var fields map[string]jsontext.Value
	if err := json.Unmarshal(text, &fields); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if value := fields[name]; value.Kind() == 'n' || string(value) == `""` {
			return EmptyFieldError(name)
		}
	}
	return json.Unmarshal(text, (*wire.Filter)(f), json.RejectUnknownMembers(true))
}

// Matches reports whether d matches the filter. It ignores IDs, and also Key and Verdict, which would need reads
// from Cosmos DB. taskType is empty if the message is unreadable.
func (f Filter) Matches(d delivery.Dead, taskType string) bool {
	return (f.Type == "" || f.Type == taskType) && (!f.Unreadable || taskType == "") &&
		(f.Reason == "" || f.Reason == ReasonOf(d)) && (f.Cause == "" || f.matchesCause(causeOf(d.Description))) &&
		!d.EnqueuedAt.Before(f.Since) && (f.Until.IsZero() || d.EnqueuedAt.Before(f.Until)) &&
		(f.Sequences == nil || slices.Contains(f.Sequences, d.Sequence))
}

// matchesCause reports whether f.Cause is the given cause, or a full description that causeOf reduces to it.
func (f Filter) matchesCause(cause string) bool { return f.Cause == cause || causeOf(f.Cause) == cause }

// MatchesKey reports whether the filter accepts the key of a message of an existing queue. The key of a
// CloudEvent or an Event Grid event has the form "source id", and f.Key may be just the id.
func (f Filter) MatchesKey(key string) bool {
	source, id, scoped := strings.Cut(key, " ")
	return f.Key == "" || f.Key == key || scoped && f.Key == id && strings.ContainsAny(source, "/:") && claim.ChildIDOf(key) == ""
}

// MatchesVerdict reports whether the filter accepts the verdict v.
func (f Filter) MatchesVerdict(v Verdict) bool { return f.Verdict == "" || f.Verdict == v }

// Replays reports whether a bulk replay includes dead letters with verdict v. It includes only those that cannot repeat
// an effect (deadletter/O6). The verdict HandlerChanged qualifies only if the filter selects by ID, sequence number,
// reason or verdict. That counts as the operator's statement that the previous handler is deployed again.
func (f Filter) Replays(v Verdict) bool { return v == Safe || v == HandlerChanged && f.explicit() }

// Discards reports whether a bulk discard includes a dead letter with verdict v. needsCheck means that the task may
// have had an effect, of which the dead letter may be the last trace. Such a dead letter is included only if the filter
// selects it by ID, sequence number, reason or verdict. Selecting by the verdict Safe is not enough, because "safe"
// suggests to the operator that no check is needed.
func (f Filter) Discards(v Verdict, needsCheck bool) bool {
	return !needsCheck || f.NamesFailure() || v != Safe && f.explicit()
}

// NamesFailure reports whether the filter selects by ID, sequence number or dead-letter reason.
func (f Filter) NamesFailure() bool { return f.Reason != "" || f.Sequences != nil || f.IDs != nil }

// explicit reports whether the filter selects by ID, sequence number, dead-letter reason or verdict.
func (f Filter) explicit() bool { return f.Verdict != "" || f.NamesFailure() }

// identifier matches the words that differ from task to task: those with a digit or an @. It also matches the start
// of an HTTP status such as "404 Not Found", so that causeOf can leave the status unchanged.
var identifier = regexp.MustCompile(`\b[1-5]\d\d [A-Z][A-Za-z]|[\w.+-]*[\d@][\w.@+-]*`)

// causeOf replaces the IDs, numbers and addresses in an error description with "#", so that failures with the same
// cause have the same text.
func causeOf(description string) string {
	cause := identifier.ReplaceAllStringFunc(message.Line(description), func(word string) string {
		if strings.Contains(word, " ") {
			return word
		}
		return "#"
	})
	return cmp.Or(fmt.Sprintf("%.160s", cause), "no description")
}
