package downstream

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// curlyQuoted matches a value that starts with a curly quote.
var curlyQuoted = regexp.MustCompile(`(^|: +)[‘’“”„]`)

// syntaxError adds the likely cause to a YAML syntax error. It never quotes the file,
// which may contain secrets.
func syntaxError(text string, err error) error {
	if strings.TrimSpace(text) == "" {
		return fmt.Errorf(`the file is empty: start each handler with "- type: NAME" (%w)`, err)
	}
	cause, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return err
	}
	// The parser may notice a mistake only on the following line.
	lines := strings.Split(text, "\n")
	for n := min(cause.Mark.Line, len(lines)); n >= max(cause.Mark.Line-1, 1); n-- {
		switch line := strings.TrimLeft(lines[n-1], " "); {
		case strings.HasPrefix(line, "\t"):
			return fmt.Errorf("line %d: indent with spaces, not tabs (%w)", n, err)
		case strings.HasPrefix(line, "```"):
			return fmt.Errorf("line %d: remove the Markdown code fence (%w)", n, err)
		case strings.Contains(line, "\u00a0"):
			return fmt.Errorf("line %d: replace the non-breaking space with a space (%w)", n, err)
		case curlyQuoted.MatchString(line):
			return fmt.Errorf("line %d: replace the curly quotes with straight quotes (%w)", n, err)
		}
	}
	return err
}

// followsFromUnset reports whether e rejects the form of a URL on a line with an unset
// variable. The variable has its own error, and the URL may well be correct.
func (p *parser) followsFromUnset(e lineError) bool {
	return slices.Contains(p.unset, e.line) && strings.Contains(e.text, "http(s)://host/")
}

// suggestField returns a hint for an unknown-field error, if a field of target differs
// only in case, separators or American spelling.
func suggestField(problem string, target any) string {
	var name string
	if _, err := fmt.Sscanf(problem, "field %s not found", &name); err != nil {
		return ""
	}
	normal := strings.NewReplacer("_", "", "-", "", "honored", "honoured").Replace(strings.ToLower(name))
	for _, known := range fieldNames(reflect.TypeOf(target)) {
		if known != name && strings.ToLower(known) == normal {
			return ": write " + known
		}
	}
	return ""
}

// fieldNames returns the YAML field names of a struct and of the structs in it.
func fieldNames(t reflect.Type) (names []string) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		if tag, ok := f.Tag.Lookup("yaml"); ok {
			name, _, _ := strings.Cut(tag, ",")
			names = append(append(names, name), fieldNames(f.Type)...)
		}
	}
	return names
}
