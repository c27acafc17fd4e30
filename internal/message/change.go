package message

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Change is the body of a webhook: the state of a resource at a version.
type Change struct {
	RequestID string         `json:"requestId"` // the same in every retry
	Resource  string         `json:"resource"`
	Version   int64          `json:"version"`
	State     jsontext.Value `json:"state"` // an object; opaque to the projector
	Unknown   jsontext.Value `json:",embed"`
}

// maxStateDepth limits the nesting of Change.State. Cosmos DB allows 128 levels, and the enclosing batch,
// operation and item use three.
const maxStateDepth = 125

// ParseChange decodes and validates the body of a webhook. Its errors wrap ErrPoison.
func ParseChange(body []byte) (Change, error) {
	var c Change
	body = UTF8(body)
	if err := Decode(body, &c); err != nil {
		return Change{}, fmt.Errorf("%w: %w", ErrPoison, cmp.Or(explainChange(body), err))
	}
	errs := []error{checkRequestID(c.RequestID), CheckEntity("resource", c.Resource), CheckVersion(c.Version)}
	if c.State.Kind() != '{' {
		errs = append(errs, errors.New("state is missing, or not an object"))
	}
	if deeperThan(c.State, maxStateDepth) {
		errs = append(errs, fmt.Errorf("state is nested too deeply: the limit is %d levels", maxStateDepth))
	}
	if err := errors.Join(errs...); err != nil {
		return Change{}, fmt.Errorf("%w: %w", ErrPoison, cmp.Or(explainChange(body), err))
	}
	return c, nil
}

// explainChange returns an error for the usual mistakes in a webhook body: wrongly capitalised field names, and a
// version that is not an int64.
func explainChange(body []byte) error {
	var fields map[string]jsontext.Value
	_ = json.Unmarshal(body, &fields) // the caller reports invalid JSON
	var errs []error
	for _, given := range slices.Sorted(maps.Keys(fields)) {
		for _, name := range []string{"requestId", "resource", "version", "state"} {
			if fields[name] == nil && strings.EqualFold(given, name) {
				errs = append(errs, fmt.Errorf("field names are case-sensitive: write %q, not %q", name, given))
			}
		}
	}
	if v := fields["version"]; v != nil && json.Unmarshal(v, new(int64)) != nil {
		errs = append(errs, fmt.Errorf("version must be a whole JSON number from 1 to %d", int64(MaxVersion)))
	}
	return errors.Join(errs...)
}

// Limits on the fields of an event that changes an entity, such as a stock item.
const (
	MaxName    = 128       // the maximum length of an entity name or request id, in bytes
	MaxVersion = 1<<53 - 1 // Cosmos DB stores numbers as float64, which may round a larger integer
)

// CheckVersion validates the version of an entity.
func CheckVersion(version int64) error {
	if version < 1 || version > MaxVersion {
		return fmt.Errorf("version is %d, or missing: it must be from 1 to %d", version, MaxVersion)
	}
	return nil
}

// CheckEntity validates the name of the thing that an event changes, such as an invoice. The name may contain any
// letters, spaces and slashes, but no colon, which is the separator in event keys.
func CheckEntity(what, name string) error {
	if name == "" {
		return fmt.Errorf("%s is missing", what)
	}
	if strings.Contains(name, ":") {
		return fmt.Errorf("%s contains a colon, which is the separator in event keys", what)
	}
	return CheckText(what, name, MaxName)
}

// CheckText validates a name that is stored and displayed. It counts bytes, as Cosmos DB does.
func CheckText(what, text string, limit int) error {
	if len(text) > limit {
		return fmt.Errorf("%s has %d bytes, but the limit is %d", what, len(text), limit)
	}
	for _, r := range text {
		if !unicode.IsPrint(r) || r == utf8.RuneError || BreaksPartitionKey(r) {
			return fmt.Errorf("%s contains %+q: only printable characters up to U+FFFF are allowed", what, r)
		}
	}
	return nil
}

func checkRequestID(id string) error {
	if id == "" {
		return errors.New("requestId is missing")
	}
	return CheckText("requestId", id, MaxName)
}
