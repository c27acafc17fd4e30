package taskfile

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxNesting limits how deep inside an object a list is searched for.
const maxNesting = 3

// listWarning returns a warning if a payload may be a list of tasks rather than one task. This is not an error,
// because an API's list of orders looks just like one order with its items.
func listWarning(payload []byte) string {
	const format = "warning: the object is one task, although %s. If each %s is a task, %s, but first check that this task has not done their work. --accept-lines 1- hides this warning"
	if !bytes.ContainsRune(payload, '[') && !bytes.Contains(payload, []byte(`"0"`)) {
		return ""
	}
	switch path, list := enclosedList(payload, maxNesting); list.Kind() {
	case '[':
		return fmt.Sprintf(format, fmt.Sprintf("%.64q looks like a list of tasks", strings.Join(path, ".")), "element", "submit only that array")
	case '{':
		return fmt.Sprintf(format, "it has numbered rows", "row", `submit them as CSV or as an array (orient="records" in pandas)`)
	}
	return ""
}

// enclosedList returns the largest list inside value, and its path. A list is an array of objects, or an object with
// numbered rows, such as {"0":…,"1":…}. An object with an id field, such as "orderId", counts as a single record, so
// lists inside it are ignored.
func enclosedList(value jsontext.Value, nesting int) (path []string, list jsontext.Value) {
	if value.Kind() == '[' && jsontext.Value(trim(value)[1:]).Kind() == '{' {
		return nil, value
	}
	if value.Kind() != '{' || nesting < 0 {
		return nil, nil
	}
	fields := fieldsOf(value)
	if fields["0"] != nil {
		return nil, value
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if strings.HasSuffix(strings.ToLower(name), "id") && !metadata.MatchString(name) {
			return nil, nil
		}
		if inner, found := enclosedList(fields[name], nesting-1); len(found) > len(list) {
			path, list = append([]string{name}, inner...), found
		}
	}
	return path, list
}
