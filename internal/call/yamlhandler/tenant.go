package yamlhandler

import (
	"context"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
)

// tenants compiles limits.tenant, and returns nil if the handler has none.
func (p *parser) tenants(item *yaml.Node, s scalar, concurrency *int) *handler.Tenants {
	if concurrency == nil && !hasLimit(item, "tenant", s) {
		return nil
	}
	e := p.compileLimit(item, "tenant", s, ".payload.tenant", jq.Compile)
	if e.expr == nil {
		return nil
	}
	t := &handler.Tenants{Of: func(ctx context.Context, c handler.Call) (string, error) {
		tenant, err := evalText(context.WithoutCancel(ctx), e.expr, e.reader.input(c))
		if err != nil { // err may quote the payload
			return "", lineError{e.line, `limits.tenant gave no string, number or boolean: correct it, or add a default with // ""`}
		}
		return tenant, nil
	}}
	if concurrency != nil {
		if t.Concurrency = *concurrency; t.Concurrency < 0 {
			p.errorf(at(item, "limits", "tenantConcurrency"), "tenantConcurrency is %d: set at least 1, or 0 for no limit", t.Concurrency)
		}
	}
	return t
}
