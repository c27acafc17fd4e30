package evidence

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// The files of a run.
const (
	RecordsFile  = "records.jsonl"
	ManifestFile = "manifest.json"
	SchemaFile   = "record.schema.json"
	PageFile     = "index.html"
)

// ErrIncomplete reports that a record lacks one of the ten required fields (evidence/V1).
var ErrIncomplete = errors.New(string(Incomplete))

// Run records the evidence of one run in a directory. Append and Close may be called from any goroutine.
type Run struct {
	dir, name string

	mu       sync.Mutex // guards the rest
	file     *os.File
	previous string
	next     int
	failed   error // set by Close, and by a failed write, which leaves the file's content unknown
}

// Manifest is the content of manifest.json. It records the head of the hash chain, which is the hash of the
// last record (evidence/V4).
type Manifest struct {
	Schema  string    `json:"schema"`
	Run     string    `json:"run"`
	Records int       `json:"records"`
	Head    string    `json:"head"`
	Closed  time.Time `json:"closed"`
}

// manifestVersion identifies the manifest format.
const manifestVersion = "oneeffect-evidence-manifest/v1"

// NewRun creates a new directory for a run under dir (evidence/V5), and writes the run's first record.
func NewRun(dir string, about About) (_ *Run, err error) {
	if len(about.Sources) == 0 {
		about.Sources = Sources()
	}
	var nonce [3]byte
	rand.Read(nonce[:]) // never fails (crypto/rand)
	now := time.Now().UTC()
	r := &Run{name: now.Format("20060102T150405Z") + "-" + hex.EncodeToString(nonce[:])}
	r.dir = filepath.Join(dir, r.name)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return nil, fmt.Errorf("start an evidence run: %w", err)
	}
	if err := os.Mkdir(r.dir, 0o750); err != nil {
		return nil, fmt.Errorf("start an evidence run: %w", err)
	}
	r.file, err = os.OpenFile(filepath.Join(r.dir, RecordsFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return nil, fmt.Errorf("start an evidence run: %w", err)
	}
	err = os.WriteFile(filepath.Join(r.dir, SchemaFile), schemaText, 0o640)
	if err == nil {
		err = r.Append(Record{Kind: KindRun, At: now, About: &about})
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start an evidence run: %w", err), r.file.Close())
	}
	return r, nil
}

// Dir returns the run's directory.
func (r *Run) Dir() string { return r.dir }

// Append validates a record and writes it. It sets the record's run, sequence number and hashes, and its time if
// that is zero. It also computes Observed from the record's observations, ignoring the caller's value (evidence/V2).
func (r *Run) Append(record Record) error {
	if missing := record.missing(); len(missing) > 0 {
		return fmt.Errorf("%w: the record lacks %s", ErrIncomplete, strings.Join(missing, ", "))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failed != nil {
		return r.failed
	}
	record.Schema, record.Run, record.Sequence, record.Previous = Version, r.name, r.next, r.previous
	record.At = cmp.Or(record.At, time.Now()).UTC()
	record.Observed = record.Class()
	line, err := seal(&record)
	if err != nil {
		return fmt.Errorf("append a record: %w", err)
	}
	if err := checkSchema(line); err != nil {
		return fmt.Errorf("append a record: %w", err)
	}
	if _, err := r.file.Write(append(line, '\n')); err != nil {
		r.failed = fmt.Errorf("append a record: %w", err)
		return r.failed
	}
	r.previous = record.Hash
	r.next++
	return nil
}

// missing returns the empty required fields, if records of this kind require any.
func (r Record) missing() []string {
	switch r.Kind {
	case KindProbe, KindCell:
		return r.Missing()
	}
	return nil
}

// Close writes the manifest and returns the head of the hash chain. To detect a rewritten chain later, store
// the head where those who can edit the run's files cannot change it (evidence/V4).
func (r *Run) Close() (head string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := errors.Join(r.failed, r.file.Sync(), r.file.Close()); err != nil {
		return "", fmt.Errorf("close the evidence run: %w", err)
	}
	r.failed = errors.New("the evidence run is closed")
	text, err := canonical(Manifest{Schema: manifestVersion, Run: r.name, Records: r.next, Head: r.previous, Closed: time.Now().UTC()})
	if err != nil {
		return "", fmt.Errorf("close the evidence run: %w", err)
	}
	if err := os.WriteFile(filepath.Join(r.dir, ManifestFile), append(text, '\n'), 0o640); err != nil {
		return "", fmt.Errorf("close the evidence run: %w", err)
	}
	return r.previous, nil
}
