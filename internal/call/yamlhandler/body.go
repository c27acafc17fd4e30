package yamlhandler

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// encoding is the kind of request body.
type encoding int

const (
	payloadBody encoding = iota // the task's payload, byte for byte
	jsonBody
	formBody
	textBody
	noBody
)

func (p *parser) body(e requestEntry, d *Request) {
	s := e.JSON
	switch {
	case e.Text.present():
		if e.Results || e.JSON.present() || e.Form.present() {
			p.errorf(e.Text.line, "text, json, form and results each define the body: keep one")
		}
		d.encoding, d.text = textBody, p.text(e.Text, d.contentType())
		return
	case e.Form.present():
		s, d.encoding = e.Form, formBody
	case strings.TrimSpace(s.value) == "empty":
		d.encoding = noBody
	case s.present():
		d.encoding = jsonBody
	default:
		return
	}
	if e.Results || e.JSON.present() && e.Form.present() {
		p.errorf(s.line, "json, form and results each define the body: keep one")
	}
	if strings.Contains(p.source(s), "{{ .") || strings.Contains(p.source(s), "{{.") {
		p.warnf(s.line, `{{ … }} in a body is sent literally: the body is one jq expression, so write .payload.name or "text \(.payload.name)"`)
	}
	d.body = p.compile(s.line, p.source(s), requestInputs, jq.CompileStrict)
}

// checkImpliedBody warns of a GET or HEAD that has a body only by default.
func (p *parser) checkImpliedBody(line int, d Request) {
	if read := d.Method == http.MethodGet || d.Method == http.MethodHead; read && d.encoding == payloadBody && !d.Results && d.BodyField == "" {
		p.warnf(line, "this %s sends the payload as its body, which a server or gateway may reject: add json: empty to the request, or json: .payload if the API reads that body", d.Method)
	}
}

// The values of request.formArrays.
const (
	indexedArrays  = "indexed"
	repeatedArrays = "repeated"
)

func (p *parser) formArrays(s scalar, d *Request) {
	switch {
	case !s.present():
	case d.encoding != formBody:
		p.errorf(s.line, "formArrays applies only to form: remove it, or write the body as form")
	case s.value != indexedArrays && s.value != repeatedArrays:
		p.errorf(s.line, "formArrays is %q: use %s for a[0]=x&a[1]=y, or %s for a=x&a=y", s.value, indexedArrays, repeatedArrays)
	}
	d.repeatFields = s.value == repeatedArrays
}

func (d Request) renderBody(ctx context.Context, c handler.Call, in input) (body []byte, err error) {
	switch d.encoding {
	case noBody:
		return nil, nil
	case textBody:
		text, err := d.text.render(ctx, in, d.text.escape)
		return []byte(text), err
	case payloadBody:
		if body, err = d.payload(c); err != nil || d.BodyField == "" {
			return body, err
		}
		payload, ok := jq.Lazy(body)
		if !ok {
			return nil, errors.New("idempotency.bodyField: the payload is not JSON")
		}
		err = jq.Use(ctx, payload, func(v jq.Value) (err error) {
			body, err = d.encodeBody(v, c.Key)
			return err
		})
		return body, err
	}
	v, err := d.body.Eval(ctx, in)
	if err != nil {
		return nil, err
	}
	if v == nil {
		return nil, fmt.Errorf("%s is null or has no output", d.body)
	}
	return d.encodeBody(v, c.Key)
}

func (d Request) encodeBody(v jq.Value, key string) (_ []byte, err error) {
	if d.BodyField != "" {
		if v, err = withField(v, slices.Collect(jsontext.Pointer(d.BodyField).Tokens()), d.Form.Write(key)); err != nil {
			return nil, err
		}
	}
	if d.encoding == formBody {
		return encodeForm(v, d.repeatFields)
	}
	return jq.Encode(v), nil
}

func (d Request) payload(c handler.Call) ([]byte, error) {
	if !d.Results {
		return c.Payload, nil
	}
	results := make(map[string]message.StepResult, len(c.Results))
	for name, r := range c.Results { // the request must not depend on where a value is stored
		results[name] = message.StepResult{Ref: r.Ref, Value: r.Value}
	}
	return json.Marshal(struct {
		Payload jsontext.Value                `json:"payload"`
		Results map[string]message.StepResult `json:"results"`
	}{c.Payload, results}, json.Deterministic(true))
}

// withField returns a copy of v with the idempotency key set at path. v is not modified, because it may be a constant
// that concurrent calls share.
func withField(v jq.Value, path []string, key string) (_ jq.Value, err error) {
	if len(path) == 0 {
		return key, nil
	}
	switch v := v.(type) {
	case nil:
		return withField(map[string]jq.Value{}, path, key)
	case map[string]jq.Value:
		v = maps.Clone(v)
		v[path[0]], err = withField(v[path[0]], path[1:], key)
		return v, err
	case []jq.Value:
		if i, invalid := strconv.Atoi(path[0]); invalid == nil && i >= 0 && i < len(v) {
			v = slices.Clone(v)
			v[i], err = withField(v[i], path[1:], key)
			return v, err
		}
	}
	return nil, fmt.Errorf("idempotency.bodyField: cannot set %q in a value of type %s", path[0], jq.TypeOf(v))
}

// encodeForm writes nested values as a[b]=c and a[0]=c, and omits nulls. With repeat, it writes the plain values of
// an array as a=c&a=d.
func encodeForm(v jq.Value, repeat bool) ([]byte, error) {
	object, ok := v.(map[string]jq.Value)
	if !ok {
		return nil, fmt.Errorf("form must be an object, but is %s", jq.TypeOf(v))
	}
	f := form{repeat: repeat}
	for _, name := range slices.Sorted(maps.Keys(object)) {
		f.add(name, object[name])
	}
	return f.body, f.err
}

type form struct {
	repeat bool
	body   []byte
	err    error
}

func (f *form) add(name string, v jq.Value) {
	if len(f.body) > jq.MaxOutput {
		f.err = fmt.Errorf("the form is larger than %d bytes", jq.MaxOutput)
		return
	}
	switch v := v.(type) {
	case map[string]jq.Value:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			if key == "" || strings.ContainsAny(key, "[]") {
				f.err = fmt.Errorf("the field name %q in %s would change the form's structure", key, name)
			}
			f.add(name+"["+key+"]", v[key])
		}
	case []jq.Value:
		for i, element := range v {
			if _, plain := jq.Text(element); plain && f.repeat {
				f.add(name, element)
			} else {
				f.add(name+"["+strconv.Itoa(i)+"]", element)
			}
		}
	default:
		if text, ok := jq.Text(v); ok {
			if len(f.body) > 0 {
				f.body = append(f.body, '&')
			}
			f.body = append(f.body, url.QueryEscape(name)+"="+url.QueryEscape(text)...)
		}
	}
}
