package yamlhandler

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/handler"
	"oneeffect/internal/jq"
)

// whenInputs lacks key and firstCallAt. A replay can change them, and a condition must give
// the same answer each time the workflow runs.
var whenInputs = jq.Inputs{Fields: []string{"payload", "id", "steps"}, Data: "payload"}

// when compiles the condition of the step that was just parsed.
func (p *parser) when(step *yaml.Node, s scalar, r *Request) {
	switch source := p.source(s); {
	case strings.HasPrefix(source, "{{"):
		p.errorf(s.line, "when is one jq expression: remove {{ and }}")
	case strings.TrimSpace(source) != "":
		if r.when = p.compileExpr(s.line, source, whenInputs, jq.Compile); r.when != nil {
			p.checkConditionSteps(s.line, source, r.when)
		}
		r.secrets = p.secrets
	case s.present() || field(step, "when") != nil:
		p.errorf(at(step, "when"), "when has no value: add a jq condition such as '.payload.amount > 0', or remove the field")
	}
}

// checkConditionSteps rejects a condition that reads an unknown step. That step is always
// null, so the condition would silently decide every task in the same way.
func (p *parser) checkConditionSteps(line int, source string, when *jq.Expr) {
	names := when.NamedFields("steps")
	for _, match := range stepReference.FindAllStringSubmatch(source, -1) { // in syntax that NamedFields does not follow
		if when.MayRead("steps", match[1]) {
			names = append(names, match[1])
		}
	}
	switch i := slices.IndexFunc(names, func(name string) bool { return !slices.Contains(p.earlier, name) }); {
	case i < 0:
	case strings.Contains(source, names[i]):
		p.errorf(line, notEarlier, ".steps."+names[i])
	default: // the name may be a variable's value
		p.errorf(line, notEarlier, source)
	}
}

// Reading is what a condition may read of an earlier step, besides whether it ran.
type Reading struct {
	Step       string
	Ref, Value bool
}

// namesRef is like namesValue.
var namesRef = regexp.MustCompile(`\bref\b`)

// ConditionReads returns the earlier steps on which the step's condition may depend.
func (d Request) ConditionReads() (all []Reading) {
	if d.when == nil || d.Compensates != "" {
		return nil
	}
	for _, in := range d.inputs {
		if source := d.when.String(); d.when.MayRead("steps", in.step) {
			all = append(all, Reading{
				Step:  in.step,
				Ref:   d.when.MayRead("steps", in.step, "ref") && namesRef.MatchString(source),
				Value: d.when.MayRead("steps", in.step, "value") && namesValue.MatchString(source),
			})
		}
	}
	return all
}

// handlesNull matches an expression that probably provides for a missing value.
var handlesNull = regexp.MustCompile(`//|\b(if|try|select|has|null)\b`)

// checkSkippable warns if an unconditional request needs the result of a conditional step.
func (p *parser) checkSkippable(earlier []Request, r Request) {
	if r.when != nil {
		return
	}
	for _, e := range p.exprs {
		for _, match := range stepReference.FindAllStringSubmatch(e.String(), -1) {
			skippable := slices.ContainsFunc(earlier, func(s Request) bool { return s.Step == match[1] && s.when != nil })
			if skippable && !handlesNull.MatchString(e.String()) {
				p.warnf(r.line, "%s is null if that step is skipped: supply a default with //, or add when: '%[1]s != null'", match[0])
				return
			}
		}
	}
}

// selected reports whether the step's condition holds, given the payload and the earlier results.
// A compensation has the condition of its step. The error may quote the payload.
func (d Request) selected(ctx context.Context, c handler.Call) (bool, error) {
	if d.when == nil {
		return true, nil
	}
	runs, err := d.runs(ctx, d.input(c))
	if err != nil {
		return false, lineError{d.line, d.secrets.redact(err.Error())}
	}
	return runs, nil
}

// runs cannot be interrupted, so that its answer depends only on the input.
func (d Request) runs(ctx context.Context, in input) (bool, error) {
	runs, err := holds(ctx, d.when, input{"payload": in["payload"], "id": in["id"], "steps": in["steps"]})
	if err != nil {
		return false, fmt.Errorf("when: %w", err)
	}
	return runs, nil
}
