package taskfile

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// wrapper is an object whose only content is an array, as APIs return a list.
type wrapper struct {
	field      string // the array's name
	start, end int64  // of the array
	objects    int    // its elements that are objects
	others     int    // its other elements
	annotated  bool   // it has a field of OData or of Azure's paging
	continues  bool   // it links to a next page
}

var (
	annotation = regexp.MustCompile(`^@?odata\.|^@?nextLink$`)
	// metadata matches the other fields that describe a list, such as those of PowerShell and Cosmos DB.
	metadata = regexp.MustCompile(`(?i)^(count|_count|_rid)$`)
)

var errNoWrapper = errors.New("not an object around a list")

// readWrapper reads text that consists of one wrapper. After an error, w is what was read so far.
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

// readObject reads an object that has the list, and otherwise only describes it.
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
		case w.end > 0 || strings.EqualFold(name, "payload") || strings.EqualFold(name, "tasks"):
			return errNoWrapper
		case d.PeekKind() == '[':
			w.field, err = name, w.readArray(d)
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
	_, _ = d.ReadToken() // the bracket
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
	_, _ = d.ReadToken() // the bracket
	w.end = d.InputOffset()
	return nil
}

// mayWrapList reports whether the start of a file is a wrapper, or the first part of a large one.
func mayWrapList(head []byte) bool {
	w, err := readWrapper(head)
	return err == nil || errors.Is(err, io.ErrUnexpectedEOF) && w.objects > 0
}

// pagingField matches the name of a field that leads to further results. A total or a page size
// is not enough, because an order or a print job has one too.
var pagingField = regexp.MustCompile(`(?i)^(has_?(more|next)(_?pages?)?|next_?(page|cursor|token|link|records)\w*|continuation_?token|pagination|paging|page_?info)$`)

// pagedList returns the name of the list if a row is one page of an API's response, and otherwise "".
func pagedList(text []byte) string {
	if !bytes.ContainsRune(text, '[') {
		return ""
	}
	if w, err := readWrapper(text); err == nil && w.field == "value" && (w.annotated || w.objects > 0) { // the last page has no link
		return w.field
	}
	fields := fieldsOf(text)
	if fieldsOf(fields["hits"])["hits"].Kind() == '[' {
		return "hits.hits"
	}
	names := slices.Sorted(maps.Keys(fields))
	if !slices.ContainsFunc(names, pagingField.MatchString) && (fields["next"] == nil || fields["previous"] == nil) {
		return ""
	}
	longest, name := 0, ""
	for _, n := range names {
		if list := fields[n]; list.Kind() == '[' && len(list) > longest && json.Unmarshal(list, new([]struct{})) == nil {
			longest, name = len(list), n
		}
	}
	return name
}

// openJSON reads an array, a sequence of objects, or the array in {"value":[…]}. An array under
// another name could be the list or a part of one payload.
func (o Options) openJSON(text []byte) (*File, error) {
	f, from := &File{Format: "JSON"}, int64(0)
	line := lineOf(text, int64(max(0, bytes.IndexByte(text, '{'))))
	if w, err := readWrapper(text); err == nil && w.field == "value" && !o.Accept.has(line) {
		f.Format, text, from = `JSON, the array in "value"`, text[:w.end], w.start
		if w.continues {
			f.Notes = []string{"warning: the file is one page of a longer list: submit the page at its nextLink too"}
		}
	} else if err := o.doubtEnvelope(text); err != nil {
		return nil, err
	}
	f.rows = func(yield func(Row) bool) error { return o.jsonRows(text, from, yield) }
	return f, o.doubtArrayHeader(f)
}
