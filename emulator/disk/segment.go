package disk

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
)

// A segment file contains a header followed by groups. Numbers are little-endian and checksums are CRC-32C.
//
//	header  magic [8]byte, format uint32, segment number uint32, oldest segment in use uint32,
//	        first group's sequence number uint64, salt [8]byte, schema length uint8, schema [64]byte,
//	        checksum uint32
//	group   magic [4]byte, sequence number uint64, size of the records uint64, checksum of the records uint32,
//	        checksum of the salt and the preceding fields uint32, records
//
// Each segment has a random salt, so that recovery cannot mistake a stored value for one of its groups.
const (
	segmentMagic = "oneefLOG"
	groupMagic   = "GRP\n"
	format       = 1

	saltSize   = 8
	maxSchema  = 64
	headSize   = 8 + 4 + 4 + 4 + 8 + saltSize + 1 + maxSchema + 4
	groupSize  = 4 + 8 + 8 + 4 + 4
	maxRecords = 1 << 30 // maximum size in bytes of one group's records
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// file is the subset of *os.File that the log uses.
type file interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Stat() (os.FileInfo, error)
	Truncate(size int64) error
	Sync() error
}

// opener opens a file, as os.OpenFile does.
type opener func(path string, flag int) (file, error)

func openFile(path string, flag int) (file, error) { return os.OpenFile(path, flag, 0o600) }

// segment is one file of the log, with the fields of its header.
type segment struct {
	number, oldest uint32
	first          uint64 // sequence number of the first group of records
	salt           [saltSize]byte
	schema         string

	path  string
	file  file
	size  int64 // offset of the end of the last group of records
	taken int64 // file size, including preallocated zeros
}

// head encodes the segment header.
func (g *segment) head() []byte {
	le := binary.LittleEndian
	b := make([]byte, 0, headSize)
	b = append(b, segmentMagic...)
	b = le.AppendUint32(b, format)
	b = le.AppendUint32(b, g.number)
	b = le.AppendUint32(b, g.oldest)
	b = le.AppendUint64(b, g.first)
	b = append(b, g.salt[:]...)
	b = append(b, byte(len(g.schema)))
	b = append(b, g.schema...)
	b = append(b, make([]byte, maxSchema-len(g.schema))...)
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// readHead validates the segment header at the start of b and decodes it into g.
func (g *segment) readHead(b []byte) error {
	le := binary.LittleEndian
	switch {
	case len(b) < headSize || string(b[:8]) != segmentMagic:
		return errors.New("invalid segment header")
	case le.Uint32(b[8:]) != format:
		return fmt.Errorf("%w: the file has format %d but this emulator requires %d", errVersion, le.Uint32(b[8:]), format)
	case crc32.Checksum(b[:headSize-4], castagnoli) != le.Uint32(b[headSize-4:]) || b[36] > maxSchema:
		return errors.New("header checksum mismatch")
	}
	g.number, g.oldest, g.first = le.Uint32(b[12:]), le.Uint32(b[16:]), le.Uint64(b[20:])
	copy(g.salt[:], b[28:])
	g.schema = string(b[37:][:b[36]])
	return nil
}

var errVersion = errors.New("incompatible version")

// make creates the segment's file, then writes and flushes its header.
func (g *segment) make(open opener) (err error) {
	_, _ = rand.Read(g.salt[:]) // never fails
	if g.file, err = open(g.path, os.O_RDWR|os.O_CREATE|os.O_EXCL); err != nil {
		return err
	}
	if err = g.append(g.head()); err == nil {
		err = g.file.Sync()
	}
	if err != nil {
		return errors.Join(err, g.file.Close())
	}
	return nil
}

// append writes b after the segment's last group of records.
func (g *segment) append(b []byte) error {
	n, err := g.file.WriteAt(b, g.size)
	g.size += int64(n)
	g.taken = max(g.taken, g.size)
	return err
}

// cut truncates the file at the given offset and flushes it.
func (g *segment) cut(end int64) error {
	if end == g.taken {
		return nil
	}
	if err := errors.Join(g.file.Truncate(end), g.file.Sync()); err != nil {
		return fmt.Errorf("truncate %s: %w", g.path, err)
	}
	g.size, g.taken = end, end
	return nil
}

// groupHead encodes the header of a group of records into dst. The group's data is passed in two parts: the records
// that compaction added (front), and then the new ones (records).
func (g *segment) groupHead(dst []byte, number uint64, front, records []byte) {
	le := binary.LittleEndian
	copy(dst, groupMagic)
	le.PutUint64(dst[4:], number)
	le.PutUint64(dst[12:], uint64(len(front)+len(records)))
	le.PutUint32(dst[20:], crc32.Update(crc32.Checksum(front, castagnoli), castagnoli, records))
	le.PutUint32(dst[24:], g.salted(dst[:24]))
}

// salted returns the checksum of the segment's salt and a group header.
func (g *segment) salted(head []byte) uint32 {
	return crc32.Update(crc32.Checksum(g.salt[:], castagnoli), castagnoli, head)
}

// readGroupHead decodes a group header: the sequence number, and the size and checksum of the records. ok is
// false if the header is invalid.
func (g *segment) readGroupHead(b []byte) (number, size uint64, sum uint32, ok bool) {
	le := binary.LittleEndian
	if len(b) < groupSize || string(b[:4]) != groupMagic || g.salted(b[:24]) != le.Uint32(b[24:]) {
		return 0, 0, 0, false
	}
	return le.Uint64(b[4:]), le.Uint64(b[12:]), le.Uint32(b[20:]), true
}

// groupAt returns the records of the group at the start of b. ok is false unless the group is intact and has
// the given sequence number.
func (g *segment) groupAt(b []byte, number uint64) (records []byte, ok bool) {
	found, size, sum, ok := g.readGroupHead(b)
	if !ok || found != number || size > uint64(len(b)-groupSize) {
		return nil, false
	}
	records = b[groupSize:][:size]
	return records, crc32.Checksum(records, castagnoli) == sum
}

// walk calls visit with the offset and records of each group in a segment's content, stopping at the first
// group that is not intact. It returns the offset where it stopped and the sequence number expected there.
func (g *segment) walk(content []byte, visit func(offset int64, records []byte) error) (end int64, next uint64, err error) {
	end, next = headSize, g.first
	for end < int64(len(content)) {
		records, ok := g.groupAt(content[end:], next)
		if !ok {
			break
		}
		if err := visit(end+groupSize, records); err != nil {
			return end, next, err
		}
		end += groupSize + int64(len(records))
		next++
	}
	return end, next, nil
}

// later reports whether content contains a valid group header with a higher sequence number than the given one.
func (g *segment) later(content []byte, number uint64) bool {
	for {
		i := bytes.Index(content, []byte(groupMagic))
		if i < 0 {
			return false
		}
		if found, _, _, ok := g.readGroupHead(content[i:]); ok && found > number {
			return true
		}
		content = content[i+1:]
	}
}
