package disk

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// Only complete operations are persisted (disk/D2). Load returns the latest value of each key, however often the store
// is reopened (disk/D3).
//
// The test simulates a crash by copying the directory before, during and after every file operation, across
// many segments. Each copy must contain the current store operation either completely or not at all.
func TestRecovery_CrashAtEveryFileOperation(t *testing.T) {
	folder, work := t.TempDir(), t.TempDir()
	d := newDevice()
	s := mustOpen(t, folder, d.medium(1<<10, 128))
	random := rand.New(rand.NewPCG(5, 6))
	before, after := make(content), make(content)
	looks, with := 0, 0
	stale := false
	// The commit goroutine must not call t.Fatal, so it only makes the copies and the test checks them later.
	var copies []string
	d.event = func() {
		copied := filepath.Join(work, strconv.Itoa(looks+len(copies)))
		if err := os.CopyFS(copied, os.DirFS(folder)); err != nil {
			t.Error(err)
		}
		copies = append(copies, copied)
	}
	look := func(copied string) {
		looks++
		there := len(segments(t, copied))
		left := mustOpen(t, copied, small())
		stale = stale || len(segments(t, copied)) < there
		switch got := held(t, left); {
		case got.equal(after):
			with++
		case !got.equal(before):
			t.Errorf("it holds\n%v\nwant\n%v\nor\n%v", got, before, after)
		}
		put(left, "", "another", "value")
		mustClose(t, left)
		left = mustOpen(t, copied, small())
		if got := held(t, left); got[""]["another"] != "value" {
			t.Errorf("it goes on with\n%v", got)
		}
		mustClose(t, left)
		if err := os.RemoveAll(copied); err != nil {
			t.Fatal(err)
		}
	}
	for range 50 {
		for range 1 + random.IntN(3) { // several keys in one operation
			bucket, key := numbered(random.IntN(3)), numbered(random.IntN(8))
			after.put(bucket, key, strings.Repeat("value", random.IntN(30)))
		}
		if random.IntN(5) == 0 {
			delete(after, numbered(0))
		}
		change(s, before, after)
		for _, copied := range copies {
			look(copied)
		}
		copies = nil
		before = after.clone()
	}
	d.event = nil
	if looks < 200 || with < 50 || looks-with < 50 || !stale {
		t.Errorf("looked %d times, %d of them after the operation, and ever at a segment that was no longer in use: %t", looks, with, stale)
	}
	mustClose(t, s)
}

// change applies the differences between "before" and "after" to the store in one operation, and waits until they are
// on disk.
func change(s *Store, before, after content) {
	s.Begin()
	for bucket, keys := range before {
		if after[bucket] == nil {
			s.Drop(bucket)
			continue
		}
		for key := range keys {
			if _, ok := after[bucket][key]; !ok {
				s.Delete(bucket, []byte(key))
			}
		}
	}
	for bucket, keys := range after {
		for key, value := range keys {
			if old, ok := before[bucket][key]; !ok || old != value {
				s.Put(bucket, []byte(key), []byte(value))
			}
		}
	}
	s.End()
	kept(s)
}

// lastGroup writes several groups of records to one segment, and reads the file as a killed process would leave it.
// It returns the file in two parts, split where the last group starts. It also returns the store's content without
// and with that group.
func lastGroup(t *testing.T) (before, last []byte, without, with content) {
	t.Helper()
	folder := t.TempDir()
	s := mustOpen(t, folder, large())
	with = make(content)
	for i := range 5 {
		without = with.clone()
		before = read(t, segments(t, folder)[0])[:s.log.active().size]
		key, value := numbered(i), strings.Repeat("value", 20)
		put(s, "bucket", key, value)
		with.put("bucket", key, value)
	}
	size := s.log.active().size
	last = read(t, segments(t, folder)[0])[len(before):size]
	mustClose(t, s)
	return before, last, without, with
}

// If the last write was interrupted at any byte, Open discards that whole write (disk/D2) and does not report
// corruption (disk/D4).
func TestRecovery_TruncatesTornGroup(t *testing.T) {
	before, last, without, with := lastGroup(t)
	for _, beyond := range [][]byte{nil, make([]byte, 1000), bytes.Repeat([]byte(groupMagic), 20)} {
		for n := range len(last) + 1 {
			folder := t.TempDir()
			path := filepath.Join(folder, "00000001.log")
			content := append(append(bytes.Clone(before), last[:n]...), beyond...)
			write(t, path, content)
			want := without
			if bytes.HasPrefix(content[len(before):], last) {
				want = with
			}
			for range 2 { // the second pass opens the truncated file
				s := mustOpen(t, folder, large())
				if got := held(t, s); !got.equal(want) {
					t.Fatalf("of the last group %d bytes of %d are left, and it holds %v", n, len(last), got)
				}
				mustClose(t, s)
			}
		}
	}
}

