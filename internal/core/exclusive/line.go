package exclusive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
)

// Position is when and where a task's first message was enqueued.
type Position struct {
	At     int64  `json:"at"`           // in Unix milliseconds
	Seq    int64  `json:"seq,omitzero"` // the original's sequence number; zero if the task has none, like a child
	Source string `json:"in,omitzero"`  // the Source.Name of that original
}

// before compares sequence numbers if both are of one entity, and otherwise times. A lower number with a later time is of
// a recreated entity.
func (p Position) before(o Position) bool {
	if p.Seq > 0 && p.Source == o.Source {
		return p.Seq < o.Seq && p.At <= o.At || p.Seq > o.Seq && p.At < o.At
	}
	return p.At < o.At || p.At == o.At && p.Source < o.Source
}

// String returns the value of delivery.PropertyPosition.
func (p Position) String() string { return fmt.Sprint(p.At, " ", p.Seq, " ", p.Source) }

// carriedPosition returns the position of a message that is not an original.
func carriedPosition(d *delivery.Delivery) (p Position) {
	_, err := fmt.Sscan(d.Text(delivery.PropertyPosition), &p.At, &p.Seq, &p.Source)
	if err != nil || p.Seq < 1 || len(p.Source) != sourceNameLength {
		return Position{At: d.FirstEnqueuedAt.UnixMilli()}
	}
	return p
}

// Entry is one message's place in the line of its key, or stands for a page of such entries. It never changes.
type Entry struct {
	Position          // for a page, that of its first entry
	Task     string   `json:"task,omitzero"`     // the claim id that the message has under the present settings
	Formers  []string `json:"formers,omitempty"` // the ids under which its claim may exist instead (worker/W8)

	Page  string `json:"page,omitzero"`  // the page's id
	Until int64  `json:"until,omitzero"` // At of the page's last entry

	claimID string // set only in a task's own entry, once its claim is known; it differs from Task if that has a former id
}

// owns reports whether o is an entry of the same task. One that was entered under earlier settings has its claim's id.
func (e Entry) owns(o Entry) bool { return o.Task == e.Task || o.Task == e.claimID && !isPage(o) }

// precedes is before, with ties decided by the task. Only the first message in a room looks at its line, so both must agree.
func (e Entry) precedes(o Entry) bool {
	return e.before(o.Position) || e.Position == o.Position && e.Task < o.Task
}

func isPage(e Entry) bool { return e.Page != "" }

// Pages stores the far parts of long lines, because the cost of a write grows with its item. A page never changes. It is
// written before an item refers to it, and expires after the last of its tasks could have run.
type Pages interface {
	// ReadPage reads from the primary replica. A page that does not exist is empty.
	ReadPage(ctx context.Context, id string) ([]Entry, error)
	CreatePage(ctx context.Context, id string, entries []Entry) error
	DeletePage(ctx context.Context, id string) error
}

// pageSize is the number of entries in a page. An item has about twice as many at most, and one for each page.
const pageSize = 32

// hasEntered reports whether the original at p has been entered, although it may since have left the line.
func (i *Item) hasEntered(p Position) bool {
	return slices.ContainsFunc(i.Through, func(t Position) bool { return t.Source == p.Source && p.Seq <= t.Seq && p.At <= t.At })
}

// find returns the index of the task's earliest entry (O7), or of the page that should have it, or -1.
func (i *Item) find(own Entry) int {
	at := slices.IndexFunc(i.Line, own.owns)
	if at >= 0 || own.Seq > 0 && !i.hasEntered(own.Position) {
		return at
	}
	return i.findPage(own.Position)
}

// findPage returns the index of the page that should have the entry at p, or -1.
func (i *Item) findPage(p Position) int {
	for at, e := range slices.Backward(i.Line) {
		if isPage(e) && !p.before(e.Position) && p.At <= e.Until {
			return at
		}
	}
	return -1
}

// Ahead returns how many entries precede the one at the given index.
func (i *Item) Ahead(index int) (n int) {
	for _, e := range i.Line[:index] {
		if n++; isPage(e) {
			n += pageSize - 1
		}
	}
	return n
}

func (i *Item) insert(e Entry) {
	at := len(i.Line)
	for at > 0 && e.precedes(i.Line[at-1]) {
		at--
	}
	i.Line = slices.Insert(i.Line, at, e)
}

// A draft is the next version of a key's item.
type draft struct {
	Item
	key      string
	changed  bool     // it differs from the stored version
	unpacked []string // the pages that it no longer refers to
}

func newDraft(key string, stored Item, now time.Time) *draft {
	stored.Line, stored.Through = slices.Clone(stored.Line), slices.Clone(stored.Through)
	if stored.ETag == "" {
		stored.Since = now
	}
	return &draft{Item: stored, key: key}
}

// enterOriginals adds those originals of one source that no write has entered yet. They must be all that are left up to the
// last of them, in their order (O3).
func (d *draft) enterOriginals(originals []Entry) {
	for _, e := range originals {
		if d.hasEntered(e.Position) {
			continue
		}
		d.insert(e) // even the holder's, which may have failed, and returns as a replay
		d.Through = append(slices.DeleteFunc(d.Through, func(t Position) bool { return t.Source == e.Source }), e.Position)
		d.changed = true
	}
}

// enter adds a task that the line lacks, and reports whether it did.
func (d *draft) enter(own Entry) bool {
	if d.find(own) >= 0 {
		return false
	}
	d.insert(own)
	d.changed = true
	return true
}

// unpack replaces the entry of a page by that page's entries. If another worker has deleted the page, it has also changed
// the item, so the draft cannot be saved.
func (k *Keys) unpack(ctx context.Context, d *draft, index int) error {
	id := d.Line[index].Page
	entries, err := k.Pages.ReadPage(ctx, id)
	if err == nil {
		d.Line, d.unpacked, d.changed = slices.Replace(d.Line, index, index+1, entries...), append(d.unpacked, id), true
	}
	return err
}

// save writes a draft conditionally, after it has moved a long tail into pages.
func (k *Keys) save(ctx context.Context, d *draft) (err error) {
	tail := len(d.Line)
	for tail > 0 && !isPage(d.Line[tail-1]) {
		tail--
	}
	if tail == 0 {
		tail = pageSize
	}
	for ; len(d.Line)-tail >= pageSize; tail++ {
		entries := d.Line[tail : tail+pageSize]
		page := Entry{Position: entries[0].Position, Page: claim.Nonce(), Until: entries[pageSize-1].At}
		if err := k.Pages.CreatePage(ctx, page.Page, entries); err != nil {
			return err
		}
		d.Line = slices.Replace(d.Line, tail, tail+pageSize, page)
	}
	if d.ETag, err = k.Store.Write(ctx, d.key, d.Item); err != nil {
		return err
	}
	for _, id := range d.unpacked {
		_ = k.Pages.DeletePage(ctx, id) // otherwise it expires
	}
	return nil
}
