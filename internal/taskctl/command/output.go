package command

import (
	"cmp"
	"encoding/json/v2"
	"fmt"
	"io"

	"oneeffect/internal/decode/content"
	"oneeffect/internal/wiring/process"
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

// Print writes rows as a table, or v as JSON. On a terminal the table fits the width, so put
// the most useful columns first. Anywhere else each row is one line, which scripts rely on.
func (a *App) Print(v any, header []string, rows [][]string) error {
	if a.Output == JSON {
		text, err := IndentedJSON(v, "")
		if err == nil {
			_, err = a.Stdout.Write(append(text, '\n'))
		}
		return err
	}
	columns, _ := Terminal(a.Stdout)
	_, err := io.WriteString(a.Stdout, formatTable(header, rows, columns))
	return err
}

// PrintMore continues a table that Print started. On a terminal it repeats the header, because the new rows may
// need different column widths.
func (a *App) PrintMore(header []string, rows [][]string) error {
	if columns, _ := Terminal(a.Stdout); columns == 0 || len(rows) == 0 {
		header = nil
	}
	return a.Print(nil, header, rows)
}

// Summarize prints a line after a table. JSON output omits it.
func (a *App) Summarize(line string) {
	if a.Output != JSON {
		fmt.Fprintln(a.Stdout, line)
	}
}

// PrintJSON writes v on one line.
func (a *App) PrintJSON(v any) error {
	text, err := json.Marshal(v, json.Deterministic(true))
	if err == nil {
		_, err = a.Stdout.Write(append(content.EscapeControls(text), '\n'))
	}
	return err
}

// IndentedJSON encodes v as Print does, with prefix before every line but the first.
func IndentedJSON(v any, prefix string) ([]byte, error) {
	text, err := json.Marshal(v, json.Deterministic(true))
	if err != nil {
		return nil, err
	}
	return content.IndentJSON(text, prefix), nil
}
