package cli

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"
	"time"

	"oneeffect/internal/taskctl/command"
)

// streamBlock is how many rows of a table are aligned and printed together.
const streamBlock = 1000

// stream prints a list of any length in constant memory: as a table, or as an array that is
// the first field of a JSON object.
type stream[T any] struct {
	app    *app
	line   *progress // the terminal's progress line, which is cleared before each write
	field  string
	header []string

	// key, if set, returns an item's key. The table then starts with a KEY column, and the ids move from the second
	// column to the last. See keyFirst.
	key  func(T) string
	keys []string

	started bool // part of the output has been printed
	count   int
	rows    [][]string
	text    bytes.Buffer
	err     error
}

// add appends an item, and returns the first error of the stream.
func (s *stream[T]) add(item T, row []string) error {
	if s.app.Output == command.JSON {
		text, err := command.IndentedJSON(item, "    ")
		separator := ","
		if s.count == 0 {
			separator = s.opening()
		}
		fmt.Fprintf(&s.text, "%s\n    %s", separator, text)
		s.err = cmp.Or(s.err, err)
	} else if row != nil {
		if s.rows = append(s.rows, row); s.key != nil {
			s.keys = append(s.keys, s.key(item))
		}
	}
	if s.count++; s.count%streamBlock == 0 {
		s.flush()
	}
	return s.err
}

func (s *stream[T]) opening() string { return fmt.Sprintf("{\n  %q: [", s.field) }

func (s *stream[T]) flush() {
	s.line.clear()
	if s.app.Output == command.JSON {
		_, err := s.text.WriteTo(s.app.Stdout)
		s.err = cmp.Or(s.err, err)
		return
	}
	// Add a KEY column to the header, unless the whole list is shorter than one block and no row has a key.
	if !s.started && s.key != nil {
		if len(s.rows) < streamBlock && cmp.Or(s.keys...) == "" {
			s.key, s.keys = nil, nil
		} else {
			s.header = keyFirst("KEY", 1, s.header)
		}
	}
	for i, key := range s.keys {
		s.rows[i] = keyFirst(s.app.keyOrID(key, s.rows[i][1]), 1, s.rows[i])
	}
	if s.started {
		s.err = cmp.Or(s.err, s.app.PrintMore(s.header, s.rows))
	} else {
		s.err = cmp.Or(s.err, s.app.Print(nil, s.header, s.rows))
	}
	s.started, s.rows, s.keys = true, nil, nil
}

// end completes the output. In JSON output, it closes the array of rows and then adds the fields of the given struct.
func (s *stream[T]) end(rest any) error {
	if s.app.Output == command.JSON {
		fields, err := command.IndentedJSON(rest, "")
		if err != nil {
			return err
		}
		if s.count == 0 {
			s.text.WriteString(s.opening() + "]")
		} else {
			s.text.WriteString("\n  ]")
		}
		if string(fields) == "{}" {
			s.text.WriteString("\n}\n")
		} else {
			fmt.Fprintf(&s.text, ",%s\n", fields[1:])
		}
	}
	s.flush()
	return s.err
}

const (
	barWidth         = 24
	progressInterval = 5 * time.Second // the time between progress lines if the output is not a terminal
)

// bar shows how much of a bulk action is done. total is 0 if it is unknown. Without a terminal
// it prints a plain line from time to time, so a short action prints none.
func (p *progress) bar(done, total int, detail string) {
	text, filled := fmt.Sprintf("%d dead letters", done), 0
	if total > 0 {
		total = max(total, done)
		text, filled = fmt.Sprintf("%d of %d", done, total), barWidth*done/total
	}
	if detail != "" {
		text += ": " + truncate(detail, 30) // keep it short: a status line that wraps cannot be erased
	}
	switch {
	case p.enabled && total > 0:
		p.update("[%s%s] %s", strings.Repeat("#", filled), strings.Repeat("-", barWidth-filled), text)
	case p.enabled:
		p.update("%s", text)
	case time.Since(p.printed) >= progressInterval:
		p.printed = time.Now()
		fmt.Fprintln(p.to, "progress: "+text)
	}
}
