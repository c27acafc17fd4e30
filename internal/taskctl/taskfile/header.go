package taskfile

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const (
	maxTitleRows = 5
	sampleRows   = 100 // how many rows are sampled to check the file's layout, such as which line is the header
)

// findTitle returns the title rows above a CSV file's header, or nil if in doubt. Title rows must have fewer
// columns than the header and must not form a table themselves, and the row below them must clearly be a header.
func (o Options) findTitle(base table, separators string) (title []record) {
	if len(o.Columns) > 0 {
		return nil
	}
	widest := 0
	for _, base.separator = range separators {
		base.bareQuotes = true
		rows := base.firstRecords(sampleRows)
		// "above" is the number of values in the widest row so far. "split" counts the rows so far that have several
		// values.
		above, split := 0, 0
		for i, r := range rows[:min(len(rows), maxTitleRows+1)] {
			width := len(filled(r.names()))
			standsOut := width > above || width == above && o.namesKey(r)
			if i > 0 && standsOut && width > widest && split <= 1 && o.isHeader(r, rows[i+1:]) {
				title, widest = rows[:i], width
			}
			if o.namesKey(r) || o.KeyColumn == "" && slices.ContainsFunc(r.names(), usualName.MatchString) {
				break
			}
			if above = max(above, width); width > 1 {
				split++
			}
		}
	}
	return title
}

// usualName matches words that are common in a header and rare in data.
var usualName = regexp.MustCompile(`(?i)(^|[ _])(id|key|name|e-?mail|type|status)$|[a-z](?-i:I[dD]|Name)$`)

// isHeader reports whether r appears to be a header line that names the columns of rows.
func (o Options) isHeader(r record, rows []record) bool {
	if o.KeyColumn != "" {
		return o.namesKey(r)
	}
	evidence := false
	for i, name := range r.names() {
		values := column(rows, i)
		if likeData.MatchString(name) || resembles(name, values) {
			return false
		}
		evidence = evidence || usualName.MatchString(name) || name != "" && !hasDigit(name) && all(values, likeData.MatchString)
	}
	return evidence
}

func (o Options) namesKey(r record) bool {
	return o.KeyColumn != "" && slices.ContainsFunc(r.names(), func(name string) bool { return strings.EqualFold(name, o.KeyColumn) })
}

// checkHeader validates the column names, and changes KeyColumn to the header's spelling.
func (s *sheet) checkHeader() error {
	names, where := filled(s.columns), fmt.Sprint("line ", s.header.line)
	switch {
	case len(s.Columns) > 0 && len(names) == 0:
		return errors.New("--columns has no name: list the names, such as --columns orderId,amount")
	case len(s.Columns) > 0:
		where = "--columns"
	case len(names) == 0: // the file is empty
		return nil
	case len(names) == 1 && len(s.columns) > 2:
		return fmt.Errorf("%s has only one name for %d columns: %s", where, len(s.columns), s.headerAdvice())
	}
	seen := make(map[string]bool, len(names))
	for _, name := range names {
		if seen[name] {
			return fmt.Errorf("%s: two columns are named %.64q: rename one, or %s", where, name, s.headerAdvice())
		}
		seen[name] = true
	}
	if s.KeyColumn == "" || seen[s.KeyColumn] {
		return nil
	}
	i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, s.KeyColumn) })
	if i < 0 {
		return fmt.Errorf("--key-column %q is not among the columns of %s, %.40q: correct it, or %s", s.KeyColumn, where, names[:min(len(names), 20)], s.headerAdvice())
	}
	s.KeyColumn = names[i]
	return nil
}

func (s sheet) headerAdvice() string {
	if len(s.Columns) > 0 {
		return "correct --columns"
	}
	return fmt.Sprintf("pass --skip-lines %s if that line is a title, or --columns NAME,… if the file has no header", s.header.lines())
}

// doubtHeader returns an error if the header may be a title, or the first task of a file without a header.
func (s sheet) doubtHeader(sample []record) error {
	if s.KeyColumn != "" || len(s.Columns) > 0 || s.Accept.has(s.header.line) { // with any of these flags, the user has confirmed the header or supplied the column names
		return nil
	}
	if err := doubtJSON(s.text); err != nil && s.width == 1 {
		return fmt.Errorf("%w; if the file is CSV, pass --accept-lines %d", err, s.header.line)
	}
	above := s.header
	for i, r := range sample[:min(len(sample), maxTitleRows)] {
		if slices.ContainsFunc(above.names(), usualName.MatchString) {
			break
		}
		if id := slices.IndexFunc(r.names(), usualName.MatchString); id >= 0 && !slices.ContainsFunc(r.values, hasDigit) && all(column(sample[i+1:], id), hasDigit) {
			return fmt.Errorf("line %d looks like a title above the header on line %d: pass --skip-lines %s to leave it out, or --accept-lines %[1]d if it is the header", s.header.line, r.line, Lines{{s.header.line, above.lastLine}})
		}
		above = r
	}
	onlyCodes := len(sample) == 0 && all(filled(s.columns), isCode)
	for i, name := range s.columns {
		if name != "" && (onlyCodes || likeData.MatchString(name) || resembles(name, column(sample, i))) {
			return fmt.Errorf("line %d: %.64q looks like a value, not a column name: if the file has no header, put one task on each line and pass --columns NAME,…; if this is the header, pass --accept-lines %[1]d", s.header.line, name)
		}
	}
	return nil
}

// doubtArrayHeader returns an error if the rows of a JSON file are arrays, and the first names their columns.
func (o Options) doubtArrayHeader(f *File) error {
	var sample []record
	_ = f.rows(func(r Row) bool { // an error can be ignored here, because checkWhole reports it
		var cells []jsontext.Value
		if json.Unmarshal(r.Submission.Payload, &cells) != nil || len(sample) == 0 && !all(cells, func(c jsontext.Value) bool { return c.Kind() == '"' }) {
			return false
		}
		row := record{line: r.Line}
		for _, cell := range cells {
			row.values = append(row.values, strings.Trim(string(cell), `"`))
		}
		sample = append(sample, row)
		return len(sample) < sampleRows
	})
	if len(sample) < 2 || o.Accept.has(sample[0].line) || !o.isHeader(sample[0], sample[1:]) {
		return nil
	}
	// A single data row is too little evidence of a header, unless the first row has a typical column name.
	if len(sample) == 2 && !slices.ContainsFunc(sample[0].names(), usualName.MatchString) {
		return nil
	}
	return fmt.Errorf("line %d: the first row looks like a header, %s: remove it or save the table as CSV, or pass --accept-lines %[1]d if it is a task", sample[0].line, sample[0].excerpt())
}
