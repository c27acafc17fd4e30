package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"

	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
)

// plain turns untrusted text into one printable line, so that it cannot control a terminal.
func plain(text string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			return ' '
		case !unicode.IsPrint(r):
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

// warn prints each text that is not empty as a warning.
func (a *app) warn(texts ...string) {
	for _, text := range texts {
		if text != "" {
			fmt.Fprintln(a.Stderr, "warning:", plain(text))
		}
	}
}

// Limits of table cells, in characters.
const (
	maxShownKey     = 60
	maxShownPreview = 60
)

// keyOrID returns the name of an execution in a list: its key, or else its id. A long key is truncated, except on
// a terminal, where the table's layout makes room for it.
func (a *app) keyOrID(key, id string) string {
	if _, terminal := command.Terminal(a.Stdout); !terminal {
		key = truncate(key, maxShownKey)
	}
	return plain(cmp.Or(key, id))
}

// keysFirst puts the executions' idempotency keys in the first column of a table, and moves their ids from the
// first column to the last. If all keys are empty, it returns the table unchanged.
func (a *app) keysFirst(keys, header []string, rows [][]string) ([]string, [][]string) {
	if cmp.Or(keys...) == "" {
		return header, rows
	}
	for i, row := range rows {
		rows[i] = keyFirst(a.keyOrID(keys[i], row[0]), 0, row)
	}
	return keyFirst("KEY", 0, header), rows
}

func keyFirst(key string, idColumn int, row []string) []string {
	return slices.Concat([]string{cmp.Or(key, "-")}, row[:idColumn], row[idColumn+1:], row[idColumn:idColumn+1])
}

func by(who string) string {
	if who == "" {
		return ""
	}
	return " by " + plain(who)
}

func detail(text string) string {
	if text == "" {
		return ""
	}
	return ": " + plain(text)
}

// truncate shortens text to at most limit characters.
func truncate(text string, limit int) string {
	runes := []rune(text)
	if len(runes) <= limit {
		return text
	}
	return string(runes[:limit-1]) + "…"
}

// timeFlag is a flag that accepts the time formats of message.ParseTime.
type timeFlag time.Time

func (f *timeFlag) Set(text string) error {
	t, err := message.ParseTime(text)
	*f = timeFlag(t)
	return err
}

func (f *timeFlag) String() string { return formatTime(time.Time(*f)) }

func (*timeFlag) Type() string { return "time" }

// formatTime uses UTC, as the logs do.
func formatTime(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return at.UTC().Format("2006-01-02 15:04:05.000Z")
}

// progress is a status line on standard error. If standard error is not a terminal, there is no status line, and
// progress.bar prints an ordinary line from time to time instead.
type progress struct {
	to      io.Writer
	enabled bool
	last    string
	printed time.Time // when progress.bar last printed a line; used if the output is not a terminal
}

func (a *app) progress() *progress {
	_, ok := command.Terminal(a.Stderr)
	return &progress{to: a.Stderr, enabled: ok && a.Env.Get("TERM") != "dumb", printed: time.Now()}
}

// update replaces the status line.
func (p *progress) update(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if !p.enabled || line == p.last {
		return
	}
	p.last = line
	fmt.Fprintf(p.to, "\r\x1b[K%s", line)
}

// clear erases the status line, before other output.
func (p *progress) clear() {
	if p.last != "" {
		fmt.Fprint(p.to, "\r\x1b[K")
		p.last = ""
	}
}
