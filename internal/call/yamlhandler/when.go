package yamlhandler

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/decode/jq"
)

// whenInputs are the fields that a step's "when" condition can read. It cannot read .key or .firstCallAt: a replay can
// change those, and a condition must give the same result each time the workflow runs.
var whenInputs = jq.Inputs{Fields: append([]string{"payload", "id", "steps"}, content.FieldNames...), Data: "payload"}

// when compiles the condition of the step that was just parsed.
func (p *parser) when(step *yaml.Node, s scalar, r *Request) {
	switch source := p.source(s); {
	case strings.HasPrefix(source, "{{"):
		p.errorf(s.line, "when is one jq expression: remove {{ and }}")
	case strings.TrimSpace(source) != "":
		if r.when = p.compileExpr(s.line, source, whenInputs, jq.Compile); r.when != nil {
			// An unknown step name is an error: it evaluates to null, so every task would get the same result from
			// "when".
			p.checkStepNames(s.line, source, r.when, p.errorf)
		}
		r.secrets = p.secrets
	case s.present() || field(step, "when") != nil:
		p.errorf(at(step, "when"), "when has no value: add a jq condition such as '.payload.amount > 0', or remove the field")
	}
}

// Reading names an earlier step on which a "when" condition may depend. Ref and Value state whether the condition
// reads that step's ref and value, and not only whether the step ran.
type Reading struct {
	Step       string
	Ref, Value bool
}

// ConditionReads returns the earlier steps on which the step's condition may depend.
func (d Request) ConditionReads() (all []Reading) {
	if d.when == nil || d.Compensates != "" {
		return nil
	}
	for _, in := range d.inputs {
		if d.when.MayRead("steps", in.step) {
			all = append(all, Reading{Step: in.step, Ref: d.when.Reads("steps", in.step, "ref"), Value: d.when.Reads("steps", in.step, "value")})
		}
	}
	return all
}

// checkSkippable warns if a request without a "when" condition needs the result of an earlier step that has one, and
// so may be skipped.
func (p *parser) checkSkippable(earlier []Request, r Request) {
	if r.when != nil {
		return
	}
	for _, e := range p.exprs {
		for _, field := range e.Fields() {
			for _, name := range field.NamedFields("steps") {
				if !field.HandlesNull() && slices.ContainsFunc(earlier, func(s Request) bool { return s.Step == name && s.when != nil }) {
					p.warnf(r.line, "%s is null if that step is skipped: supply a default with //, or add when: '%[1]s != null'", ".steps"+jq.Selector(name))
					return
				}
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
	if errors.Is(err, jq.ErrInternal) {
		return false, fmt.Errorf("%w: line %d", jq.ErrInternal, d.line)
	}
	if err != nil {
		return false, lineError{d.line, d.secrets.redact(err.Error())}
	}
	return runs, nil
}

// runs evaluates the step's when condition. It ignores cancellation, so that its result depends only on the input.
func (d Request) runs(ctx context.Context, in input) (bool, error) {
	stable := input{"payload": in["payload"], "id": in["id"], "steps": in["steps"]}
	for _, name := range d.messageFields {
		stable[name] = in[name]
	}
	if d.dueZone != nil {
		stable["due"] = in["due"]
	}
	runs, err := holds(ctx, d.when, stable)
	if err != nil {
		return false, fmt.Errorf("when: %w", err)
	}
	return runs, nil
}
