package deadletter

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"oneeffect/internal/delivery"
)

// ID names one dead letter, as in "17-4f2a". Sequence numbers restart when a queue is recreated
// or fails over, so the number is followed by a check value of the message.
type ID struct {
	Sequence int64
	Check    string // empty in a bare number, which names whichever message has it
}

// IDOf returns the ID of a dead letter.
func IDOf(d delivery.Dead) ID {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%d %q ", d.EnqueuedAt.UnixMilli(), d.MessageID) // a hash accepts every write
	_, _ = h.Write(d.Body)
	return ID{d.Sequence, fmt.Sprintf("%x", h.Sum(nil)[:2])}
}

var idPattern = regexp.MustCompile(`^(\d+)(?:-([0-9a-f]{4}))?$`)

// InvalidIDError is text that is neither an ID nor a sequence number.
type InvalidIDError string

func (e InvalidIDError) Error() string {
	return fmt.Sprintf("%+.64q is not the ID of a dead letter: copy one from a list, such as 17-4f2a", string(e))
}

// ParseID reads an ID or a bare sequence number.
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

// Has reports whether d is selected. The error is a ReusedError if an ID has its number, but
// names another message.
func (s IDs) Has(d delivery.Dead) (bool, error) {
	for _, id := range s[d.Sequence] {
		if id.Check != "" && id != IDOf(d) {
			return false, ReusedError(id)
		}
	}
	return len(s[d.Sequence]) > 0, nil
}

// ReusedError is an ID whose sequence number belongs to another message.
type ReusedError ID

func (e ReusedError) Error() string {
	return fmt.Sprintf("dead letter %s is not in this queue, and number %d is another message, so the request was rejected: "+
		"the queue was recreated or has failed over, or the ID is from another queue", ID(e), e.Sequence)
}

// Present returns the sequence numbers of those dead letters that are still in the queue, in order.
func Present(ctx context.Context, q Queue, ids []ID) (sequences []int64, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	wanted := map[ID]bool{}
	first, last := ids[0].Sequence, ids[0].Sequence
	for _, id := range ids {
		wanted[id], first, last = true, min(first, id.Sequence), max(last, id.Sequence)
	}
	for page, err := range Pages(ctx, q, first) {
		if err != nil {
			return nil, err
		}
		for _, d := range page {
			if wanted[IDOf(d)] {
				sequences = append(sequences, d.Sequence)
			}
		}
		if page[len(page)-1].Sequence >= last {
			break
		}
	}
	slices.Sort(sequences)
	return sequences, nil
}