// Open rejects corrupt data, but an interrupted last write is not corruption (disk/D4).
//
// The test stores a value that contains group headers: a copy of the current segment, and a header with a later
// sequence number from another segment. It then truncates that last write. A real group after an incomplete one would
// indicate corruption, so recovery must not mistake the value's contents for real groups.
func TestRecovery_IgnoresGroupHeadersInValues(t *testing.T) {
	folder := t.TempDir()
	s := mustOpen(t, folder, large())
	put(s, "", "one", "1")
	own := read(t, segments(t, folder)[0])
	var other segment
	head := make([]byte, groupSize)
	other.groupHead(head, 1000, nil, nil)
	put(s, "", "two", string(append(own[:s.log.active().size:s.log.active().size], head...)))
	size := s.log.active().size
	folder = copyFolder(t, folder)
	mustClose(t, s)
	if err := os.Truncate(segments(t, folder)[0], size-1); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, folder, large())
	if got := held(t, s); !got.equal(content{"": {"one": "1"}}) {
		t.Errorf("it holds %v", got)
	}
	mustClose(t, s)
}

// A corrupt data directory is rejected and left unmodified (disk/D4).
//
// The test corrupts each byte in turn of a closed store with several segments. Open must reject every change,
// except in the empty group that Close appends.
func TestOpen_RejectsCorruption(t *testing.T) {
	whole := t.TempDir()
	s := mustOpen(t, whole, newDevice().medium(512, 64))
	for i := range 12 {
		put(s, "bucket", numbered(i), strings.Repeat("value", 10))
	}
	mustClose(t, s)
	paths := segments(t, whole)
	if len(paths) < 3 {
		t.Fatalf("there are %d segments", len(paths))
	}
	folder := copyFolder(t, whole)
	for i, path := range segments(t, folder) {
		content := read(t, path)
		size := len(content)
		last := i == len(paths)-1
		if last {
			size -= groupSize
		}
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		for at := range size {
			_, err := f.WriteAt([]byte{content[at] ^ 0x20}, int64(at))
			refused(t, folder, path, at)
			_, err2 := f.WriteAt(content[at:at+1], int64(at))
			if err := errors.Join(err, err2); err != nil {
				t.Fatal(err)
			}
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if last {
			continue
		}
		for _, spoil := range []func(path string) error{
			os.Remove,
			func(path string) error { return os.Truncate(path, int64(size-groupSize)) },
			func(path string) error { return os.Truncate(path, headSize) },
			func(path string) error { return os.Truncate(path, 0) },
		} {
			folder := copyFolder(t, whole)
			path := filepath.Join(folder, filepath.Base(path))
			if err := spoil(path); err != nil {
				t.Fatal(err)
			}
			refused(t, folder, path, size)
		}
	}
}

// refused checks that open rejects a directory in which path was corrupted or deleted, and modifies nothing.
func refused(t *testing.T, folder, path string, at int) {
	t.Helper()
	before := contents(t, folder)
	s, err := open(folder, Options{Schema: "tests 1"}, small())
	if err == nil {
		mustClose(t, s)
		t.Fatalf("%s, spoiled at byte %d, was opened", path, at)
	}
	if !errors.Is(err, ErrData) || !strings.Contains(err.Error(), "start empty") || !strings.Contains(err.Error(), folder) {
		t.Errorf("refused with %v", err)
	}
	if !before.equal(contents(t, folder)) {
		t.Errorf("%s, spoiled at byte %d, was changed", path, at)
	}
}

// contents returns the contents of every file in a directory, except the lock file.
func contents(t *testing.T, folder string) content {
	t.Helper()
	c := make(content)
	err := fs.WalkDir(os.DirFS(folder), ".", func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, syscall.ENOTDIR) {
			return nil
		}
		if err == nil && !e.IsDir() && path != lockName {
			c.put("", path, string(read(t, filepath.Join(folder, path))))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Only complete operations are persisted (disk/D2).
//
// Several goroutines write two keys per operation, and the log is then truncated at random offsets. Recovery
// must find only complete pairs, with no earlier pair missing.
func TestRecovery_ConcurrentOperationsAreAtomic(t *testing.T) {
	folder := t.TempDir()
	s := mustOpen(t, folder, large())
	var writing sync.WaitGroup
	const writers = 4
	for w := range writers {
		writing.Go(func() {
			for i := range 300 {
				s.Begin()
				for _, side := range []string{"left ", "right "} {
					s.Put(side+strconv.Itoa(w), []byte(numbered(i)), nil)
					runtime.Gosched() // give the commit goroutine a chance to split the operation
				}
				s.End()
				if i%10 == 0 {
					kept(s)
				}
			}
		})
	}
	writing.Wait()
	mustClose(t, s)
	random := rand.New(rand.NewPCG(7, 8))
	content := read(t, segments(t, folder)[0])
	counts := make(map[int]bool)
	for range 100 {
		folder := t.TempDir()
		write(t, filepath.Join(folder, "00000001.log"), content[:headSize+random.IntN(len(content)-headSize)])
		s := mustOpen(t, folder, large())
		c := held(t, s)
		total := 0
		for w := range writers {
			left, right := c["left "+strconv.Itoa(w)], c["right "+strconv.Itoa(w)]
			if len(left) != len(right) {
				t.Errorf("writer %d: %d on the left, %d on the right", w, len(left), len(right))
			}
			for i := range len(left) {
				if _, ok := left[numbered(i)]; !ok {
					t.Errorf("writer %d: %d are there, without the one before %d", w, len(left), i)
				}
			}
			total += len(left)
		}
		counts[total] = true
		mustClose(t, s)
	}
	if len(counts) < 20 {
		t.Errorf("found %d states only", len(counts))
	}
}
