package disk

import (
	"errors"
	"fmt"
	"os"
)

const (
	// segmentSize is the size in bytes at which a new segment is started.
	segmentSize = 64 << 20
	// ahead is the number of zero bytes written past the end of the log, so that most later writes overwrite existing
	// blocks. Overwriting costs the file system half the time and work of extending the file.
	ahead = 1 << 20
	// fewSegments is the log size, in segments, up to which the log is never compacted.
	fewSegments = 4
	// lockName is the name of the lock file in the data directory.
	lockName = "lock"
)

// medium holds the file operations and sizes that a log uses, so that tests can replace them.
type medium struct {
	open       opener
	syncFolder func(path string) error // makes new directory entries durable
	segment    int64                   // size in bytes at which a new segment is started
	ahead      int                     // zero bytes to preallocate when a group of records extends the file
}

// files returns the medium that uses the real file system. Tests may substitute another.
func files() medium { return medium{openFile, syncFolder, segmentSize, ahead} }

// log is the set of segment files and their index. It is not safe for concurrent use.
type log struct {
	folder string
	schema string
	medium medium
	lock   *os.File

	segments []*segment // oldest first; writes go to the last one
	total    int64      // combined size of the segments in bytes
	next     uint64     // sequence number of the next group of records
	index    index
	cleaner  cleaner
	zeros    []byte
	front    []byte // header of the group being written, then the records copied by compaction
}

// write appends records as one group and returns once they are on disk.
func (l *log) write(records []byte) error {
	if err := l.turn(); err != nil {
		return err
	}
	l.front = append(l.front[:0], make([]byte, groupSize)...)
	released, err := l.clean(int64(groupSize + len(records)))
	if err != nil {
		return err
	}
	anew := l.front[groupSize:]
	if len(anew)+len(records) > maxRecords {
		return fmt.Errorf("%d bytes exceed the size limit of a commit group", len(anew)+len(records))
	}
	g := l.active()
	g.groupHead(l.front, l.next, anew, records)
	at := g.size
	grows := at+int64(len(l.front)+len(records)) > g.taken
	for _, part := range [][]byte{l.front, records} {
		if err := g.append(part); err != nil {
			return err
		}
	}
	if grows {
		n, _ := g.file.WriteAt(l.zeros, g.size) // preallocation is best effort: if the disk is full, a later write reports it
		g.taken += int64(n)
	}
	if err := g.file.Sync(); err != nil {
		return err
	}
	l.total += g.size - at
	l.next++
	if err := errors.Join(l.apply(g, at+groupSize, anew), l.apply(g, at+int64(len(l.front)), records)); err != nil {
		return err
	}
	if cap(l.front) > maxSpare {
		l.front = nil
	}
	if released {
		return l.release()
	}
	return nil
}

func (l *log) active() *segment { return l.segments[len(l.segments)-1] }

// turn starts a new segment if the active one is full.
func (l *log) turn() error {
	g := l.active()
	if g.size < l.medium.segment {
		return nil
	}
	if err := g.cut(g.size); err != nil {
		return err
	}
	return l.begin(g.number+1, l.segments[0].number)
}

// begin creates a segment file and makes it the active segment.
func (l *log) begin(number, oldest uint32) error {
	g := &segment{number: number, oldest: oldest, first: l.next, schema: l.schema, path: l.path(number)}
	if err := g.make(l.medium.open); err != nil {
		return err
	}
	l.segments = append(l.segments, g)
	l.total += g.size
	return l.medium.syncFolder(l.folder)
}

// apply updates the index from records, which are stored at offset in segment g.
func (l *log) apply(g *segment, offset int64, records []byte) error {
	for rest := records; len(rest) > 0; {
		r, after, err := nextRecord(rest)
		if err != nil {
			return err
		}
		switch r.kind {
		case recordPut:
			l.index.put(r.bucket, r.key, r.place(g, offset+int64(len(records)-len(after))))
		case recordDelete:
			l.index.delete(r.bucket, r.key)
		case recordDrop:
			l.index.drop(r.bucket)
		}
		rest = after
	}
	return nil
}

// place returns the location of the record's value, given the offset at which the record ends. The value is
// always the last field.
func (r *record) place(g *segment, end int64) place {
	return place{segment: g.number, offset: uint32(end - int64(len(r.value))), size: uint32(len(r.value))}
}

// load calls visit for every live key and its value, sorted by bucket and then by key.
func (l *log) load(visit func(bucket string, key, value []byte) error) error {
	w := window{segments: l.segments}
	return l.index.each(func(bucket, key string, p place) error {
		value, err := w.read(p)
		if err != nil {
			return fmt.Errorf("read %s: %w", l.folder, err)
		}
		return visit(bucket, []byte(key), value)
	})
}

// close closes all files. If "whole" is true, it first appends an empty group of records. That group proves that the
// write before it finished, so recovery treats damage there as corruption, not as an interrupted write.
func (l *log) close(whole bool) error {
	var errs []error
	if whole {
		errs = append(errs, l.write(nil), l.active().cut(l.active().size))
	}
	for _, g := range l.segments {
		errs = append(errs, g.file.Close())
	}
	return errors.Join(append(errs, l.lock.Close())...)
}

// window is a read-ahead buffer for log.load. It saves reads because consecutive keys are often adjacent in the log.
type window struct {
	segments []*segment
	of       *segment
	offset   int64
	content  []byte
}

const windowSize = 256 << 10

func (w *window) read(p place) ([]byte, error) {
	g := w.segments[p.segment-w.segments[0].number]
	from, size := int64(p.offset), int64(p.size)
	if w.of != g || from < w.offset || from+size > w.offset+int64(len(w.content)) {
		want := max(size, min(windowSize, g.size-from))
		if int64(cap(w.content)) < want {
			w.content = make([]byte, want)
		}
		w.of, w.offset, w.content = g, from, w.content[:want]
		if _, err := g.file.ReadAt(w.content, from); err != nil {
			w.of = nil
			return nil, err
		}
	}
	return w.content[from-w.offset:][:size:size], nil
}
