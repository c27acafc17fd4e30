package taskfile

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// doubtEnvelope returns an error if a file is one object that seems to contain the tasks instead of being one.
func (o Options) doubtEnvelope(text []byte) error {
	object := jsontext.Value(trim(text))
	var fields map[string]jsontext.Value
	line := lineOf(text, int64(max(0, bytes.IndexByte(text, '{'))))
	if o.Type == "" || o.Accept.has(line) || json.Unmarshal(object, &fields) != nil ||
		fields[o.KeyColumn] != nil || has(object, "payload") || has(object, "tasks") {
		return nil
	}
	if isNumberedTable(fields) {
		return fmt.Errorf(`line %d: the file is one object with numbered rows: save the table as CSV or as an array, as with pandas' orient="records", or pass --accept-lines %[1]d if the object is one task`, line)
	}
	if list := enclosedList(flatten(fields, "", maxNesting)); list != "" && pagedList(object) == "" { // a page is rejected as a row
		return fmt.Errorf(`line %d: the file is one object around the list %.64q, and has no id: keep only the array if each element is a task, or pass --accept-lines %[1]d if the object is one task`, line, list)
	}
	return nil
}

// maxNesting limits the objects between the outermost one and a list.
const maxNesting = 3

// field is a value in an object, or in a nested one.
type field struct {
	path, name string
	value      jsontext.Value
}

// flatten returns the fields that are not empty, with those of nested objects in their place.
func flatten(fields map[string]jsontext.Value, path string, nesting int) (flat []field) {
	for name, value := range fields {
		switch {
		case value.Kind() == '{' && nesting > 0:
			flat = append(flat, flatten(fieldsOf(value), path+name+".", nesting-1)...)
		case !emptyValue.Match(value):
			flat = append(flat, field{path + name, name, value})
		}
	}
	return flat
}

var (
	emptyValue = regexp.MustCompile(`^(null|""|\[\s*\])$`)
	keyword    = regexp.MustCompile(`^"([a-z]+|[A-Z]+)"$`)
	lastWord   = regexp.MustCompile(`(\p{Lu}?\p{Ll}+|\p{Lu}+)$`)
)

// isID reports whether a field is named like an identifier, such as id, orderNo or ORDER_KEY.
func isID(name string) bool {
	return slices.Contains([]string{"id", "uuid", "guid", "key", "pk", "ref", "reference", "number", "no", "nr"}, strings.ToLower(lastWord.FindString(name)))
}

// enclosedList returns the path of a list of several objects if no other field could identify a task,
// and otherwise "". A keyword such as "ok" identifies none, and neither do numbers of which one counts
// the list. Because a task may have those too, they are ignored only beside elements that have an id.
func enclosedList(fields []field) string {
	i := slices.IndexFunc(fields, func(f field) bool { return f.value.Kind() == '[' })
	var elements []jsontext.Value
	if i < 0 || json.Unmarshal(fields[i].value, &elements) != nil || len(elements) < 2 || !all(elements, isObject) {
		return ""
	}
	haveID := slices.ContainsFunc(slices.Collect(maps.Keys(fieldsOf(elements[0]))), isID)
	counted := slices.ContainsFunc(fields, func(f field) bool { return string(f.value) == strconv.Itoa(len(elements)) })
	for j, f := range fields {
		switch kind := f.value.Kind(); {
		case j == i, kind == 't', kind == 'f', annotation.MatchString(f.name), metadata.MatchString(f.name):
		case haveID && !isID(f.name) && (keyword.Match(f.value) || kind == '0' && counted):
		default:
			return ""
		}
	}
	return fields[i].path
}

func isObject(v jsontext.Value) bool { return v.Kind() == '{' }

// isNumberedTable reports whether an object is a table with a field for each numbered row, or for each
// column of such rows. Numbers that do not start at 0 could be ids, unless several columns have the same.
func isNumberedTable(fields map[string]jsontext.Value) bool {
	values := slices.Collect(maps.Values(fields))
	if !all(values, isObject) {
		return false
	}
	names := func(of map[string]jsontext.Value) []string { return slices.Sorted(maps.Keys(of)) }
	numbered := func(rows []string) bool { return len(rows) > 1 && all(rows, integer.MatchString) }
	if rows := names(fields); numbered(rows) && rows[0] == "0" {
		return true
	}
	rows := names(fieldsOf(values[0]))
	return numbered(rows) && (rows[0] == "0" || len(values) > 1) &&
		all(values, func(column jsontext.Value) bool { return slices.Equal(names(fieldsOf(column)), rows) })
}
