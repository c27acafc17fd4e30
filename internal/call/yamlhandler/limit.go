package yamlhandler

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/decode/content"
	"oneeffect/internal/decode/jq"
)

// limitInputs are the fields that are known before a task's claim is read.
var limitInputs = jq.Inputs{Fields: append([]string{"payload", "id"}, content.FieldNames...), Data: "payload"}

// limitExpr is a jq expression under limits.
type limitExpr struct {
	line   int
	expr   *jq.Expr // nil if it is invalid
	reader Request  // builds its input
}

// hasLimit reports whether a handler has the named field under limits, even without a value. s is its decoded value.
func hasLimit(item *yaml.Node, name string, s scalar) bool {
	limits := field(item, "limits")
	return s.present() || limits != nil && field(limits, name) != nil
}

// compileLimit compiles the named field under limits. Call it after the requests have their messageFields, so that adding
// a limit changes no request.
func (p *parser) compileLimit(item *yaml.Node, name string, s scalar, example string, compile func(string) (*jq.Expr, error)) limitExpr {
	e := limitExpr{line: at(item, "limits", name)}
	switch source := strings.TrimSpace(p.source(s)); {
	case source == "":
		p.errorf(e.line, "limits.%s has no value: set it to a jq expression such as %s", name, example)
	case strings.HasPrefix(source, "{{"):
		p.errorf(e.line, "limits.%s is one jq expression: remove {{ and }}", name)
	default:
		p.messageFields = nil
		e.expr = p.compileExpr(e.line, source, limitInputs, compile)
		e.reader.messageFields, e.reader.dueZone, e.reader.secrets = p.messageFields, p.dueZone, p.secrets
		p.checkBraces(e.line, "limits."+name, source, e.expr)
	}
	return e
}

// checkBraces reports a template's braces in the named jq expression. If it compiles, they are text in a string, and
// different tasks get the same value.
func (p *parser) checkBraces(line int, name, source string, compiled *jq.Expr) {
	report := p.warnf
	if compiled == nil {
		report = p.errorf
	}
	if strings.Contains(source, "{{") {
		report(line, `{{ … }} inserts no value in %s, which is one jq expression: write '"text:\(.payload.name)"'`, name)
	}
}
