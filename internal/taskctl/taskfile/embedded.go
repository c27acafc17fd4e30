package taskfile

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
)

// A JSON document may have other text above it, such as a comment or a tool's warning. The file then looks like CSV or
// JSON Lines, and pieces of the document would run as tasks. The functions in this file recognise such a document.

// jsonStart matches a line that starts a JSON object. It cannot match inside a quoted CSV value, because CSV would
// double the quotes around the first field's name.
var jsonStart = regexp.MustCompile(`(?m)^(\[\s*)?\{\s*"[^"]`)

// doubtJSON returns an error if a file that was taken for CSV has a JSON object.
func doubtJSON(text []byte) error {
	at := jsonStart.FindIndex(text[:min(len(text), maxLine)])
	if at == nil {
		return nil
	}
	return embeddedJSON(lineOf(text, int64(at[0])))
}

func embeddedJSON(line int) error {
	if line == 1 {
		return errors.New("line 1 looks like the start of JSON: leave out the text around that with --skip-lines")
	}
	return fmt.Errorf("line %d looks like the start of JSON: leave out the text above it with --skip-lines %s, and any text below its end", line, Lines{{1, line - 1}})
}

var (
	arrayStart     = regexp.MustCompile(`^\[\s*($|["'\d{\[-])`)
	arrayAfterText = regexp.MustCompile(`.\[\s*($|\{)`)
	loneBracket    = regexp.MustCompile(`^(\{|[\]}][,;]?)$`)
)

// opensArray reports whether a line starts an array that continues on the next line.
func opensArray(line []byte) bool {
	return bytes.HasPrefix(line, []byte("[")) && arrayStart.Match(line) && bytes.Count(line, []byte("[")) > bytes.Count(line, []byte("]"))
}

// doubtBrackets returns an error for the first row of a table that is a JSON array, the start of one, or a lone
// bracket. It reads rows instead of lines, because a quoted value may contain indented JSON.
func (o Options) doubtBrackets(t table) (doubt error) {
	if !bytes.ContainsAny(t.text, "[{") {
		return nil
	}
	_ = t.records(func(r record) (bool, error) { // a row that cannot be read is reported elsewhere
		row := bytes.TrimSuffix(t.text[:r.end], []byte("\n"))
		line := trim(row[bytes.LastIndexByte(row, '\n')+1:])
		switch {
		case r.lastLine > r.line || o.Accept.has(r.line):
		case opensArray(line), jsontext.Value(line).Kind() == '[' && jsontext.Value(line).IsValid(lenient...), string(line) == "{":
			doubt = embeddedJSON(r.line)
		case len(line) <= 2 && loneBracket.Match(line):
			doubt = fmt.Errorf("line %d looks like the end of JSON: remove the text before its opening bracket", r.line)
		}
		if doubt != nil && len(o.Columns) > 0 {
			doubt = fmt.Errorf("%w, and omit --columns", doubt)
		}
		if doubt != nil {
			doubt = fmt.Errorf("%w; if the file is CSV, pass --accept-lines %d", doubt, r.line)
		}
		return doubt == nil, nil
	})
	return doubt
}

// doubtLines returns an error if the start of a file that was taken for JSON Lines has a document of several lines.
// Below the first object line, only an array counts: an indented object there is rejected line by line.
func doubtLines(head []byte) error {
	offset, belowObject := 0, false
	for text := range bytes.Lines(head) {
		line := trim(text)
		opensObject := bytes.HasPrefix(line, []byte("{")) && bytes.ContainsAny(line[len(line)-1:], "{[")
		if opensArray(line) || opensObject && !belowObject {
			_, err := jsontext.NewDecoder(bytes.NewReader(head[offset:]), lenient...).ReadValue()
			// head may be only the start of a large file.
			if err == nil || errors.Is(err, io.ErrUnexpectedEOF) && len(head)-offset > maxLine/2 {
				return embeddedJSON(lineOf(head, int64(offset)))
			}
			return nil
		}
		if !belowObject && !bytes.HasPrefix(line, []byte("{")) && arrayAfterText.Match(line) {
			return fmt.Errorf("line %d looks like text and the start of JSON: remove the text before its opening bracket", lineOf(head, int64(offset)))
		}
		offset, belowObject = offset+len(text), belowObject || hasObjectLine(line)
	}
	return nil
}
