// Package taskfile reads a file of tasks as people save it: JSON Lines, a JSON array or
// CSV, in any Unicode encoding and with any line ends.
//
// If a file can be read in two ways, it never guesses. A JSON array or a CSV file is checked as a whole
// before its first row is returned. Without that check, one wrong quote would shift every later value,
// and a spreadsheet's row of totals or of units (such as "kg") would run as a task. JSON Lines are
// independent of each other, and are streamed.
package taskfile

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"iter"

	"oneeffect/client"
)

const (
	maxLine = 1 << 20   // the API's limit for one submission
	maxFile = 256 << 20 // the largest file, in bytes, for formats that must be read into memory whole
)

// Options are the flags of "taskctl submit --file". This package's error messages refer to them by flag name.
type Options struct {
	Type      string   // --type: each row is a payload of this type
	KeyColumn string   // --key-column: the column or field that has the idempotency key
	Separator string   // --separator: the CSV separator; detected if empty
	Encoding  string   // --encoding: the encoding of a file that is not Unicode
	Columns   []string // --columns: the names for a CSV file without a header
	Skip      Lines    // --skip-lines: the lines to treat as empty
	Accept    Lines    // --accept-lines: submit these even if they look like a total or header
	Split     bool     // --split: the file is {"value":[…]}, and each element is a row

	KeysAsWritten bool // --keys-as-written: accept keys that look reformatted

	keysOnly bool // each row is a payload of which only the key is read, so rows cannot conflict
}

// Row is one task of a file.
type Row struct {
	Line       int
	Submission client.Submission
	Text       []byte // the row's JSON if it is a whole submission; nil if it is only a payload
	Err        error  // why this row is not a task; the other rows are unaffected
	Warning    string // why the row may not be meant as one task
	KeyColumn  string // the column or field that supplied the row's idempotency key, if any
	Offset     int64  // the byte offset of the row's end in the decoded text

	// PayloadLF is the payload with its line ends converted to LF. It is set only if a CSV value contains CR or CRLF.
	// Identity uses it, so that converting a file's line ends does not change the row's idempotency key.
	PayloadLF []byte
}

// Identity returns the submission from which the row's idempotency key is derived. Line ends in its CSV values are
// converted to LF, so that the key does not depend on the file's line ends.
func (r Row) Identity() client.Submission {
	s := r.Submission
	if r.PayloadLF != nil {
		s.Payload = r.PayloadLF
	}
	return s
}

// ReadError is a failure to read the file, as opposed to a problem with its content.
type ReadError struct{ error }

func (e ReadError) Unwrap() error { return e.error }

// File is an opened file of tasks, whose format has been determined.
type File struct {
	Format  string   // the format's name for display, such as "JSON Lines"
	Columns []string // the column names of a CSV file
	Notes   []string // messages for the user about what was skipped or may be missing

	rows func(yield func(Row) bool) error
}

// Open detects the format of a file and, unless that is JSON Lines, checks all of it. Open
// and Rows stop with ctx's error once it is cancelled.
func Open(ctx context.Context, file io.Reader, o Options) (*File, error) {
	ends := &lineEnds{skip: o.Skip, remember: true}
	text, err := decode(file, o.Encoding, ends)
	if err != nil {
		return nil, err
	}
	start, err := peek(text, maxLine)
	if err != nil {
		return nil, err
	}
	isJSON := false
	switch head := trim(start); {
	case len(o.Columns) > 0:
	case isJSONDocument(head) || mayWrapList(head) || o.Split && bytes.HasPrefix(head, []byte("{")):
		isJSON = true
	case len(head) == 0 || head[0] == '{' || hasObjectLine(head):
		if err := cmp.Or(doubtLines(start), o.rejectSplit()); err != nil {
			return nil, err
		}
		ends.remember = false
		return o.openLines(text).until(ctx), nil
	case head[0] == '<':
		return nil, errors.New("the file is XML or HTML: save it as CSV or JSON")
	}
	all, err := readAll(text)
	if err == nil {
		err = checkUTF8(all)
	}
	if err != nil {
		return nil, err
	}
	all = bytes.TrimSuffix(bytes.TrimPrefix(all, bom), []byte("\x1a")) // the Windows command "copy" appends Ctrl-Z
	var f *File
	if isJSON {
		f, err = o.openJSON(all)
	} else {
		f, err = o.openCSV(ctx, all, ends)
		err = cmp.Or(err, o.rejectSplit())
	}
	if err == nil && !o.keysOnly {
		err = f.until(ctx).checkWhole()
	}
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return f, nil
}

// Rows returns the file's rows, which can be iterated only once. An error concerns the whole file, and ends the sequence.
func (f *File) Rows() iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		if err := f.rows(func(r Row) bool { return yield(r, nil) }); err != nil {
			yield(Row{}, err)
		}
	}
}

// until makes the iteration over f's rows stop when ctx is cancelled. It returns f.
func (f *File) until(ctx context.Context) *File {
	rows := f.rows
	f.rows = func(yield func(Row) bool) (stopped error) {
		err := rows(func(r Row) bool {
			stopped = ctx.Err()
			return stopped == nil && yield(r)
		})
		return cmp.Or(stopped, err)
	}
	return f
}

func (o Options) openLines(text *bufio.Reader) *File {
	return &File{Format: "JSON Lines", rows: func(yield func(Row) bool) error {
		seen := newConflicts(recentKeys)
		return o.lineRows(text, func(r Row) bool {
			if err := seen.check(r); err != nil && !o.keysOnly {
				r.Err = err
			}
			return yield(r)
		})
	}}
}

// checkWhole reads all rows, and returns the first error that makes the whole file invalid, such as two rows that
// conflict, or a reformatted key, which puts its whole column in doubt. It ignores errors that affect only one row.
func (f *File) checkWhole() error {
	var invalid error
	seen := newConflicts(0)
	err := f.rows(func(r Row) bool {
		err := seen.check(r)
		if errors.Is(r.Err, errReformatted) {
			err = r.Err
		}
		if err != nil {
			invalid = fmt.Errorf("line %d: %w", r.Line, err)
		}
		return invalid == nil
	})
	return cmp.Or(err, invalid)
}

// isJSONDocument reports whether text starts with an array, or with an object of several lines.
func isJSONDocument(text []byte) bool {
	d := jsontext.NewDecoder(bytes.NewReader(text), lenient...)
	if d.PeekKind() == '[' {
		_, _ = d.ReadToken() // skip the bracket
		_, err := d.ReadToken()
		return err == nil
	}
	value, err := d.ReadValue()
	if errors.Is(err, io.ErrUnexpectedEOF) && len(text) > maxLine/2 { // text is only the start of a large file
		value, err = text, nil
	}
	return err == nil && value.Kind() == '{' && bytes.ContainsRune(value, '\n')
}

// hasObjectLine reports whether any line of text is a JSON object with at least one field. Such a line cannot be part
// of a quoted CSV value, because CSV would double the quotes around the field's name.
func hasObjectLine(text []byte) bool {
	for line := range bytes.Lines(text) {
		if v := jsontext.Value(line); v.Kind() == '{' && bytes.ContainsRune(v, '"') && v.IsValid() {
			return true
		}
	}
	return false
}
