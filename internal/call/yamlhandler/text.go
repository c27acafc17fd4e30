package yamlhandler

import (
	"encoding/xml"
	"errors"
	"strings"

	"oneeffect/internal/decode/jq"
)

// textTemplate is the body that request.text declares.
type textTemplate struct {
	*template
	escape escaper
}

// text parses request.text. Its values are escaped for the declared type, so that a payload cannot change the body's
// structure. A text that is one expression is the whole document, and is sent as it is.
func (p *parser) text(s scalar, declared contentType) *textTemplate {
	substitute := p.substituteAsIs
	if declared.isMarkup() {
		substitute = p.xmlSubstituter(s.line)
	}
	t := &textTemplate{p.templateWith(s, requestInputs, substitute), func(_, value string) (string, error) { return value, nil }}
	t.limit = jq.MaxOutput
	switch whole := len(t.exprs) == 1 && strings.TrimSpace(t.fill("")) == ""; {
	case whole:
		t.literals = []string{"", ""} // without the line break that ends a YAML block
	case len(t.exprs) == 0:
	case declared.computed:
		p.errorf(s.line, "the values in text are escaped for its Content-Type, so that header cannot contain an expression: write the type itself")
	case declared.isMarkup():
		t.escape = escapeXML
	case declared.isMultipart():
		t.escape = rejectBoundary(declared.params["boundary"])
	case declared.isJSON(), declared.media == formType:
		p.errorf(s.line, "text cannot escape values for this Content-Type: write the body as json or form, or as one expression")
	}
	return t
}

// xmlSubstituter returns a function that escapes the ${NAME} variables in the successive literals of one template.
func (p *parser) xmlSubstituter(line int) func(literal string) string {
	var written string
	return func(literal string) string {
		start, from := len(written), 0
		for _, at := range variable.FindAllStringIndex(literal, -1) {
			reference := literal[at[0]:at[1]]
			written, from = written+literal[from:at[0]], at[1]
			value := p.substituteAsIs(reference)
			escaped, err := escapeXML(written, value)
			if err != nil {
				p.errorf(line, "%s: %v", reference, err)
			}
			if _, secret := p.secrets.variables[reference]; secret && escaped != value {
				p.secrets.Suspects = append(p.secrets.Suspects, escaped)
			}
			written += escaped
		}
		written += literal[from:]
		return written[start:]
	}
}

// escapeXML escapes a value for an element, a quoted attribute or a CDATA section.
func escapeXML(before, value string) (string, error) {
	// xml.EscapeText would silently replace these characters.
	if strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && !strings.ContainsRune("\t\n\r", r) || r == 0xFFFE || r == 0xFFFF }) {
		return "", errors.New("the value contains a control character, which XML cannot represent")
	}
	var escaped strings.Builder
	if err := xml.EscapeText(&escaped, []byte(value)); err != nil {
		return "", err
	}
	const open, end = "<![CDATA[", "]]>"
	if strings.LastIndex(before, open) > strings.LastIndex(before, end) { // CDATA has no escapes, so interrupt it
		return end + escaped.String() + open, nil
	}
	return escaped.String(), nil
}

// rejectBoundary returns the escaper of a multipart body, which has no way to escape its boundary.
func rejectBoundary(boundary string) escaper {
	return func(_, value string) (string, error) {
		if boundary != "" && strings.Contains(value, boundary) {
			return "", errors.New("the value contains the multipart boundary: choose a long random boundary")
		}
		return value, nil
	}
}
