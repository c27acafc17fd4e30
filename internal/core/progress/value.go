package progress

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
)

// MaxValue limits a value, in bytes of JSON.
const MaxValue = 1 << 10

// Update is what one or more calls of Reporter.Set change in a claim. An empty field changes nothing.
type Update struct {
	Value   string // JSON
	Warning string // why a value was dropped; it never quotes the value, which may be personal data
}

// Then returns the combined effect of u and a later update.
func (u Update) Then(later Update) Update {
	return Update{Value: cmp.Or(later.Value, u.Value), Warning: cmp.Or(later.Warning, u.Warning)}
}

// encode returns an update with either the value or a warning (P1).
func encode(value any) (u Update) {
	defer func() {
		if recover() != nil {
			u = invalid("a method of %T panicked: correct it", value)
		}
	}()
	encoded, err := json.Marshal(value)
	text := jsontext.Value(encoded)
	// Format also rejects what encoding/json lets through and the claim's encoder would not, such as invalid UTF-8.
	if err != nil || text.Format() != nil {
		return invalid("its %T cannot be encoded as JSON: pass text, numbers or a struct of them", value)
	}
	if len(text) > MaxValue {
		return invalid("its JSON has %d bytes: pass at most %d", len(text), MaxValue)
	}
	return Update{Value: string(text)}
}

func invalid(format string, args ...any) Update {
	return Update{Warning: "a value of SetProgress was not stored, because " + fmt.Sprintf(format, args...)}
}
