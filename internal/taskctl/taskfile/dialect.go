package taskfile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// table is CSV text together with its dialect: its separator, padding and quoting.
type table struct {
	text       []byte
	start      int64 // the offset of the header
	separator  rune
	padded     bool // a space follows each separator
	bareQuotes bool // an unquoted value has a quote, as in 5" nail
	cancelled  func() bool
}

// preamble matches the lines that programs write above a header: the "#TYPE" line of PowerShell's Export-Csv, and
// Excel's "sep=;".
var preamble = regexp.MustCompile(`^(?:#TYPE (?:\w+\.[^\n]*|\w+)\n)?(?:"?sep=([^\n"])"?\n)?`)

// readPreamble skips the lines that a program writes above a CSV header, such as Excel's "sep=;". It returns the
// offset after them, and the characters that may separate columns.
func (o Options) readPreamble(text []byte) (start int64, separators string, err error) {
	match := preamble.FindSubmatch(text)
	switch separators = strings.NewReplacer("tab", "\t", `\t`, "\t").Replace(o.Separator); {
	case separators == "":
		separators = cmp.Or(string(match[1]), ",;\t|")
	case utf8.RuneCountInString(separators) != 1:
		return 0, "", fmt.Errorf("--separator %q: give one character, or tab", o.Separator)
	}
	return int64(len(match[0])), separators, nil
}

// detect finds the CSV dialect. It chooses the separator that splits the header. If several do, it chooses the
// separator that gives every row as many values as the header.
func detect(base table, separators string) (table, error) {
	var all, splitting, even []table
	for _, separator := range separators {
		t := base
		t.separator = separator
		width, isEven := t.measure()
		if all = append(all, t); width > 1 {
			if splitting = append(splitting, t); isEven {
				even = append(even, t)
			}
		}
	}
	switch {
	case len(even) > 1:
		return table{}, fmt.Errorf("both %q and %q could separate the columns: name one with --separator", even[0].separator, even[1].separator)
	case len(even) == 1:
		return even[0], nil
	case len(splitting) > 0:
		return splitting[0], nil // reading the table will report the row that does not fit
	}
	// No separator splits the first line, but that line may be a title, or the header may be missing. So look for a
	// separator that splits a later row. If there is none, the table has one column.
	for _, t := range all {
		if _, isEven := t.measure(); !isEven && t.splitsARow() {
			return t, nil
		}
	}
	return all[0], nil
}

// measure sets t.padded and t.bareQuotes if the text needs them. It returns the number of columns in the
// header, and whether every row has as many.
func (t *table) measure() (width int, even bool) {
	even = true
	err := t.records(func(r record) (bool, error) {
		if width == 0 {
			width = len(r.values)
			if !t.padded && width > 1 && t.separator != '\t' && !slices.ContainsFunc(r.values[1:], func(v string) bool { return !strings.HasPrefix(v, " ") }) {
				return false, errPadded
			}
		}
		even = even && len(r.values) == width
		return true, nil
	})
	switch {
	case errors.Is(err, errPadded):
		t.padded = true
	case errors.Is(err, csv.ErrBareQuote) && !t.padded && bytes.Contains(t.text[t.start:], []byte(string(t.separator)+` "`)) && t.separator != '\t':
		t.padded = true
	case errors.Is(err, csv.ErrBareQuote) && !t.bareQuotes && (width > 0 || !bytes.ContainsAny(t.text[t.start:], ",;\t|")):
		t.bareQuotes = true
	default:
		return width, even && err == nil
	}
	return t.measure()
}

var errPadded = errors.New("a space follows each separator")

func (t table) splitsARow() (splits bool) {
	_ = t.records(func(r record) (bool, error) { // an error only ends the search
		splits = len(r.values) > 1
		return !splits, nil
	})
	return splits
}

// record is a non-empty row of a table.
type record struct {
	line, lastLine int
	end            int64 // the offset of the record's end in the file's text
	values         []string
}

func (t table) records(visit func(record) (more bool, err error)) error {
	reader := csv.NewReader(bytes.NewReader(t.text[t.start:]))
	above := lineOf(t.text, t.start) - 1
	reader.Comma, reader.FieldsPerRecord, reader.TrimLeadingSpace, reader.LazyQuotes = t.separator, -1, t.padded, t.bareQuotes
	for !t.cancelled() {
		values, err := reader.Read()
		if syntax, ok := errors.AsType[*csv.ParseError](err); ok {
			return quoteError(above+syntax.StartLine, syntax.Err)
		} else if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("--separator %q cannot separate columns", t.separator)
		}
		line, _ := reader.FieldPos(0)
		line += above
		all := strings.Join(values, "")
		// With LazyQuotes, an unclosed quote silently makes the next rows part of its value. So reject a line break.
		if t.bareQuotes && strings.Contains(all, "\n") {
			return quoteError(line, csv.ErrQuote)
		}
		if strings.TrimSpace(all) == "" {
			continue
		}
		if more, err := visit(record{line, line + strings.Count(all, "\n"), t.start + reader.InputOffset(), values}); !more || err != nil {
			return err
		}
	}
	return context.Canceled
}

func quoteError(line int, cause error) error {
	return fmt.Errorf(`line %d: %w: put the whole value in quotes, and double each quote inside it`, line, cause)
}

// names returns the values as column names.
func (r record) names() []string {
	names := make([]string, len(r.values))
	for i, value := range r.values {
		names[i] = string(trim([]byte(value)))
	}
	return names
}

// firstRecords returns the first n CSV records, or fewer if the file ends or a record cannot be read.
func (t table) firstRecords(n int) (first []record) {
	_ = t.records(func(r record) (bool, error) { // the error is reported later, when the rows are read
		first = append(first, r)
		return len(first) < n, nil
	})
	return first
}

// lines returns the record's line numbers in the syntax of --skip-lines.
func (r record) lines() string { return Lines{{r.line, r.lastLine}}.String() }
