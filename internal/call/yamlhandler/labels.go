package yamlhandler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/jq"
)

// labelInputs has no field of the message, because a start or a parent stores the labels without one.
var labelInputs = jq.Inputs{Fields: []string{"payload"}, Data: "payload"}

// label is one entry under labels.
type label struct {
	name      string
	line      int
	expr      *jq.Expr
	nullParts *jq.NullParts
}

// labels compiles a handler's labels, and returns nil if it has none.
func (p *parser) labels(item *yaml.Node, entries map[string]scalar) func(context.Context, []byte) (map[string]string, error) {
	if len(entries) > claim.MaxLabels {
		p.errorf(at(item, "labels"), "labels has %d names: declare at most %d", len(entries), claim.MaxLabels)
	}
	var labels []label
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		line := at(item, "labels", name)
		switch source, err := strings.TrimSpace(p.source(entries[name])), claim.CheckLabel(name, ""); {
		case err != nil:
			p.errorf(line, "%v", err)
		case source == "":
			p.errorf(line, "labels.%s has no value: set it to a jq expression such as .payload.%[1]s", name)
		case strings.HasPrefix(source, "{{"):
			p.errorf(line, "labels.%s is one jq expression: remove {{ and }}", name)
		default:
			e := p.compileExpr(line, source, labelInputs, jq.CompileKey)
			p.checkBraces(line, "labels."+name, source, e)
			if e != nil {
				labels = append(labels, label{name, line, e, e.NullParts()})
			}
		}
	}
	if labels == nil {
		return nil
	}
	zone := p.dueZone
	return func(ctx context.Context, payload []byte) (_ map[string]string, first error) {
		in, values := input{}, map[string]string{}
		in["payload"], _ = jq.Lazy(payload)
		addDue(in, payload, zone)
		for _, l := range labels {
			value, err := l.eval(ctx, in)
			if err == nil {
				values[l.name] = value
			}
			first = cmp.Or(first, err)
		}
		return values, first
	}
}

func (l label) eval(ctx context.Context, in input) (string, error) {
	value, err := evalText(ctx, l.expr, in)
	if err != nil { // err may quote the payload
		return "", fmt.Errorf(`labels.%s on line %d gave no string, number or boolean: correct it, or add a default with // "none"`, l.name, l.line)
	}
	if path := l.nullParts.Find(ctx, in); path != "" {
		return "", fmt.Errorf(`%s is null or missing in labels.%s on line %d: correct it, or add a default with // "none"`, path, l.name, l.line)
	}
	return value, nil
}
