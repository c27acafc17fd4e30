package taskfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// wrapper is an object whose only content is an array, as APIs return a list.
type wrapper struct {
	field      string
	start, end int64 // of the array
	objects    int   // its elements that are objects
	annotated  bool  // it has a field of OData or of Azure's paging
	continues  bool  // it links to a next page
}

var annotation = regexp.MustCompile(`^@?odata\.|^@?nextLink$`)

var errNoWrapper = errors.New("not an object around a list")

// readWrapper reads text that consists of one wrapper. After an error, w is what was read so far.
func readWrapper(text []byte) (w wrapper, err error) {
	d := jsontext.NewDecoder(bytes.NewReader(text), lenient...)
	if open, err := d.ReadToken(); err != nil || open.Kind() != '{' {
		return w, errNoWrapper
	}
	others := 0
	for d.PeekKind() != '}' {
		token, err := d.ReadToken()
		if err != nil {
			return w, err
		}
		switch name := token.String(); {
		case annotation.MatchString(name) || name == "count":
			value, err := d.ReadValue()
			if err != nil {
				return w, err
			}
			w.annotated = w.annotated || name != "count"
			w.continues = w.continues || strings.HasSuffix(name, "nextLink") && len(value) > 2 && value.Kind() == '"'
		case w.end > 0 || d.PeekKind() != '[' || strings.EqualFold(name, "payload") || strings.EqualFold(name, "tasks"):
			return w, errNoWrapper
		default:
			_, _ = d.ReadToken() // the bracket
			w.field, w.start = name, d.InputOffset()-1
			for d.PeekKind() != ']' {
				if element, err := d.ReadValue(); err != nil {
					return w, err
				} else if element.Kind() == '{' {
					w.objects++
				} else {
					others++
				}
			}
			_, _ = d.ReadToken() // the bracket
			w.end = d.InputOffset()
		}
	}
	if _, err := d.ReadToken(); err != nil || w.end == 0 || others > 0 && !w.annotated || len(trim(text[d.InputOffset():])) > 0 {
		return w, errNoWrapper
	}
	return w, nil
}

// mayWrapList reports whether the start of a file is a wrapper, or the first part of a large one.
func mayWrapList(head []byte) bool {
	w, err := readWrapper(head)
	return err == nil || errors.Is(err, io.ErrUnexpectedEOF) && w.objects > 0
}

// isPage reports whether a row is an API's response with a list.
func isPage(text []byte) bool {
	if !bytes.Contains(text, []byte(`"value"`)) {
		return false
	}
	w, err := readWrapper(text)
	return err == nil && w.annotated && w.field == "value"
}

// openJSON reads an array, a sequence of objects, or the array in {"value":[…]}. An array under
// another name could be the list or a part of one payload.
func (o Options) openJSON(text []byte) (*File, error) {
	f, from := &File{Format: "JSON"}, int64(0)
	line := lineOf(text, int64(max(0, bytes.IndexByte(text, '{'))))
	switch w, err := readWrapper(text); {
	case err != nil || o.Accept.has(line):
	case w.field == "value":
		f.Format, text, from = `JSON, the array in "value"`, text[:w.end], w.start
		if w.continues {
			f.Notes = []string{"warning: the file is one page of a longer list: submit the page at its nextLink too"}
		}
	case w.objects > 1 && o.Type != "":
		return nil, fmt.Errorf(`line %d: the file is one object around the list %.64q: rename that field to "value" if each element is a task, or pass --accept-lines %[1]d if the object is one task`, line, w.field)
	}
	f.rows = func(yield func(Row) bool) error { return o.jsonRows(text, from, yield) }
	return f, nil
}
