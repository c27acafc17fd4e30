package arm

import (
	"regexp"
	"strconv"
	"strings"
)

// expression is a parsed ARM template expression: a call if it has a function name, and otherwise a literal. Indexing
// is represented as a call of the function "[".
type expression struct {
	literal  any
	function string
	args     []expression
}

var token = regexp.MustCompile(`'(?:[^']|'')*'|-?\d+|__bicep\.\w+|\w+|\S`)

type parser struct {
	tokens []string
	failed bool
}

func parse(source string) (expression, bool) {
	p := parser{tokens: token.FindAllString(source, -1)}
	e := p.expression()
	return e, !p.failed && len(p.tokens) == 0
}

func (p *parser) next() string {
	if len(p.tokens) == 0 {
		p.failed = true
		return ""
	}
	t := p.tokens[0]
	p.tokens = p.tokens[1:]
	return t
}

func (p *parser) accept(t string) bool { return len(p.tokens) > 0 && p.tokens[0] == t && p.next() == t }

func (p *parser) expect(t string) { p.failed = !p.accept(t) || p.failed }

func (p *parser) expression() expression {
	t := p.next()
	if len(t) >= 2 && t[0] == '\'' {
		return expression{literal: strings.ReplaceAll(t[1:len(t)-1], "''", "'")}
	}
	if n, err := strconv.Atoi(t); err == nil {
		return expression{literal: float64(n)}
	}
	e := expression{function: t}
	for p.expect("("); !p.failed && !p.accept(")"); p.accept(",") {
		e.args = append(e.args, p.expression())
	}
	for {
		switch {
		case p.accept("."):
			e = expression{function: "[", args: []expression{e, {literal: p.next()}}}
		case p.accept("["):
			e = expression{function: "[", args: []expression{e, p.expression()}}
			p.expect("]")
		default:
			return e
		}
	}
}

// lambda is the value of a lambda expression.
type lambda func(args ...any) any

// evaluate returns an expression's value. It does not check argument counts, because the Bicep compiler has.
func (s scope) evaluate(e expression) any {
	switch e.function {
	case "":
		return e.literal
	case "if":
		if known[bool](s, s.evaluate(e.args[0])) {
			return s.evaluate(e.args[1])
		}
		return s.evaluate(e.args[2])
	case "extensionResourceId":
		if e.args[1].literal == moduleType {
			// Skip the module's scope. It may depend on a subscription or resource group, which this package's
			// resource IDs omit.
			e.args = e.args[1:]
		}
	case "lambda":
		return lambda(func(args ...any) any {
			inner, body := s, len(e.args)-1
			for i, name := range e.args[:body] {
				inner = inner.with(text(name.literal), args[i])
			}
			return inner.evaluate(e.args[body])
		})
	}
	args := make([]any, len(e.args))
	for i := range args {
		args[i] = s.evaluate(e.args[i])
	}
	if s.err != nil {
		return nil
	}
	return s.call(e.function, args)
}

func (s scope) index(of, key any) any {
	switch of := of.(type) {
	case Object:
		if v, ok := of[text(key)]; ok {
			return v
		}
	case []any:
		if i := int(known[float64](s, key)); i >= 0 && i < len(of) {
			return of[i]
		}
	case string:
		return strings.TrimSuffix(of, ">") + "." + text(key) + ">"
	}
	s.fail("%v has no element %v", of, key)
	return nil
}
