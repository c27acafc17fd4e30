package yamlhandler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/decode/jq"
)

// template is text with embedded {{ expressions }}.
type template struct {
	source   string   // the text as written in the file, with the whitespace in its expressions normalised
	literals []string // one before each expression, and one at the end
	exprs    []*jq.Expr
	limit    int // the maximum length of the rendered text, or 0 for maxRendered
}

// template parses a text with {{ expressions }}. It finds the expressions before it substitutes variables, so that a
// variable's value is never evaluated.
func (p *parser) template(s scalar, inputs jq.Inputs) *template {
	return p.templateWith(s, inputs, p.substituteAsIs)
}

func (p *parser) substituteAsIs(text string) string {
	return p.replaceVariables(text, p.getenv)
}

// templateWith is like template, but the given function substitutes the variables in each literal.
func (p *parser) templateWith(s scalar, inputs jq.Inputs, substitute func(literal string) string) *template {
	t := &template{}
	for rest := p.source(s); ; {
		literal, after, found := strings.Cut(rest, "{{")
		t.source += literal
		t.literals = append(t.literals, substitute(literal))
		if !found {
			return t
		}
		end := p.expressionEnd(after)
		if end < 0 {
			p.errorf(s.line, "{{ has no closing }}")
			return t
		}
		source := strings.TrimSpace(after[:end])
		t.source += "{{" + jq.Normalize(source) + "}}"
		t.exprs = append(t.exprs, p.compile(s.line, source, inputs, jq.CompileStrict))
		rest = after[end+2:]
	}
}

// expressionEnd returns the index of the }} that closes an expression. An expression such as {a: {b: 1}} contains }}
// itself, so it chooses the first }} that follows valid jq. Failing that, it chooses the first }}, or returns -1 if
// there is none.
func (p *parser) expressionEnd(text string) int {
	for i, tries := 0, 0; i < len(text) && tries < 16; i++ {
		if strings.HasPrefix(text[i:], "}}") {
			if _, err := jq.Compile(p.substituteInJQ(text[:i])); err == nil {
				return i
			}
			tries++
		}
	}
	return strings.Index(text, "}}")
}

func (p *parser) substituteInJQ(source string) string {
	return p.replaceVariables(source, func(name string) string { return httpcall.EscapeJSON(p.dataVariable(name)) })
}

func (p *parser) replaceVariables(text string, valueOf func(name string) string) string {
	return variable.ReplaceAllStringFunc(text, func(reference string) string {
		name := variable.FindStringSubmatch(reference)[1]
		if secretVariable.MatchString(name) {
			p.hideVariables(reference)
			if httpcall.CredentialName.MatchString(name) && !slices.Contains(p.secrets.credentialVariables, reference) {
				p.secrets.credentialVariables = append(p.secrets.credentialVariables, reference)
			}
		}
		return valueOf(name)
	})
}

// compile compiles a jq expression, and warns if it reads the result of a step that is not an earlier step.
func (p *parser) compile(line int, source string, inputs jq.Inputs, compile func(string) (*jq.Expr, error)) *jq.Expr {
	e := p.compileExpr(line, source, inputs, compile)
	if e != nil {
		p.checkStepNames(line, source, e, p.warnf)
	}
	return e
}

// checkStepNames reports each .steps.NAME in a jq expression where NAME is not an earlier step.
func (p *parser) checkStepNames(line int, source string, e *jq.Expr, report func(line int, format string, args ...any)) {
	for _, name := range e.NamedFields("steps") {
		shown := ".steps." + name
		if !strings.Contains(source, name) { // the name came from a ${NAME} variable, so show the expression as written
			shown = source
		}
		if !slices.Contains(p.earlier, name) {
			report(line, "%s does not name an earlier step: correct the name or reorder the steps", shown)
		}
	}
}

// compileExpr compiles a jq expression. If that fails, it reports the error and returns nil.
func (p *parser) compileExpr(line int, source string, inputs jq.Inputs, compile func(string) (*jq.Expr, error)) *jq.Expr {
	e, err := compile(p.substituteInJQ(source))
	character, mistyped := errors.AsType[jq.CharacterError](err)
	switch {
	case mistyped && strings.ContainsRune(source, character.Char):
		// Compile again with same-length placeholders for the ${NAME} variables, so that the error's position refers
		// to the expression as it is written in the file.
		blanked := variable.ReplaceAllStringFunc(source, func(name string) string { return strings.Repeat("x", len(name)) })
		_, asWritten := compile(blanked)
		p.errorf(line, "%v, in: %s", cmp.Or(asWritten, err), source)
	case err != nil && variable.MatchString(source): // omit err, which could quote a secret from a ${NAME} variable
		p.errorf(line, `invalid jq expression: %s (a variable that holds text needs quotes: "${NAME}")`, source)
	case err != nil:
		p.errorf(line, "%v, in: %s", err, source)
	default:
		p.checkInputs(line, source, p.withDue(inputs), e)
		p.warnOfLineBreaks(line, source)
	}
	if e != nil {
		p.exprs = append(p.exprs, e)
		p.noteMessageFields(e)
		p.noteDue(e)
	}
	return e
}

func (p *parser) checkInputs(line int, source string, inputs jq.Inputs, e *jq.Expr) {
	switch err := inputs.Check(e); {
	case err != nil && variable.MatchString(source): // omit err, which could quote a secret from a ${NAME} variable
		p.errorf(line, "%s: the input has only the fields %s", source, inputs)
	case err != nil:
		p.errorf(line, "%s: %v", source, err)
	}
}

// fill returns the text with a placeholder for each expression.
func (t *template) fill(placeholder string) string { return strings.Join(t.literals, placeholder) }

// escaper escapes a value for its position in a template. before is the text that precedes the value.
type escaper func(before, value string) (string, error)

func (t *template) render(ctx context.Context, in input, escape escaper) (string, error) {
	text, limit := t.literals[0], cmp.Or(t.limit, maxRendered)
	for i, e := range t.exprs {
		value, err := evalText(ctx, e, in)
		if err == nil {
			value, err = escape(text, value)
		}
		if err != nil {
			return "", fmt.Errorf("{{ %s }}: %w", e, err)
		}
		if text += value + t.literals[i+1]; len(text) > limit {
			break
		}
	}
	if len(text) > limit {
		return "", fmt.Errorf("the text is longer than %d bytes", limit)
	}
	return text, nil
}

// maxRendered is the maximum length in bytes of a URL or header value that a template produces.
const maxRendered = 16 << 10

func evalText(ctx context.Context, e *jq.Expr, in input) (string, error) {
	v, err := e.Eval(ctx, in)
	if err != nil {
		return "", err
	}
	text, ok := jq.Text(v)
	if !ok {
		return "", fmt.Errorf("the value is %s, but a string, number or boolean is required", jq.TypeOf(v))
	}
	return text, nil
}

// without returns a copy of the template, in which placeholder replaces each expression that reads one of fields.
func (t *template) without(placeholder string, fields ...string) *template {
	known := &template{literals: []string{t.literals[0]}, limit: t.limit}
	for i, e := range t.exprs {
		if slices.ContainsFunc(fields, func(field string) bool { return e.Reads(field) }) {
			known.literals[len(known.exprs)] += placeholder + t.literals[i+1]
		} else {
			known.exprs, known.literals = append(known.exprs, e), append(known.literals, t.literals[i+1])
		}
	}
	return known
}
