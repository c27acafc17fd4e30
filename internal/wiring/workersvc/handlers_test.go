package workersvc

import (
	"regexp"
	"testing"

	"oneeffect/internal/decode/jq"
)

func TestNew_WarnsOnceOfTheJQFallback(t *testing.T) {
	const call = `request: {url: "http://api", json: .payload}, idempotency: {honoured: false}`
	yaml := withYAML(`[{type: a, ` + call + `}, {type: b, ` + call + `}]`)
	defer func() { jqFallback = jq.Fallback }()
	for name, c := range map[string]struct {
		cause    error
		handlers func(*Config)
		args     []string
		want     int
	}{
		"YAML":          {jq.ErrInternal, yaml, nil, 1},
		"YAML and key":  {jq.ErrInternal, yaml, []string{"-queue=q", "-format=json", "-key=.body.id"}, 1},
		"key":           {jq.ErrInternal, withHandler(ordinary), []string{"-queue=q", "-format=json", "-key=.body.id"}, 1},
		"type":          {jq.ErrInternal, withHandler(ordinary), []string{"-queue=q", "-format=cloudevents", "-type-from=.subject"}, 1},
		"no expression": {jq.ErrInternal, withHandler(ordinary), nil, 0},
		"working meter": {nil, yaml, nil, 0},
	} {
		jqFallback = func() error { return c.cause }
		_, log, err := configure(t, c.handlers, c.args...)
		if warning := regexp.MustCompile(`level=WARN .* err="` + regexp.QuoteMeta(jq.ErrInternal.Error())); err != nil || len(warning.FindAllString(log, -1)) != c.want {
			t.Errorf("%s: error %v, want %d warnings in: %s", name, err, c.want, log)
		}
	}
}
