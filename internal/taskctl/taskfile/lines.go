package taskfile

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/text/transform"
)

// Lines is a flag that names lines of a file, such as 2,7-9,20-.
type Lines [][2]int

// Set parses line numbers and ranges, such as "2,7-9,20-", and adds them to l.
func (l *Lines) Set(text string) error {
	for part := range strings.SplitSeq(text, ",") {
		from, to, isRange := strings.Cut(strings.TrimSpace(part), "-")
		first, err := strconv.Atoi(from)
		last := first
		if isRange && to == "" {
			last = math.MaxInt
		} else if isRange && err == nil {
			last, err = strconv.Atoi(to)
		}
		if err != nil || first < 1 || last < first {
			return fmt.Errorf("%q: expected line numbers from 1, such as 2,7-9 or 20- for the rest", part)
		}
		*l = append(*l, [2]int{first, last})
	}
	return nil
}

func (l Lines) String() string {
	parts := make([]string, len(l))
	for i, r := range l {
		switch parts[i] = strconv.Itoa(r[0]); {
		case r[1] == math.MaxInt:
			parts[i] += "-"
		case r[1] > r[0]:
			parts[i] += "-" + strconv.Itoa(r[1])
		}
	}
	return strings.Join(parts, ",")
}

// Type returns the placeholder for the flag's value in the help text.
func (Lines) Type() string { return "lines" }

func (l Lines) has(line int) bool { return l.overlaps(line, line) }

func (l Lines) overlaps(first, last int) bool {
	return slices.ContainsFunc(l, func(r [2]int) bool { return r[0] <= last && first <= r[1] })
}

// lineEnd is how a line ended in the file.
type lineEnd byte

const (
	lf lineEnd = iota
	cr
	crlf
)

func (e lineEnd) String() string { return [...]string{lf: "\n", cr: "\r", crlf: "\r\n"}[e] }

// lineEnds turns CR and CRLF into LF, and replaces the lines that --skip-lines names with empty ones.
type lineEnds struct {
	skip     Lines
	remember bool // whether to record the original line ends below

	original []lineEnd // how each line ended in the file
	ended    int       // the number of complete lines so far
	afterCR  bool
}

func (l *lineEnds) Reset() { l.original, l.ended, l.afterCR = nil, 0, false }

func (l *lineEnds) Transform(dst, src []byte, _ bool) (written, consumed int, err error) {
	skipped := l.skip.has(l.ended + 1)
	for i, c := range src {
		switch {
		case written == len(dst):
			return written, i, transform.ErrShortDst
		case c == '\n' && l.afterCR:
			if l.remember {
				l.original[l.ended-1] = crlf
			}
		case c == '\n' || c == '\r':
			if l.remember && c == '\r' {
				l.original = append(l.original, cr)
			} else if l.remember {
				l.original = append(l.original, lf)
			}
			dst[written] = '\n'
			written, l.ended = written+1, l.ended+1
			skipped = l.skip.has(l.ended + 1)
		case !skipped:
			dst[written] = c
			written++
		}
		l.afterCR = c == '\r'
	}
	return written, len(src), nil
}

// restore returns the values of a record with the line ends that they have in the file.
func (l *lineEnds) restore(r record) []string {
	values, line := slices.Clone(r.values), r.line
	for i, value := range values {
		var restored strings.Builder
		for part := range strings.Lines(value) {
			text, ended := strings.CutSuffix(part, "\n")
			if restored.WriteString(text); ended {
				restored.WriteString(l.original[line-1].String())
				line++
			}
		}
		values[i] = restored.String()
	}
	return values
}
