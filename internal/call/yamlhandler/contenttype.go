package yamlhandler

import (
	"encoding/json/jsontext"
	"mime"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

const formType = "application/x-www-form-urlencoded"

// contentType is a Content-Type that request.headers declares. The zero value is none.
type contentType struct {
	media    string // in lower case
	params   map[string]string
	computed bool // the header has an expression, so the other fields are empty
}

func (d Request) contentType() (t contentType) {
	i := slices.IndexFunc(d.headers, func(h header) bool { return h.name == "Content-Type" })
	if i < 0 {
		return t
	}
	if t.computed = len(d.headers[i].value.exprs) > 0; t.computed {
		return t
	}
	value := d.headers[i].value.fill("")
	media, _, _ := strings.Cut(value, ";")
	t.media = strings.ToLower(strings.TrimSpace(media))
	_, t.params, _ = mime.ParseMediaType(value) // an invalid type has no parameters
	return t
}

// isJSON also accepts types such as application/x-amz-json-1.1.
func (t contentType) isJSON() bool { return strings.Contains(t.media, "json") }

func (t contentType) isMarkup() bool {
	return strings.HasSuffix(t.media, "/xml") || strings.HasSuffix(t.media, "+xml") || t.media == "text/html"
}

func (t contentType) isMultipart() bool { return strings.HasPrefix(t.media, "multipart/") }

var xmlEncoding = regexp.MustCompile(`^\s*<\?xml[^>]*\sencoding\s*=\s*["']([^"']*)`)

var formFields = regexp.MustCompile(`^[\w.%\[\]-]+=[^\s&]*(&[\w.%\[\]-]+=[^\s&]*)*$`)

// checkUntypedText warns if a text without a Content-Type looks like a format that needs one.
func (p *parser) checkUntypedText(line int, text *textTemplate) {
	const format = "text looks like %s, but is sent as text/plain with unescaped values: %s"
	switch sample := strings.TrimSpace(text.fill("1")); {
	case strings.HasPrefix(sample, "<"):
		p.warnf(line, format, "XML", "declare the header Content-Type, such as application/xml")
	case strings.IndexAny(sample, "{[") == 0 && jsontext.Value(sample).IsValid():
		p.warnf(line, format, "JSON", "write the body as json, as in json: '{a: .payload.a}', or declare the header Content-Type")
	case formFields.MatchString(sample):
		p.warnf(line, format, "a form", "write the body as form, as in form: '{a: .payload.a}', or declare the header Content-Type")
	}
}

// checkContentType warns if the body is not of the declared type. It is no error, because some APIs require that.
func (p *parser) checkContentType(item *yaml.Node, d Request) {
	t, line := d.contentType(), at(item, "request", "headers")
	charsets := []string{t.params["charset"]}
	switch {
	case d.encoding == noBody, t.computed:
		return
	case d.encoding == textBody:
		if declaration := xmlEncoding.FindStringSubmatch(d.text.literals[0]); declaration != nil {
			charsets = append(charsets, declaration[1])
		}
		if t.media == "" {
			p.checkUntypedText(at(item, "request", "text"), d.text)
		} else if t.isMultipart() && t.params["boundary"] == "" {
			p.warnf(line, "a multipart Content-Type needs the boundary that text uses: add '; boundary=…'")
		}
	case t.media == "":
	case d.encoding == formBody && t.media != formType:
		p.warnf(line, "form is sent as %s, but Content-Type declares another type: remove the header, or write the body as json or text", formType)
	case d.encoding != formBody && t.media == formType:
		p.warnf(line, "the body is sent as JSON, but Content-Type declares a form: write the body as form, as in 'form: .payload'")
	case d.encoding != formBody && !t.isJSON():
		p.warnf(line, "the body is sent as JSON, with quotes around a string, but Content-Type declares another type: remove the header, or write the body as text")
	}
	if slices.ContainsFunc(charsets, func(name string) bool { return !slices.Contains([]string{"", "utf-8", "utf8"}, strings.ToLower(name)) }) {
		p.warnf(line, "the body is sent in UTF-8, but its Content-Type or XML declaration names another charset: declare utf-8")
	}
}
