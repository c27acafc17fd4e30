package taskfile

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"

	"oneeffect/client"
)

// sheet is a table whose columns are known. Every value in a row's payload is a JSON string, so that values such as the
// postcode 01234 and the amount 1.50 stay exactly as written.
type sheet struct {
	Options
	table
	header  record   // header.line is 0 if the column names come from Options.Columns
	columns []string // "" for a column without a name
	width   int      // the number of columns up to the last one that has a name
}

func (o Options) openCSV(ctx context.Context, text []byte, ends *lineEnds) (*File, error) {
	if o.Type == "" {
		return nil, errors.New("the file does not start with a JSON object or array: remove the text before that or, to submit each row of a CSV file as a payload, pass --type TYPE")
	}
	start, separators, err := o.readPreamble(text)
	if err != nil {
		return nil, err
	}
	base := table{text: text, start: start, cancelled: func() bool { return ctx.Err() != nil }}
	f := &File{}
	s, err := o.readSheet(base, separators)
	if err != nil { // look for title lines only if the table cannot be read from its first line
		title := o.findTitle(base, separators)
		if title == nil {
			base.separator, base.bareQuotes = '\x1f', true // no dialect fits, so read each line as one value
			return nil, errors.Join(err, cmp.Or(doubtJSON(text), o.doubtBrackets(base)))
		}
		for _, r := range title {
			f.Notes = append(f.Notes, fmt.Sprintf("line %d: skipped as a title: %s", r.line, r.excerpt()))
			base.start = r.end
		}
		if s, err = o.readSheet(base, separators); err != nil {
			return nil, err
		}
	}
	if err := o.doubtBrackets(s.table); err != nil {
		return nil, err
	}
	if err := s.checkDoubts(); err != nil {
		return nil, err
	}
	f.Format, f.Columns = fmt.Sprintf("CSV, separated by %q", s.separator), filled(s.columns)
	f.rows = func(yield func(Row) bool) error {
		return s.eachRow(func(r record) (bool, error) { return yield(s.row(r, ends)), nil })
	}
	return f, nil
}

// readSheet detects a CSV file's dialect, such as its separator, and its columns. It checks that every row fits them.
func (o Options) readSheet(base table, separators string) (s sheet, err error) {
	s.Options = o
	if s.table, err = detect(base, separators); err != nil {
		return s, err
	}
	s.header.values = o.Columns
	if len(o.Columns) == 0 {
		if err := s.records(func(r record) (bool, error) { s.header = r; return false, nil }); err != nil {
			return s, err
		}
	}
	s.columns = s.header.names()
	for i, name := range s.columns {
		if name != "" {
			s.width = i + 1
		}
	}
	if err := s.checkHeader(); err != nil {
		return s, err
	}
	return s, s.eachRow(func(r record) (bool, error) {
		if isDecoration(r.names()) && !s.Accept.has(r.line) {
			return true, nil // checkDoubts reports this row later, together with the other doubtful rows
		}
		return true, s.checkRow(r)
	})
}

// eachRow visits every record except the header. It also skips repeated headers, as found in concatenated files.
func (s sheet) eachRow(visit func(record) (more bool, err error)) error {
	return s.records(func(r record) (bool, error) {
		if slices.Equal(r.names(), s.columns) {
			return true, nil
		}
		return visit(r)
	})
}

func (s sheet) checkRow(r record) error {
	if s.Skip.overlaps(r.line, r.lastLine) {
		return fmt.Errorf("--skip-lines names a part of the row on lines %s: name all of them, or none", r.lines())
	}
	fits := len(r.values) >= s.width
	for i, value := range r.values {
		switch {
		case strings.TrimSpace(value) == "":
		case i >= len(s.columns):
			fits = false
		case s.columns[i] == "":
			return fmt.Errorf("line %d has a value in column %d, which has no name: name or delete the column, or %s", r.line, i+1, s.headerAdvice())
		}
	}
	if !fits {
		return fmt.Errorf("line %d has %d values, but the header has %d: quote a value that contains the separator, name the separator with --separator, or remove titles and footers, as with --skip-lines %s", r.line, len(r.values), len(s.columns), s.suspect(r).lines())
	}
	return nil
}

// suspect returns the line to blame when r does not fit the columns; the error suggests skipping that line. It usually
// returns r. It returns the header if the header has one column and r has more, because such a header may be a title.
func (s sheet) suspect(r record) record {
	if len(r.values) > len(s.columns) && len(s.header.values) == 1 && s.header.line > 0 {
		return s.header
	}
	return r
}

func (s sheet) row(r record, ends *lineEnds) Row {
	row := Row{Line: r.line, Offset: r.end, Submission: client.Submission{Type: s.Type}}
	if row.Submission.Payload, row.Err = s.payload(r.values); row.Err == nil {
		row.Err = s.setKey(&row)
	}
	if row.Err == nil && r.lastLine > r.line {
		if values := ends.restore(r); !slices.Equal(values, r.values) {
			row.PayloadLF = row.Submission.Payload
			row.Submission.Payload, row.Err = s.payload(values)
		}
	}
	if len(row.Submission.Payload) > maxLine {
		row.Err = errTooLong
	}
	return row
}

func (s sheet) payload(values []string) ([]byte, error) {
	fields := map[string]string{}
	for i, name := range s.columns[:s.width] {
		if name != "" {
			fields[name] = values[i]
		}
	}
	return json.Marshal(fields, json.Deterministic(true))
}

// filled returns the values that are not empty.
func filled(values []string) []string {
	return slices.DeleteFunc(slices.Clone(values), func(v string) bool { return v == "" })
}

// excerpt quotes the start of a CSV record, for an error message.
func (r record) excerpt() string { return fmt.Sprintf("%.64q", strings.Join(filled(r.names()), " ")) }
