package deadletter

import (
	"fmt"
	"regexp"
	"strconv"

	"oneeffect/internal/core/delivery"
)

// ID identifies a dead letter in the form that an operator reads and types, such as "17-4f2a": its sequence number
// and the start of its digest.
type ID struct {
	Sequence int64
	Check    string // the first four hex digits of Ref.Digest; if empty, any message with this sequence number matches
}

// IDOf returns the ID of a dead letter.
func IDOf(r delivery.Ref) ID { return ID{r.Sequence, fmt.Sprintf("%x", r.Digest[:2])} }

var idPattern = regexp.MustCompile(`^(\d+)(?:-([0-9a-f]{4}))?$`)

// InvalidIDError reports a text that is neither an ID nor a sequence number.
type InvalidIDError string

func (e InvalidIDError) Error() string {
	return fmt.Sprintf("%+.64q is not the ID of a dead letter: copy one from a list, such as 17-4f2a", string(e))
}

// ParseID parses a dead letter's ID, such as "17-4f2a", or its sequence number alone, such as "17".
func ParseID(text string) (ID, error) {
	if parts := idPattern.FindStringSubmatch(text); parts != nil {
		if sequence, err := strconv.ParseInt(parts[1], 10, 64); err == nil {
			return ID{sequence, parts[2]}, nil
		}
	}
	return ID{}, InvalidIDError(text)
}

func (id ID) String() string {
	if id.Check == "" {
		return strconv.FormatInt(id.Sequence, 10)
	}
	return fmt.Sprintf("%d-%s", id.Sequence, id.Check)
}

// IDs is a selection of dead letters of one queue, by their sequence numbers.
type IDs map[int64][]ID

// Add adds an ID to the selection.
func (s IDs) Add(id ID) { s[id.Sequence] = append(s[id.Sequence], id) }

// Has reports whether d is selected. It returns a ReusedError if a selected ID has d's sequence number but
// belongs to another message.
func (s IDs) Has(d delivery.Dead) (bool, error) {
	for _, id := range s[d.Sequence] {
		if id.Check != "" && id != IDOf(d.Ref()) {
			return false, ReusedError(id)
		}
	}
	return len(s[d.Sequence]) > 0, nil
}

// ReusedError reports that the sequence number in an ID now belongs to another message.
type ReusedError ID

func (e ReusedError) Error() string {
	return fmt.Sprintf("dead letter %s is not in this queue, and number %d is another message, so the request was rejected: "+
		"the queue was recreated or has failed over, or the ID is from another queue", ID(e), e.Sequence)
}
