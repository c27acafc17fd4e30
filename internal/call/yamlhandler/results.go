package yamlhandler

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/decode/jq"
)

// reader reports whether a later step may read the given part of a step's result. For example, the path
// ("value", "id") means .steps.NAME.value.id.
type reader func(path ...string) bool

// linkSteps records, in each earlier step, which parts of that step's result the later step reads.
// The values of secret variables are not masked in those parts, because the later step may need to send them.
func linkSteps(earlier []Request, later *Request, exprs []*jq.Expr) {
	all := later.Results
	for i := range earlier {
		if earlier[i].Compensates != "" {
			continue
		}
		step, s := earlier[i].Step, &earlier[i].secrets
		in := resultInput{step: step, exprs: slices.Clone(exprs), reads: func(path ...string) bool {
			return all || slices.ContainsFunc(exprs, func(e *jq.Expr) bool { return e.MayRead(append([]string{"steps", step}, path...)...) })
		}}
		for _, r := range s.namedInResults() {
			if !slices.Contains(in.names, r.With) {
				in.names = append(in.names, r.With)
			}
		}
		s.readers, later.inputs = append(s.readers, in.reads), append(later.inputs, in)
		earlier[i].expect(exprs, later.secrets)
	}
}

// expect records which fields of this step's result a later step's expressions read. They form the example that an
// operator sees when resolving this step.
func (d *Request) expect(exprs []*jq.Expr, later secrets) {
	for _, e := range exprs {
		for _, path := range e.Paths("steps", d.Step, "value") {
			d.expects = cmp.Or(d.expects, &shape.Node{})
			n := d.expects
			for _, part := range path {
				if part.Element {
					n = n.Item()
				} else if later.redact(part.Name) == part.Name { // omit a field whose name contains a secret variable's value
					n = n.Field(part.Name)
				} else {
					break
				}
			}
		}
	}
}

// namedInResults returns the secret variables whose values are replaced by their names in a stored result.
func (s secrets) namedInResults() (all []httpcall.Replacement) {
	for _, part := range s.parts {
		if part.inResults {
			all = append(all, httpcall.Replacement{Value: part.value, With: part.shown})
		}
	}
	for _, reference := range s.credentialVariables {
		all = append(all, httpcall.Replacement{Value: s.variables[reference], With: reference})
	}
	return all
}

func (s secrets) readLater(path ...string) bool {
	return slices.ContainsFunc(s.readers, func(reads reader) bool { return reads(path...) })
}

// redactRef hides secrets in a result's reference, which is the id or URL of the effect. It hides only values that are
// certainly secret, because masking too much would break the programs that read the reference.
func (s secrets) redactRef(ref string) string {
	all := httpcall.Masks(s.Credentials)
	if !s.readLater("ref") {
		all = append(all, s.namedInResults()...)
	}
	return httpcall.ReplaceSecrets(ref, all, httpcall.MinMaskedInResult)
}

// redactValue masks the secrets in the JSON value of a step's result. It returns nil if that makes the JSON
// invalid.
func (s secrets) redactValue(value jsontext.Value) jsontext.Value {
	named := s.namedInResults()
	if len(named) == 0 && len(s.Credentials) == 0 {
		return value
	}
	text := string(value)
	if len(s.readers) == 0 {
		text = httpcall.ReplaceSecrets(text, append(httpcall.Masks(s.Credentials), named...), httpcall.MinMaskedInResult)
	} else {
		text = s.redactUnread(httpcall.ReplaceSecrets(text, httpcall.Masks(s.Credentials), httpcall.MinMaskedInResult), named)
	}
	if text == string(value) {
		return value
	}
	if value = jsontext.Value(text); !value.IsValid() {
		return nil
	}
	return value
}

// redactUnread replaces the secrets in a JSON text, except within the strings that a later step reads.
func (s secrets) redactUnread(text string, named []httpcall.Replacement) string {
	if httpcall.ReplaceSecrets(text, named, httpcall.MinMaskedInResult) == text {
		return text
	}
	return mapStrings(text, func(path []string, raw string) string {
		if s.readLater(path...) {
			return raw
		}
		return httpcall.ReplaceSecrets(raw, named, httpcall.MinMaskedInResult)
	})
}

// mapStrings rewrites each string in the JSON value of a step's result. raw is the quoted string together
// with the separator before it, such as a comma or colon.
func mapStrings(text string, rewrite func(path []string, raw string) string) string {
	var b strings.Builder
	for d, start := jsontext.NewDecoder(strings.NewReader(text)), 0; ; {
		token, err := d.ReadToken()
		if err != nil { // the text has ended, or masking a credential has made it invalid JSON
			return b.String() + text[start:]
		}
		end := int(d.InputOffset())
		raw := text[start:end]
		if token.Kind() == '"' {
			raw = rewrite(slices.AppendSeq([]string{"value"}, d.StackPointer().Tokens()), raw)
		}
		b.WriteString(raw)
		start = end
	}
}

// resultInput describes an earlier step's result that a step reads. In that result, a secret may have been replaced by
// its variable's name.
type resultInput struct {
	step  string
	names []string
	exprs []*jq.Expr // those of the step that reads
	reads reader
}

// lackingInput reports whether the step may read an earlier step's value that was not stored, and that jq would
// therefore take for null. If only is not nil, the step's other expressions are ignored.
func (d Request) lackingInput(c handler.Call, only *jq.Expr) (_ handler.Report, lacks bool) {
	for _, in := range d.inputs {
		problem := c.Results[in.step].Large.Problem
		if problem == "" {
			continue
		}
		if only != nil && in.usedBy(only) || only == nil && (d.Results || slices.ContainsFunc(in.exprs, in.usedBy)) {
			return handler.Lacking(in.step, problem), true
		}
	}
	return handler.Report{}, false
}

// usedBy reports whether an expression uses the value. MayRead alone would also stop a step that reads only its
// payload, with syntax that is not analysed, such as try or def.
func (in resultInput) usedBy(e *jq.Expr) bool {
	isInput := func(field *jq.Expr) bool { return strings.TrimSpace(field.String()) == "." }
	return e.MayRead("steps", in.step, "value") && (e.Reads("steps") || slices.ContainsFunc(e.Fields(), isInput))
}

// hiddenInput returns an error text if the step reads a part of an earlier result in which a secret was replaced by
// its variable's name. That happens only if the handler has changed since the result was stored. Otherwise it
// returns "".
func (d Request) hiddenInput(c handler.Call) string {
	for _, in := range d.inputs {
		result := c.Results[in.step]
		for _, name := range in.names {
			hidden := strings.Contains(result.Ref, name) && in.reads("ref")
			if bytes.Contains(result.Value, []byte(name)) {
				mapStrings(string(result.Value), func(path []string, raw string) string {
					hidden = hidden || strings.Contains(raw, name) && in.reads(path...)
					return raw
				})
			}
			// If the payload contains the name too, report nothing: the downstream may just have echoed the payload.
			if hidden && !bytes.Contains(c.Payload, []byte(name)) {
				return fmt.Sprintf("the result of step %q was stored with the name %s in place of that secret, before this step read it: "+
					"change this step to read only other fields and to take the value from the variable", in.step, name)
			}
		}
	}
	return ""
}
