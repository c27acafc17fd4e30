package taskfile

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"oneeffect/client"
	"oneeffect/internal/message"
)

// lenient lets a decoder pass over duplicate names and invalid UTF-8. Each row is validated later, so that a bad row
// does not fail the whole file.
var lenient = []json.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

var errTooLong = errors.New("longer than 1 MiB: put the data elsewhere and submit a reference to it")

// lineRows reads JSON Lines.
func (o Options) lineRows(r *bufio.Reader, yield func(Row) bool) error {
	var offset int64
	for number := 1; ; number++ {
		text, err := r.ReadSlice('\n')
		tooLong := errors.Is(err, bufio.ErrBufferFull)
		for offset += int64(len(text)); errors.Is(err, bufio.ErrBufferFull); offset += int64(len(text)) {
			text, err = r.ReadSlice('\n')
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return ReadError{err}
		}
		row := Row{Line: number, Offset: offset, Err: errTooLong}
		if text = trim(text); !tooLong && len(text) > 0 {
			o.fill(&row, text)
		}
		if (tooLong || len(text) > 0) && !yield(row) || err != nil {
			return nil
		}
	}
}

// jsonRows reads text[from:], which holds a JSON array, or a sequence of indented objects as jq prints it. It yields a
// row for each element or object.
func (o Options) jsonRows(text []byte, from int64, yield func(Row) bool) error {
	line, counted := lineOf(text, from), int64(0)
	text = text[from:]
	d := jsontext.NewDecoder(bytes.NewReader(text), lenient...)
	lineAt := func(offset int64) int {
		offset = max(offset, counted)
		line, counted = line+bytes.Count(text[counted:offset], []byte("\n")), offset
		return line
	}
	isArray := d.PeekKind() == '['
	if isArray {
		_, _ = d.ReadToken() // skip the bracket
	}
	for !isArray || d.PeekKind() != ']' {
		value, err := d.ReadValue()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
			return fmt.Errorf("line %d: %w", lineAt(syntax.ByteOffset), describe(err))
		} else if err != nil {
			return err
		}
		row := Row{Line: lineAt(d.InputOffset() - int64(len(value))), Offset: from + d.InputOffset(), Err: errTooLong}
		if len(value) <= maxLine {
			o.fill(&row, value)
		}
		if !yield(row) {
			return nil
		}
	}
	if _, err := d.ReadToken(); err != nil {
		return fmt.Errorf("line %d: %w", lineAt(d.InputOffset()), describe(err))
	}
	if len(trim(text[d.InputOffset():])) > 0 {
		return fmt.Errorf("line %d: text follows the end of the array: write one array, or one object per line", lineAt(d.InputOffset()))
	}
	return nil
}

func lineOf(text []byte, offset int64) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// item is the JSON form of a row that is a whole submission, rather than only a payload.
type item struct {
	Type           string         `json:"type"`
	Payload        jsontext.Value `json:"payload"`
	Tasks          []client.Task  `json:"tasks"`
	ExecutionID    identifier     `json:"executionId"`
	IdempotencyKey identifier     `json:"idempotencyKey"`
	RunAt          string         `json:"runAt"`
	PreviousKeys   []string       `json:"previousKeys"`
}

// identifier is an id that JSON may give as a string or as an integer: 42 is read as "42".
type identifier string

var integer = regexp.MustCompile(`^-?\d+$`)

func (id *identifier) UnmarshalJSON(text []byte) error {
	if integer.Match(text) {
		*id = identifier(text)
		return nil
	}
	return json.Unmarshal(text, (*string)(id))
}

// errNoType means that a row holds only a payload, and no task type was given for it.
var errNoType = errors.New(`not a task: pass --type TYPE to submit each row as a payload, or write {"type":…,"payload":…}`)

func (o Options) fill(row *Row, text []byte) {
	var isPayload bool
	if row.Submission, isPayload, row.Err = o.submission(text); !isPayload {
		row.Text = bytes.Clone(text)
	}
	if row.Err != nil {
		return
	}
	switch row.Err = o.setKey(row); {
	case !isPayload || o.Accept.has(row.Line) || row.KeyColumn != "":
	case isPage(text):
		row.Err = fmt.Errorf(`it may be one task, or a page of a list: for a list, put it in a file of its own and pass --split, unless it %s; for one task, pass %s`, submittedWhole, o.asOneTask(row.Line))
	case jsontext.Value(text).Kind() == '{':
		row.Warning = listWarning(text)
	}
}

// submission parses one JSON value, normally as a whole submission. The value is only a payload if Options.Type is set
// and the value has no field named "payload" or "tasks".
func (o Options) submission(text []byte) (s client.Submission, isPayload bool, err error) {
	if !utf8.Valid(text) {
		return s, false, errors.New(notUTF8)
	}
	var value jsontext.Value
	if err := json.Unmarshal(text, &value); err != nil {
		return s, false, describe(err)
	}
	var it item
	err = json.Unmarshal(text, &it, json.RejectUnknownMembers(true), json.MatchCaseInsensitiveNames(true))
	wrapped := has(value, "payload") || has(value, "tasks")
	switch {
	case o.keysOnly, o.Type != "" && !wrapped:
		return client.Submission{Type: o.Type, Payload: []byte(value)}, true, nil
	case value.Kind() == '{' && !wrapped && (!has(value, "type") || errors.Is(err, json.ErrUnknownName)):
		return s, false, errNoType
	case err != nil:
		return s, false, describe(err)
	case o.Type != "" && (cmp.Or(it.Type, o.Type) != o.Type || it.Tasks != nil):
		return s, false, fmt.Errorf(`it names its own task type, not %q: omit --type, or write it as {"payload":…}`, o.Type)
	case cmp.Or(it.Type, o.Type) == "" && it.Tasks == nil:
		return s, false, errNoType
	}
	s = client.Submission{
		Type: cmp.Or(it.Type, o.Type), Payload: []byte(it.Payload), Tasks: it.Tasks,
		ExecutionID: string(it.ExecutionID), IdempotencyKey: string(it.IdempotencyKey), PreviousKeys: it.PreviousKeys,
	}
	if it.RunAt != "" {
		if s.RunAt, err = message.ParseTime(it.RunAt); err != nil {
			return s, false, fmt.Errorf("runAt is %w; keep the instant, or a line that was submitted before runs again", err)
		}
	}
	return s, false, nil
}

func fieldsOf(object []byte) (fields map[string]jsontext.Value) {
	_ = json.Unmarshal(object, &fields) // fields stays empty if the JSON is not an object
	return fields
}

// has reports whether an object has a field, in any letter case.
func has(object jsontext.Value, name string) bool {
	for field := range fieldsOf(object) {
		if strings.EqualFold(field, name) {
			return true
		}
	}
	return false
}

// describe rewords a JSON decoding error so that it mentions no Go types.
func describe(err error) error {
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("invalid JSON: %w", syntax.Err)
	}
	mismatch, ok := errors.AsType[*json.SemanticError](err)
	switch {
	case !ok:
		return err
	case errors.Is(err, json.ErrUnknownName):
		return fmt.Errorf("unknown field %.64q: use type, payload, tasks, executionId, idempotencyKey and runAt, and put the task's data under payload", mismatch.JSONPointer.LastToken())
	case mismatch.JSONPointer == "":
		return errors.New(`not a JSON object: write {"type":…,"payload":…}, or pass --type if each row is a payload`)
	}
	return fmt.Errorf("the value at %.64q has the wrong type: write tasks as an array of objects, and type, ids, keys and times as strings", mismatch.JSONPointer)
}
