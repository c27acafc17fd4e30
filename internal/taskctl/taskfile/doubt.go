package taskfile

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const (
	maxDoubts    = 10 // the most rows that one error lists
	maxNameWords = 8  // the most words of a column's name that isLabel searches for in a cell
)

// checkDoubts returns an error that lists the rows that do not look like tasks, such as totals and footers. A false
// alarm would reject a correct file, so a single unusual value is not enough to list a row.
func (s sheet) checkDoubts() error {
	var sample []record
	var lastLine int
	err := s.eachRow(func(r record) (bool, error) {
		if lastLine = r.line; len(sample) < sampleRows && !isDecoration(r.names()) {
			sample = append(sample, r)
		}
		return true, nil
	})
	if err == nil {
		err = s.doubtHeader(sample)
	}
	if err != nil {
		return err
	}
	doubts := s.doubtAlignment(sample)
	above := tally{columns: make([]columnTally, s.width)}
	err = s.eachRow(func(r record) (bool, error) {
		// min is needed only for a line of dashes or a row-count footer. Other rows have at least s.width values.
		values, kind := r.names()[:min(s.width, len(r.values))], ""
		switch {
		case s.Accept.has(r.line):
		case isDecoration(values):
			kind = "a rule or a row count"
		case len(sample) > 0 && r.line == sample[0].line && s.describesColumns(values, sample[1:]):
			kind = "units or a second header"
		case above.isTotal(values, r.line == lastLine):
			kind, above.sinceTotal = "a total", 0
		case r.line == lastLine && above.isFooter(values):
			kind = "a footer"
		}
		if kind == "" {
			above.add(values)
			return true, nil
		}
		where := fmt.Sprint("line ", r.line)
		if r.line == lastLine {
			where += ", the last row,"
		}
		doubts = append(doubts, fmt.Errorf("%s looks like %s, %s: pass --skip-lines %s to leave it out, or --accept-lines %d if it is a task", where, kind, r.excerpt(), r.lines(), r.line))
		return len(doubts) < maxDoubts, nil
	})
	return errors.Join(append(doubts, err)...)
}

// doubtAlignment reports a table whose columns are padded with spaces. The padding would be part of each payload, and
// depends on the column's widest value. In the next export, the same row could thus get a different payload, and count
// as a new task.
func (s sheet) doubtAlignment(sample []record) []error {
	padded := func(v string) bool { return strings.HasSuffix(v, " ") || strings.Contains(v, "  ") }
	for i, name := range s.header.values[:s.width] {
		if len(sample) > 0 && padded(name) && padded(sample[0].values[i]) && !s.Accept.has(sample[0].line) {
			return []error{fmt.Errorf("line %d looks aligned with blanks, which would be part of the value %.64q: export the table as CSV, as with psql --csv or sqlcmd -s, -W, or pass --accept-lines %[1]d to keep them",
				sample[0].line, sample[0].values[i])}
		}
	}
	return nil
}

// rowCount matches the footer of sqlcmd or psql.
var rowCount = regexp.MustCompile(`^\(\d+ rows?( affected)?\)$`)

// isDecoration reports whether a row is a separator line such as "-----", or a footer that counts the rows.
func isDecoration(values []string) bool {
	text := strings.Join(values, "")
	isRule := strings.Trim(text, "-=_+:` ") == "" && slices.ContainsFunc(values, func(v string) bool { return len(v) > 1 })
	return isRule || rowCount.MatchString(text)
}

var (
	unit    = regexp.MustCompile(`^[\[(].+[\])]$|^(in )?(\p{Sc}|%|°[CF]|EUR|USD|GBP|CHF|JPY|[mk]?g|[mck]?m[23²³]?|m?[ls]|min|h|kWh|lbs?|pcs|Stk\.?|Stück)$`)
	missing = regexp.MustCompile(`(?i)^(|-+|\?|n/?a|#n/a|nan|null|none|nil|unknown|tbd|\\N)$`)
)

// describesColumns reports whether the first data row looks like a second header: it has labels, or it has words
// in columns where the other rows have numbers.
func (s sheet) describesColumns(first []string, rest []record) bool {
	words, contrasts := 0, 0
	for i, value := range first {
		values := column(rest, i)
		isUnit := unit.MatchString(value)
		if isLabel(s.columns[i], value, values) {
			words, contrasts = words+1, contrasts+1
		}
		switch {
		case hasDigit(value) && !isUnit:
			return false
		case isUnit && all(values, isAmount):
			words, contrasts = words+1, contrasts+2
		case !missing.MatchString(value) && all(values, isAmount):
			words, contrasts = words+1, contrasts+1
		case len(values) == len(rest) && (value == "" && i == 0 || all(values, hasDigit)):
			contrasts++
		}
	}
	return words > 0 && contrasts > 1
}

