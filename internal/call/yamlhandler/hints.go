package yamlhandler

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"oneeffect/internal/call/httpcall"

	"go.yaml.in/yaml/v4"
)

// curlyQuoted matches a value that starts with a curly quote.
var curlyQuoted = regexp.MustCompile(`(^|: +)[‘’“”„]`)

// backslashFix is the fix for a Windows path or a regular expression in double quotes.
const backslashFix = "a backslash in double quotes starts an escape: use single quotes, or double each backslash"

// syntaxRules follows every error of the YAML parser, whose own text names a place but no fix.
const syntaxRules = "save the file as UTF-8, replace tabs and non-breaking spaces with spaces, and put single quotes around a cron expression, a path or a value with ${NAME}"

// followsFromUnset reports whether e is an invalid-URL error on a line with an unset variable. Such an error would
// mislead: the variable is reported separately, and the URL may well be correct.
func (p *parser) followsFromUnset(e lineError) bool {
	return slices.Contains(p.unset, e.line) && strings.Contains(e.text, "http(s)://host/")
}

// suggestField returns a hint for an unknown-field error, or "". If the field is valid elsewhere in the YAML file, the
// hint says where to move it. If it is a synonym or another spelling of a known field, as "honored" is of "honoured",
// the hint names that field.
func suggestField(problem string) string {
	var name string
	if _, err := fmt.Sscanf(problem, "field %s not found", &name); err != nil {
		return ""
	}
	places := fieldPlaces{}
	places.add(reflect.TypeFor[entry](), "")
	places.add(reflect.TypeFor[Auth](), "auth.")
	for _, ofStep := range []string{"when", "compensate", "readOnly"} {
		places[ofStep] = []string{"to a step"}
	}
	if len(places[name]) > 0 {
		return ": move it " + strings.Join(places[name], ", or ")
	}
	normal := strings.NewReplacer("_", "", "-", "", "honored", "honoured").Replace(strings.ToLower(name))
	for known := range places {
		if strings.ToLower(known) == normal || synonyms[normal] == known {
			return ": write " + known
		}
	}
	return ""
}

// synonyms maps the names that other workflow formats use to ours.
var synonyms = map[string]string{
	"if": "when", "condition": "when", "compensation": "compensate", "undo": "compensate", "rollback": "compensate", "unauthorised": "unauthorized",
	"timezone": "zone", "tz": "zone",
}

// fieldPlaces describes where each YAML field is valid.
type fieldPlaces map[string][]string

func (places fieldPlaces) add(t reflect.Type, prefix string) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return
	}
	place := "under " + strings.TrimSuffix(prefix, ".")
	switch t {
	case reflect.TypeFor[entry]():
		place = "to the handler"
	case reflect.TypeFor[callEntry]():
		place = "to the handler or step"
	}
	for f := range t.Fields() {
		switch name := f.Tag.Get("yaml"); name {
		case "":
		case ",inline":
			places.add(f.Type, prefix)
		default:
			places[name] = append(places[name], place)
			places.add(f.Type, prefix+name+".")
		}
	}
}

var (
	// authReference matches the env:NAME and file:PATH forms of auth, but not a file URL.
	authReference = regexp.MustCompile(`^(?:Bearer |Basic )?(env|file):/?[^/]`)
	// likelyVariable distinguishes env:TENANT from a tag such as env:prod.
	likelyVariable = regexp.MustCompile(`^env:[A-Z][A-Z0-9_]*$`)
)

// checkReferences reports env:NAME and file:PATH outside the auth field. Only auth resolves these forms; anywhere else
// they are literal text. The report never quotes a value, which may be a secret.
func (p *parser) checkReferences(n *yaml.Node, parent string) {
	written := func(n *yaml.Node) string { return p.source(scalar{n.Value, position{n.Line, n.Column}}) }
	for i, child := range n.Content {
		key := parent
		if n.Kind == yaml.MappingNode {
			if i%2 == 0 {
				continue
			}
			key = written(n.Content[i-1])
		}
		p.checkReferences(child, key)
		text := written(resolve(child))
		match := authReference.FindStringSubmatch(text)
		if match == nil || key == "auth" {
			continue
		}
		report, fix := p.errorf, `write "${NAME}" to use an environment variable`
		freeText := slices.Contains([]string{"headers", "params", "scopes", "<<"}, parent) && !httpcall.CredentialName.MatchString(key)
		switch {
		case freeText && !likelyVariable.MatchString(text):
			continue
		case freeText:
			report = p.warnf
		case key == match[1], parent == "tls" && match[1] == "file":
			fix = "remove the prefix"
		case parent == "headers" && match[1] == "file":
			fix = "use auth: file:PATH, or auth: { file: PATH, header: NAME }"
		}
		report(child.Line, "%s does not support the %s: prefix: %s", key, match[1], fix)
	}
}
