package disk

import (
	"errors"
	"fmt"
	"os"
)

// cleaner tracks how far the oldest segment has been compacted.
type cleaner struct {
	offset  int64  // file offset of the next group of records to read
	content []byte // the group of records that is being compacted
	rest    []byte // the records of the current group that are not yet examined
	debt    int64  // bytes that compaction must still examine before the next write; see haste
}

// haste is the speed of compaction: for each new byte written, it examines this many bytes of the oldest segment. It
// frees only those that are obsolete. At a speed of 4, it keeps up with writes if at least a quarter of the segment is
// obsolete. A speed of 2 would let the log grow unless half were obsolete.
const haste = 4

// clean performs one step of compaction if the log has too much obsolete data. The argument "written" is the size of
// the next group of records. clean examines haste times as many bytes of the oldest segment, and copies their live
// records to l.front, which is written with that group. It reports whether the segment can be deleted once the group is
// on disk.
//
// A record is copied only if the index still points to it, so deleted or overwritten values never reappear.
func (l *log) clean(written int64) (released bool, err error) {
	c := &l.cleaner
	if !l.overgrown() {
		c.debt = 0
		return false, nil
	}
	g := l.segments[0]
	for c.debt += haste * written; c.debt > 0; {
		if len(c.rest) == 0 {
			if c.offset >= g.size {
				l.front = appendOldest(l.front, l.segments[1].number)
				return true, nil
			}
			if err := c.enter(g); err != nil {
				return false, fmt.Errorf("compact %s: %w", g.path, err)
			}
			continue
		}
		r, after, err := nextRecord(c.rest)
		if err != nil {
			return false, fmt.Errorf("compact %s: %w", g.path, err)
		}
		size := len(c.rest) - len(after)
		if r.kind == recordPut && l.index.has(r.bucket, r.key, r.place(g, c.offset-int64(len(after)))) {
			l.front = append(l.front, c.rest[:size]...)
		}
		c.rest = after
		c.debt -= int64(size)
	}
	return false, nil
}

// overgrown reports whether the log contains enough obsolete data to need compaction.
func (l *log) overgrown() bool {
	return len(l.segments) > 1 && l.total > max(fewSegments*l.medium.segment, 2*l.index.live)
}

// tidy compacts whole segments until the log no longer holds too much obsolete data. It runs when the log is opened.
// Normal compaction advances a little with each write, and its progress is not persisted. Without tidy, a log that is
// only ever open for a short time would never finish compacting a segment, and would keep growing.
func (l *log) tidy() error {
	for l.overgrown() {
		l.cleaner.debt = l.segments[0].size
		if err := l.write(nil); err != nil {
			return err
		}
	}
	return nil
}

// enter reads the next group of records from segment g and verifies its checksums. Without that check, compaction would
// copy corrupt records and give them a valid checksum, which would hide the damage.
func (c *cleaner) enter(g *segment) error {
	var head [groupSize]byte
	if _, err := g.file.ReadAt(head[:], c.offset); err != nil {
		return err
	}
	_, size, _, ok := g.readGroupHead(head[:])
	if !ok || int64(size) > g.size-c.offset-groupSize {
		return errRotten
	}
	if whole := groupSize + int(size); cap(c.content) < whole {
		c.content = make([]byte, whole)
	}
	c.content = c.content[:groupSize+size]
	if _, err := g.file.ReadAt(c.content, c.offset); err != nil {
		return err
	}
	number, _, _, _ := g.readGroupHead(c.content)
	if c.rest, ok = g.groupAt(c.content, number); !ok {
		return errRotten
	}
	c.offset += int64(len(c.content))
	c.debt -= groupSize
	return nil
}

var errRotten = errors.New("previously written data is missing or corrupt")

// release removes the oldest segment from the log and deletes its file.
func (l *log) release() error {
	g := l.segments[0]
	l.segments = l.segments[1:]
	l.total -= g.size
	l.cleaner = cleaner{offset: headSize, debt: l.cleaner.debt}
	return errors.Join(g.file.Close(), os.Remove(g.path))
}