// nameWord matches a word of at least three letters in a name such as orderId or ORDER_ID.
var nameWord = regexp.MustCompile(`\pL\p{Ll}{2,}|\p{Lu}{3,}`)

// isLabel reports whether the cell text looks like a column heading: it contains a word of the column's name that
// none of the values below it contains.
func isLabel(name, text string, below []string) bool {
	return slices.ContainsFunc(nameWord.FindAllString(name, maxNameWords), func(word string) bool {
		lacks := func(v string) bool { return !strings.Contains(strings.ToLower(v), strings.ToLower(word)) }
		return !lacks(text) && all(below, lacks)
	})
}

// totalWords are the words, in several languages, that label a summary row of a spreadsheet, such as a total.
var totalWords = strings.Fields(`total totals subtotal subtotals sum summe gesamt gesamtsumme gesamtergebnis zwischensumme insgesamt
	totaal totale totalt totaux somme somma soma suma summa razem celkem összesen yhteensä toplam итого всего 合計 合计 总计 總計 小計 小计 합계
	average count durchschnitt mittelwert anzahl`)

// totalLabel looks for one of totalWords in text. It returns true, true for "Total", and false, true for "Total due".
func totalLabel(text string) (is, contains bool) {
	words := strings.FieldsFunc(strings.TrimPrefix(strings.ToLower(text), "grand "), func(r rune) bool { return r == ':' || unicode.IsSpace(r) })
	contains = slices.ContainsFunc(words, func(w string) bool { return slices.Contains(totalWords, w) })
	return contains && len(words) == 1, contains
}

// tally holds statistics of the rows read so far, with which totals and footers are recognised.
type tally struct {
	rows, sinceTotal int
	columns          []columnTally
}

type columnTally struct {
	filled, withDigit, withBlank, amounts int
	sum, subtotal                         float64
}

func (t *tally) add(values []string) {
	for i, value := range values {
		c := &t.columns[i]
		if t.sinceTotal == 0 {
			c.subtotal = 0
		}
		if value != "" {
			c.filled++
		}
		if hasDigit(value) {
			c.withDigit++
		}
		if strings.Contains(value, " ") {
			c.withBlank++
		}
		if n, ok := amount(value); ok {
			c.amounts, c.sum, c.subtotal = c.amounts+1, c.sum+n, c.subtotal+n
		}
	}
	t.rows, t.sinceTotal = t.rows+1, t.sinceTotal+1
}

// isTotal reports whether a row looks like a total. The evidence is a label such as "Total", values that are the sums
// of their columns, and gaps in columns that all other rows fill.
func (t *tally) isTotal(values []string, isLast bool) bool {
	var label string
	var sums, gaps, textGaps, texts int
	first := slices.IndexFunc(t.columns, func(c columnTally) bool { return c.filled > 0 })
	// unnamed is true if the row seems to lack an ID in the first used column. Either the cell is empty although all
	// cells above it are filled, or it has no digit although all of them have one.
	unnamed := first >= 0 && (t.columns[first].filled == t.rows && values[first] == "" || t.columns[first].withDigit == t.rows && !hasDigit(values[first]))
	for i, value := range values {
		c := t.columns[i]
		n, isNumber := amount(value)
		lacks := value == "" && c.filled == t.rows && t.rows > 0
		switch {
		case lacks && c.amounts < c.filled:
			gaps, textGaps = gaps+1, textGaps+1
		case lacks:
			gaps++
		case isNumber && n != 0 && c.amounts > 1 && (math.Abs(n-c.sum) < cent || math.Abs(n-c.subtotal) < cent), strings.HasPrefix(value, "=SUM"):
			sums++
		case !isNumber && value != "":
			if texts++; texts == 1 {
				label = value
			}
		}
	}
	is, contains := totalLabel(label)
	switch {
	case is && isLast && label == filled(values)[0]:
		return true
	case contains:
		return texts == 1 && (sums > 0 || gaps > 0 && (is || unnamed)) || sums > 0 && unnamed
	case sums > 0:
		return unnamed && texts <= 1
	}
	return unnamed && isLast && t.rows > 1 && textGaps > 0 && texts == 0 // a summary that is not a sum, such as an average
}

// isFooter reports whether a row looks like a footer: its only value is a phrase in the first column, although the rows
// above have identifiers there or fill the other columns.
func (t *tally) isFooter(values []string) bool {
	c, phrase := t.columns[0], values[0]
	if t.rows < 2 || c.withBlank > 0 || len(filled(values)) > 1 || !strings.Contains(phrase, " ") {
		return false
	}
	leavesGap := slices.ContainsFunc(t.columns[1:], func(other columnTally) bool { return other.filled == t.rows })
	return c.withDigit == t.rows || leavesGap && len(strings.Fields(phrase)) > 2
}

// cent is the rounding tolerance for recognising a CSV value as the total of the amounts above it.
const cent = 0.011
