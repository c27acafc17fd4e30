package yamlhandler

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
)

type lookupEntry struct {
	URL     scalar            `yaml:"url"`
	Headers map[string]scalar `yaml:"headers"`
	Found   scalar            `yaml:"found"`
	Result  string            `yaml:"result"`
}

// lookup describes a GET that finds the effect of a call whose outcome is unknown.
type lookup struct {
	url     *template
	headers []header
	found   *condition
	result  string
}

func (p *parser) lookup(item *yaml.Node, e *lookupEntry) *lookup {
	if e == nil && field(item, "lookup") == nil {
		return nil
	}
	if e = cmp.Or(e, &lookupEntry{}); !e.Found.present() {
		p.errorf(at(item, "lookup"), "lookup.found is missing: add a test such as '.body.items | length > 0' or '.status == 200'")
	}
	return &lookup{
		url: p.url(at(item, "lookup", "url"), e.URL), headers: p.headers(at(item, "lookup", "headers"), e.Headers),
		found: p.condition("lookup.found", effectFound, e.Found), result: p.pointer(at(item, "lookup", "result"), e.Result),
	}
}

// escapeLookup is like escapeURL, but rejects an empty value, which many APIs treat as no filter.
func escapeLookup(before, value string) (string, error) {
	if value == "" {
		return "", errors.New("the value is empty, and could match another task's effect")
	}
	return escapeURL(before, value)
}

func (h *caller) lookup(ctx context.Context, x *exchange) handler.Outcome {
	if hidden := h.declared.hiddenInput(x.Call); hidden != "" {
		return httpcall.UnknownFinal.Outcome("lookup: " + hidden)
	}
	l, in := h.declared.lookup, h.declared.input(x.Call)
	u, err := l.url.renderURL(context.WithoutCancel(ctx), in, escapeLookup)
	if err != nil {
		return unbuilt(httpcall.UnknownFinal.Outcome("lookup: cannot build the URL"), err)
	}
	pointer := cmp.Or(l.result, h.declared.Result)
	r, o := h.get(ctx, x, read{name: "lookup", url: u, headers: l.headers, result: pointer}, in)
	if r == nil {
		return o
	}
	switch found, err := l.found.test(ctx, r, in); {
	case r.IsErrorPage() && !l.found.names(r.Status):
		return r.Failed(httpcall.UnknownRetry, r.description+" as an HTML page, which may be a gateway's")
	case r.Status == http.StatusNotFound:
		return l.notFound(r, r.description)
	case r.requires(effectFound) == impossible:
		return r.Failed(httpcall.UnknownRetry, r.description)
	case err != nil:
		return r.unevaluated(r.description, l.found.name, err)
	case found == proven:
		return r.applied(r.description+": found", cmp.Or(r.found, r.Header.Get("Location")), pointer)
	case found == unproven, r.requires(notApplied) != anyMatch && !l.found.expr.MayRead("status") && !l.found.expr.MayRead("headers"):
		return r.Failed(httpcall.UnknownRetry, r.description+": the response has no body for lookup.found to test")
	}
	return l.notFound(r, r.description+": not found")
}

// notFound returns the outcome of a lookup that has not found the effect. An API that is down may respond with 404, or
// with 200 and an error. So the outcome is Inconclusive unless lookup.found was written for this kind of response.
func (l *lookup) notFound(r *response, description string) handler.Outcome {
	o, doubt := httpcall.Rejected.Outcome(description), ""
	switch {
	case r.IsErrorPage():
		doubt = "it is an HTML page, which may be a gateway's"
	case !l.found.expr.MayRead("body"):
	case r.Status != http.StatusNotFound:
		doubt = doubtOfBody(r.Body, l.found.expr.NamedFields("body"))
	case !l.found.names(r.Status):
		doubt = "lookup.found does not test for that status, so the API may be down"
	}
	if doubt != "" {
		o.Cause, o.Description = handler.Inconclusive, description+", but "+doubt
	}
	return o
}

// doubtOfBody returns why the body of a 2xx may report an error instead of "none", or "". tested has the fields that
// lookup.found reads.
func doubtOfBody(body jsontext.Value, tested []string) string {
	if len(tested) == 0 || body.Kind() == '[' {
		return ""
	}
	var fields map[string]jsontext.Value
	err := json.Unmarshal(body, &fields)
	if err != nil || !slices.ContainsFunc(tested, func(name string) bool { return fields[name] != nil }) {
		return fmt.Sprintf("the body has none of the fields %q that lookup.found tests", tested)
	}
	for _, name := range []string{"error", "errors"} {
		if !slices.Contains([]string{"", "null", "false", `""`, "0", "[]", "{}"}, string(fields[name])) && !slices.Contains(tested, name) {
			return fmt.Sprintf("the body has the field %q", name)
		}
	}
	return ""
}
