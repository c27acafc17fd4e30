package command

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"oneeffect/internal/process"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// ANSI colour codes.
const (
	bold   = "1"
	Red    = "31"
	Green  = "32"
	Yellow = "33"
)

// Painter returns a function that colours text for a terminal, unless colour is
// disabled (https://no-color.org).
func Painter(to io.Writer, env process.Environment) func(colour, text string) string {
	if _, ok := Terminal(to); ok && env.Get("NO_COLOR") == "" && env.Get("TERM") != "dumb" {
		return func(colour, text string) string {
			if colour == "" || text == "" {
				return text
			}
			return "\x1b[" + colour + "m" + text + "\x1b[0m"
		}
	}
	return func(_, text string) string { return text }
}

// Format is the value of --output.
type Format string

// The output formats.
const (
	Table Format = "table"
	JSON  Format = "json"
)

// Set implements pflag.Value.
func (f *Format) Set(text string) error {
	switch Format(text) {
	case Table, JSON:
		*f = Format(text)
		return nil
	}
	return fmt.Errorf("%q: expected table or json", text)
}

func (f *Format) String() string { return cmp.Or(string(*f), string(Table)) }

// Type returns the placeholder shown in the help.
func (*Format) Type() string { return "table|json" }

// Print writes rows as a table, or v as JSON.
func (a *App) Print(v any, header []string, rows [][]string) error {
	if a.Output == JSON {
		return a.PrintJSON(v, jsontext.WithIndent("  "))
	}
	if len(header) > 0 {
		rows = append([][]string{header}, rows...)
	}
	_, err := io.WriteString(a.Stdout, aligned(rows))
	return err
}

// Summarize prints a line after a table. JSON output omits it.
func (a *App) Summarize(line string) {
	if a.Output != JSON {
		fmt.Fprintln(a.Stdout, line)
	}
}

// PrintJSON writes v, followed by a newline.
func (a *App) PrintJSON(v any, o ...json.Options) error {
	text, err := json.Marshal(v, append(o, json.Deterministic(true))...)
	if err != nil {
		return err
	}
	_, err = a.Stdout.Write(append(text, '\n'))
	return err
}

// gap is the number of spaces between columns.
const gap = 2

// aligned formats rows as a table.
func aligned(rows [][]string) string {
	var widths []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], width(cell))
		}
	}
	var b strings.Builder
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			line.WriteString(cell)
			line.WriteString(strings.Repeat(" ", widths[i]-width(cell)+gap))
		}
		b.WriteString(strings.TrimRight(line.String(), " "))
		b.WriteByte('\n')
	}
	return b.String()
}

// width returns the display width of a cell, excluding colour codes.
func width(cell string) int {
	n := utf8.RuneCountInString(cell)
	for rest := cell; ; {
		start := strings.Index(rest, "\x1b[")
		if start < 0 {
			return n
		}
		length := strings.IndexByte(rest[start:], 'm') + 1
		if length == 0 {
			return n
		}
		n -= length
		rest = rest[start+length:]
	}
}
