package yamlhandler

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// exampleKey works for an id that is a string or a number.
const exampleKey = `'"account:\(.payload.account)"'`

// exclusive compiles limits.exclusive, and returns nil if the handler has none.
func (p *parser) exclusive(item *yaml.Node, s scalar) func(context.Context, handler.Call) (string, error) {
	if !hasLimit(item, "exclusive", s) {
		return nil
	}
	e := p.compileLimit(item, "exclusive", s, exampleKey, jq.CompileKey)
	if e.expr == nil {
		return nil
	}
	// In jq, "account:" + null is "account:". A task with that key would not exclude the tasks of its real account.
	nullParts := e.expr.NullParts()
	return func(ctx context.Context, c handler.Call) (string, error) {
		in := e.reader.input(c)
		v, err := e.expr.Eval(ctx, in)
		if err != nil {
			return "", e.keyError(err)
		}
		key, ok := jq.Text(v)
		if _, boolean := v.(bool); !ok || boolean || key == "" {
			return "", fmt.Errorf("limits.exclusive on line %d gave no number or non-empty string", e.line)
		}
		if path := nullParts.Find(ctx, in); path != "" {
			return "", fmt.Errorf("%s is null or missing in limits.exclusive on line %d", path, e.line)
		}
		return key, nil
	}
}

// keyError puts jq's error into the detail, which is not logged, because it may quote the payload.
func (e limitExpr) keyError(err error) error {
	r := handler.Report{Description: fmt.Sprintf("limits.exclusive on line %d failed", e.line), Detail: message.Clip(e.reader.secrets.redact(err.Error()), message.MaxExcerpt)}
	if strings.HasPrefix(r.Detail, "cannot add") {
		r.Detail += ": insert a number as in " + exampleKey
	}
	return &exclusive.KeyError{Report: r}
}

// warnOfBlockedKeys warns of the settings with which an ordinary failure leaves an exclusive handler's key held.
func (p *parser) warnOfBlockedKeys(d Declared) {
	for _, r := range d.Requests {
		if (r.Method == http.MethodGet || r.Method == http.MethodHead) && !r.ReadOnly && r.Compensates == "" {
			p.warnf(r.line, "this %s counts as an effect, so a later failure blocks the exclusive key: if it only reads, make it a step with readOnly: true in place of idempotency; "+
				"that changes the handler, so let started tasks finish first", r.Method)
		}
	}
}
