package yamlhandler

import (
	"maps"
	"slices"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/call/httpcall"
)

// checkGateway warns of what a gateway in front of the API can do to a call without the worker noticing.
func (p *parser) checkGateway(item *yaml.Node, e callEntry, d Request) {
	warn := func(line int, text string) {
		if text != "" {
			p.warnf(line, "%s", text)
		}
	}
	if !d.repeatable() {
		warn(at(item, "request", "method"), httpcall.MethodWarning(d.Method))
	}
	warn(at(item, "idempotency", "header"), httpcall.HeaderWarning(d.Header))
	warn(at(item, "auth", "header"), httpcall.HeaderWarning(d.Auth.Header))
	sections := []map[string]scalar{e.Request.Headers}
	if e.Lookup != nil {
		sections = append(sections, e.Lookup.Headers)
	}
	for _, headers := range sections {
		for _, name := range slices.Sorted(maps.Keys(headers)) {
			warn(headers[name].line, httpcall.HeaderWarning(name))
		}
	}
}
