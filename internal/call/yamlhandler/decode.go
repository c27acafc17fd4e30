package yamlhandler

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v4"
)

// load decodes as much of the YAML node n as is valid, and reports the errors. path is n's key for error messages, or
// empty if n is a whole handler. load returns false if a mapping, list or number is unusable: validating n further would
// only report its fields as missing, or the number as 0.
func (p *parser) load(n *yaml.Node, path string, into any) bool {
	err := n.Load(into, yaml.WithKnownFields())
	all, ok := errors.AsType[*yaml.LoadErrors](err)
	if !ok {
		if err != nil {
			p.errorf(n.Line, "%v", err)
		}
		return err == nil
	}
	paths, usable := keyPaths{}, true
	paths.add(n, path)
	for _, one := range all.Errors {
		text, expected := explain(one.Message, paths[position{one.Mark.Line, one.Mark.Column}])
		p.errorf(one.Mark.Line, "%s", text)
		usable = usable && expected != aMapping && expected != aList && expected != aWholeNumber
	}
	return usable
}

// keyPaths maps the position of each value to its key, such as steps[0].request.
type keyPaths map[position]string

func (k keyPaths) add(n *yaml.Node, path string) {
	where := position{n.Line, n.Column}
	if _, seen := k[where]; seen { // aliases may form a cycle
		return
	}
	k[where] = path
	if n.Kind == yaml.AliasNode {
		k.add(n.Alias, path)
	}
	for i, child := range n.Content {
		switch {
		case n.Kind == yaml.SequenceNode:
			k.add(child, fmt.Sprintf("%s[%d]", path, i))
		case i%2 == 0: // a key
		case n.Content[i-1].Value == "<<":
			k.add(child, path)
		default:
			k.add(child, strings.TrimPrefix(path+"."+n.Content[i-1].Value, "."))
		}
	}
}

// explain rewrites a YAML decoder's error in terms of the file, without Go types or YAML tags. It drops the value that
// the decoder quotes, which may be a secret. For a value of the wrong type, it also returns the kind of value that was
// expected, such as a list.
func explain(problem, path string) (text, expected string) {
	if rest, ok := strings.CutPrefix(problem, "cannot construct "); ok && strings.Contains(rest, " into ") {
		tag, _, _ := strings.Cut(rest, " ")
		return wrongType(path, tag, rest[strings.LastIndex(rest, " into ")+len(" into "):])
	}
	problem, _, _ = strings.Cut(problem, " in type ")
	if rest, ok := strings.CutSuffix(problem, " not found"); ok {
		return "unknown " + rest + suggestField(problem), ""
	}
	if path == "" {
		return problem, ""
	}
	return path + ": " + problem, ""
}

const (
	aMapping     = "a mapping"
	aList        = "a list"
	aBoolean     = "true or false"
	aWholeNumber = "a whole number"
)

var tagNames = map[string]string{
	"!!str": "text", "!!int": "a number", "!!float": "a decimal number", "!!bool": "a boolean", "!!seq": aList, "!!map": aMapping,
}

// fieldExamples has an example value for each YAML key, for error messages. Keys that are not listed accept any text.
var fieldExamples = map[string]string{
	"type": "customer.create", "method": "POST", "result": "/id", "bodyField": "/requestId", "scheme": "natural", "form": "uuid",
	"honoured": "false", "atLeastOnce": "true", "retryIfNotApplied": "true", "readOnly": "true", "results": "true", "attempts": "8", "concurrency": "4", "inProgress": "409",
	"clientId": `"${CLIENT_ID}"`, "clientSecret": `"${SECRET}"`, "username": `"${API_USER}"`, "password": `"${PASSWORD}"`,

	"steps":       "[{ name: first, request: …, idempotency: … }]",
	"compensate":  "{ request: …, idempotency: … }",
	"request":     `{ url: "https://example.com/orders" }`,
	"headers":     "{ Accept: application/json }",
	"idempotency": "{ honoured: false }",
	"retry":       "{ attempts: 8, backoff: 2s..5m }",
	"limits":      "{ concurrency: 4, rate: 20/s }",
	"schedule":    `{ cron: "0 2 1 * *", zone: Europe/Berlin, missed: all }`,
	"tls":         "{ ca: ca.pem }",
	"response":    "{ success: '.body.ok' }",
	"poll":        "{ done: '.body.finished' }",
	"lookup":      `{ url: "https://example.com/orders/{{ .id }}", found: '.status == 200' }`,
	"basic":       `{ username: app, password: "${PASSWORD}" }`,
	"oauth2":      `{ tokenUrl: "https://example.com/token", clientId: app, clientSecret: "${SECRET}" }`,
	"scopes":      "[orders.read, orders.write]",
	"params":      "{ audience: orders }",
}

func wrongType(path, tag, goType string) (text, expected string) {
	expected = aMapping
	switch goType {
	case "bool":
		expected = aBoolean
	case "int":
		expected = aWholeNumber
	case "string", reflect.TypeFor[Scheme]().String(), reflect.TypeFor[Form]().String():
		expected = "text"
	default:
		if strings.HasPrefix(goType, "[]") {
			expected = aList
		}
	}
	example := "- type: customer.create"
	if path != "" {
		key, _, _ := strings.Cut(path[strings.LastIndex(path, ".")+1:], "[")
		example = key + ": " + cmp.Or(fieldExamples[key], `"text"`)
	}
	return fmt.Sprintf("%s must be %s, not %s (example: %s)", cmp.Or(path, "a handler"), expected, cmp.Or(tagNames[tag], "this value"), example), expected
}
