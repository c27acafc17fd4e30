package dashboard

import (
	"cmp"
	"encoding/json/jsontext"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The kinds of signalField.
const (
	kindBoolean = "boolean"
	kindText    = "text"
	kindNumber  = "number"
	kindTime    = "time"
)

// fieldKinds maps each single value of a shape.Example to the kind of its field. It lacks null, which stands for any JSON.
var fieldKinds = map[string]string{"false": kindBoolean, `""`: kindText, "0": kindNumber, `"0001-01-01T00:00:00Z"`: kindTime}

// signalField is one field of the form that sends a signal without JSON.
type signalField struct {
	Key   string // its name in the JSON object; empty if the signal is a single value
	Label string
	Kind  string
	Input string // its name in the form
	Text  string // what the user entered; "true" or "false" for a boolean
}

// signalFields is the form of a signal's value. It is nil if the value needs the JSON editor.
type signalFields []signalField

// fieldsOf returns the fields of a signal whose example is a flat object or a single value, with the user's input.
func fieldsOf(signal, example string, entered url.Values) (fields signalFields) {
	add := func(key, kind string) {
		input := "field" + strconv.Itoa(len(fields))
		fields = append(fields, signalField{Key: key, Label: cmp.Or(key, signal), Kind: kind, Input: input, Text: entered.Get(input)})
	}
	if kind := fieldKinds[example]; kind != "" {
		add("", kind)
		return fields
	}
	in := jsontext.NewDecoder(strings.NewReader(example))
	start, err := in.ReadToken()
	if err != nil || start.Kind() != '{' {
		return nil
	}
	for in.PeekKind() != '}' {
		name, err := in.ReadToken()
		if err != nil {
			return nil
		}
		key := name.String()
		value, err := in.ReadValue()
		if err != nil || key == "" || fieldKinds[string(value)] == "" {
			return nil
		}
		add(key, fieldKinds[string(value)])
	}
	return fields
}

// SignalFields returns the fields of a signal form, or nil.
func (f stepForm) SignalFields() signalFields { return fieldsOf(f.Signal, f.Example, f.entered) }

// EnteredJSON reports whether the rejected form is the JSON editor.
func (f stepForm) EnteredJSON() bool { return f.entered.Has("value") }

// IsApproval reports whether the field's name shows that true approves. For another, such as "blocked", true may reject.
func (f signalField) IsApproval() bool {
	return slices.Contains([]string{"approve", "approved"}, strings.ToLower(f.Label)) || f.Key == "" && strings.EqualFold(f.Label, "approval")
}

// Decision returns the only boolean field, whose two buttons send the form. It returns nil if there are none or several.
func (fields signalFields) Decision() (only *signalField) {
	for i, f := range fields {
		if f.Kind != kindBoolean {
			continue
		}
		if only != nil {
			return nil
		}
		only = &fields[i]
	}
	return only
}

// value returns the signal's value. An empty field is omitted.
func (fields signalFields) value() (jsontext.Value, error) {
	var members []string
	for _, f := range fields {
		value, err := f.value()
		switch {
		case err != nil:
			return nil, err
		case value == nil:
		case f.Key == "":
			return value, nil
		default:
			key, _ := jsontext.AppendQuote(nil, f.Key) // it was read from valid JSON
			members = append(members, string(key)+":"+string(value))
		}
	}
	if members == nil {
		return nil, invalid("every field is empty, so no signal was sent: fill in at least one")
	}
	return jsontext.Value("{" + strings.Join(members, ",") + "}"), nil
}

// value returns the field's input as JSON, or nil if it is empty.
func (f signalField) value() (jsontext.Value, error) {
	wrong := func(fix string) (jsontext.Value, error) {
		return nil, invalid(fmt.Sprintf("no signal was sent: for “%s”, %s", f.Label, fix))
	}
	kind, text := f.Kind, f.Text
	if kind != kindText {
		text = strings.TrimSpace(text)
	}
	switch {
	case kind == kindBoolean && (text == "true" || text == "false"):
		return jsontext.Value(text), nil
	case kind == kindBoolean:
		return wrong("choose an answer")
	case text == "":
		return nil, nil
	case kind == kindNumber:
		if number := jsontext.Value(text); number.Kind() == '0' && number.IsValid() {
			return number, nil // not parsed, so that it keeps its digits
		}
		return wrong("enter a number without separators, such as 1250")
	case kind == kindTime:
		if _, err := time.Parse(time.RFC3339, text); err != nil {
			return wrong("enter a time such as 2030-01-31T14:00:00Z")
		}
	}
	quoted, err := jsontext.AppendQuote(nil, text)
	if err != nil {
		return wrong("enter text in UTF-8")
	}
	return quoted, nil
}
