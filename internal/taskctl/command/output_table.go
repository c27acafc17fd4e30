package command

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

// Measures of a table, in terminal columns.
const (
	gap      = 2  // the space between two columns
	indent   = 2  // the indentation of the cells that are printed below their row
	minProse = 36 // if the last column has less room than this, it is printed below its row
)

// formatTable lays out rows for a terminal of the given width. If columns is 0, each row is one line.
//
// A table that is too wide keeps the leading columns that fit. Its last column wraps if there is room for that.
// Otherwise the remaining cells follow below their row, each with its header. No text is dropped. No line break is
// inserted into a word, key or command, so that it can be copied whole: if it is longer than a line, the terminal
// wraps it.
func formatTable(header []string, rows [][]string, columns int) string {
	if len(header) > 0 {
		rows = append([][]string{header}, rows...)
	}
	t := table{header: header, measure: displayWidth, columns: columns}
	if columns == 0 {
		t.measure = characters
	}
	t.chooseColumns(rows)
	for i, row := range rows {
		if i == 0 && len(header) > 0 {
			row = row[:min(len(row), len(t.widths))]
		}
		t.writeRow(row)
	}
	return t.out.String()
}

type table struct {
	header  []string
	measure func(string) int
	columns int   // the terminal's width; 0: unlimited
	widths  []int // the width of each column that is aligned
	wraps   bool  // the last aligned column is too wide, so its text wraps

	out   strings.Builder
	line  []byte
	width int // the display width of the current line so far
}

func (t *table) chooseColumns(rows [][]string) {
	for _, row := range rows {
		for i, cell := range row {
			if i == len(t.widths) {
				t.widths = append(t.widths, 0)
			}
			t.widths[i] = max(t.widths[i], t.measure(cell))
		}
	}
	room := t.columns
	for i, needed := range t.widths {
		if t.columns > 0 && needed > room {
			if t.wraps = i == 0 || i == len(t.widths)-1 && room >= minProse; t.wraps {
				i++
			}
			t.widths = t.widths[:i]
			return
		}
		room -= needed + gap
	}
}

func (t *table) writeRow(row []string) {
	aligned := min(len(row), len(t.widths))
	start := 0
	for i, cell := range row[:aligned] {
		t.padTo(start)
		if t.wraps && i == len(t.widths)-1 {
			t.wrap(t.pieces(row, i), start)
		} else {
			t.write(cell)
		}
		start += t.widths[i] + gap
	}
	t.endLine()
	for i := aligned; i < len(row); i++ {
		if row[i] == "" || row[i] == "-" {
			continue
		}
		label := ""
		if i < len(t.header) {
			label = strings.ToLower(t.header[i]) + ": "
		}
		if t.width > 0 && t.width+gap+t.measure(label+row[i]) > t.columns {
			t.endLine()
		}
		t.padTo(max(indent, t.width+gap))
		t.write(label)
		t.wrap(t.pieces(row, i), 2*indent)
	}
	if t.width > 0 {
		t.endLine()
	}
}

// copied lists the words that mark a cell as text that operators copy and paste. If a cell's column header or row label
// has one of these words, the cell is never wrapped, even if it contains spaces.
var copied = []string{"key", "id", "next"}

// word matches text up to where a line may end: after spaces, or between JSON's fields.
var word = regexp.MustCompile(`(?s).+?(?: +|["}\]],|$)`)

// pieces splits a cell where it may be wrapped.
func (t *table) pieces(row []string, i int) []string {
	name := row[0]
	if i < len(t.header) {
		name = t.header[i]
	}
	isCopied := slices.ContainsFunc(strings.Fields(strings.ToLower(name)), func(w string) bool { return slices.Contains(copied, w) })
	if isCopied {
		return row[i : i+1]
	}
	prose, command, found := strings.Cut(row[i], "taskctl ")
	pieces := word.FindAllString(prose, -1)
	if found {
		pieces = append(pieces, "taskctl "+command)
	}
	return pieces
}

// wrap writes pieces of text, and starts a new line when the next piece does not fit. hang is the indentation of
// a new line, in columns. It is reduced if a piece needs the room.
func (t *table) wrap(pieces []string, hang int) {
	for _, piece := range pieces {
		needed := t.measure(strings.TrimRight(piece, " "))
		if t.width+needed > t.columns && needed <= t.columns {
			if strings.TrimSpace(string(t.line)) != "" {
				t.endLine()
			}
			t.line, t.width = t.line[:0], 0
			t.padTo(min(hang, t.columns-needed))
		}
		t.write(piece)
	}
}

func (t *table) write(text string) {
	t.line, t.width = append(t.line, text...), t.width+t.measure(text)
}

func (t *table) padTo(column int) { t.write(strings.Repeat(" ", max(0, column-t.width))) }

func (t *table) endLine() {
	t.out.WriteString(strings.TrimRight(string(t.line), " ") + "\n")
	t.line, t.width = t.line[:0], 0
}

var colourCode = regexp.MustCompile("\x1b\\[[0-9;]*m")

func withoutColour(text string) string {
	if !strings.Contains(text, "\x1b") {
		return text
	}
	return colourCode.ReplaceAllString(text, "")
}

func characters(text string) int { return utf8.RuneCountInString(withoutColour(text)) }

// displayWidth returns how many columns of a terminal the text occupies.
func displayWidth(text string) (columns int) {
	for _, r := range withoutColour(text) {
		switch kind := width.LookupRune(r).Kind(); {
		case unicode.In(r, unicode.Mn, unicode.Me):
		case kind == width.EastAsianWide || kind == width.EastAsianFullwidth:
			columns += 2
		default:
			columns++
		}
	}
	return columns
}
