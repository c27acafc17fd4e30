package taskfile

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// wrapper describes a JSON object of the form {"value":[…]}, in which Azure APIs return a list.
type wrapper struct {
	start, end int64 // the offsets of the array
	objects    int   // how many of the array's elements are objects
	others     int   // how many of the array's elements are not objects
	annotated  bool  // the object has an OData or Azure paging field
	continues  bool  // the object links to a next page
}

var (
	annotation = regexp.MustCompile(`^@?odata\.|^@?nextLink$`)
	// metadata matches the fields that PowerShell and Cosmos DB put beside a list to describe it, such as its count.
	metadata = regexp.MustCompile(`(?i)^(count|_count|_rid)$`)
)

var errNoWrapper = errors.New("not an object around a list")

// readWrapper parses text that is one object of the form {"value":[…]}. After an error, w has what was read so far.
func readWrapper(text []byte) (w wrapper, err error) {
	d := jsontext.NewDecoder(bytes.NewReader(text), lenient...)
	if err := w.readObject(d); err != nil {
		return w, err
	}
	if w.others > 0 && !w.annotated || len(trim(text[d.InputOffset():])) > 0 {
		return w, errNoWrapper
	}
	return w, nil
}

// readObject reads an object that wraps a list in its field "value". Any other field must be metadata about the
// list, such as nextLink.
func (w *wrapper) readObject(d *jsontext.Decoder) error {
	if open, err := d.ReadToken(); err != nil || open.Kind() != '{' {
		return errNoWrapper
	}
	for d.PeekKind() != '}' {
		token, err := d.ReadToken()
		if err != nil {
			return err
		}
		switch name := token.String(); {
		case annotation.MatchString(name) || metadata.MatchString(name):
			var value jsontext.Value
			value, err = d.ReadValue()
			w.annotated = w.annotated || annotation.MatchString(name)
			w.continues = w.continues || strings.HasSuffix(name, "nextLink") && len(value) > 2 && value.Kind() == '"'
		case name == "value" && w.end == 0 && d.PeekKind() == '[':
			err = w.readArray(d)
		default:
			return errNoWrapper
		}
		if err != nil {
			return err
		}
	}
	if _, err := d.ReadToken(); err != nil || w.end == 0 {
		return errNoWrapper
	}
	return nil
}

func (w *wrapper) readArray(d *jsontext.Decoder) error {
	_, _ = d.ReadToken() // skip the bracket
	w.start = d.InputOffset() - 1
	for d.PeekKind() != ']' {
		if element, err := d.ReadValue(); err != nil {
			return err
		} else if element.Kind() == '{' {
			w.objects++
		} else {
			w.others++
		}
	}
	_, _ = d.ReadToken() // skip the bracket
	w.end = d.InputOffset()
	return nil
}

// mayWrapList reports whether a file starts with an object of the form {"value":[…]}. head is the file's first
// bytes, and may end in the middle of that object.
func mayWrapList(head []byte) bool {
	w, err := readWrapper(head)
	return err == nil || errors.Is(err, io.ErrUnexpectedEOF) && w.objects > 0
}

// isPage reports whether a payload looks like a page from an API: {"value":[…]} with a paging field such as nextLink,
// or with objects in its array.
func isPage(payload []byte) bool {
	if !bytes.ContainsRune(payload, '[') {
		return false
	}
	w, err := readWrapper(payload)
	return err == nil && (w.annotated || w.objects > 0)
}

// rejectSplit returns an error if --split is set. Call it for a file that has no list to split.
func (o Options) rejectSplit() error {
	if !o.Split {
		return nil
	}
	return errors.New(`--split requires a file that is only {"value":[{…},…]}, and whose object has no --key-column and no line in --accept-lines: omit --split, or correct those flags`)
}

// submittedWhole is the case in which a list must not be split. An object and its elements have different keys.
const submittedWhole = "was submitted as one task in the last 90 days, because its work would then run again"

// asOneTask returns the flags with which the object at a line is one task, keyed by its values.
func (o Options) asOneTask(line int) string {
	if o.KeyColumn != "" {
		return fmt.Sprintf("--accept-lines %d and omit --key-column", line)
	}
	return fmt.Sprintf("--accept-lines %d", line)
}

// openJSON reads an array, a sequence of objects, or the array in {"value":[…]}. The last could just as well be one
// payload, so the options must state which it is. An object such as {"items":[…]} is always one task.
func (o Options) openJSON(text []byte) (*File, error) {
	f, from := &File{Format: "JSON"}, int64(0)
	line := lineOf(text, int64(max(0, bytes.IndexByte(text, '{'))))
	w, err := readWrapper(text)
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok && o.Split {
		return nil, fmt.Errorf("line %d: %w", lineOf(text, syntax.ByteOffset), describe(err))
	}
	mayBeList := err == nil && !o.Accept.has(line)
	if object := trim(text); mayBeList && len(object) <= maxLine {
		var whole Row
		o.fill(&whole, object)
		mayBeList = whole.KeyColumn == "" // an object that has the key column is itself the task
	}
	switch {
	case mayBeList && (o.Split || o.keysOnly): // an object without the key column cannot be a row of keys
		f.Format, text, from = `JSON, the array in "value"`, text[:w.end], w.start
		if w.continues {
			f.Notes = []string{"warning: the file is one page of a longer list: submit the page at its nextLink too"}
		}
	case mayBeList:
		// jq is no way out: it changes the keys and payloads of elements that have long numbers.
		return nil, fmt.Errorf(`line %d: {"value":[…]} may be one task, or a list of tasks
for a list, pass --split, which is like "jq .value" but rounds no number, and so changes no key or payload
for one task, pass %s, unless its elements were submitted in the last 90 days
do not split or extract an object that %s`, line, o.asOneTask(line), submittedWhole)
	case o.Split:
		return nil, o.rejectSplit()
	}
	f.rows = func(yield func(Row) bool) error { return o.jsonRows(text, from, yield) }
	return f, o.doubtArrayHeader(f)
}
