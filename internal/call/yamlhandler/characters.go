package yamlhandler

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/call/httpcall"
)

var lineBreak = regexp.MustCompile(`[ \t]*[\r\n]\s*`)

// printable returns a message that quotes the file as one line, with its control characters escaped.
func printable(text string) string {
	var line strings.Builder
	for _, c := range strings.TrimSpace(lineBreak.ReplaceAllString(text, " ")) {
		if unicode.IsControl(c) {
			line.WriteString(strings.Trim(strconv.QuoteRune(c), "'"))
		} else {
			line.WriteRune(c)
		}
	}
	return line.String()
}

// trimLine removes the line break that a value has if it comes from a file, from echo or from a YAML block.
func trimLine(value string) string { return strings.TrimRight(value, "\r\n") }

// getenv returns a variable's value for use outside a jq expression.
func (p *parser) getenv(name string) string { return trimLine(p.environment(name)) }

var wholeURL = regexp.MustCompile(`^https?://\S+$`)

// dataVariable returns a variable's value for use in a jq expression. Only a credential or an address loses its line
// break. Other values may be part of a key that the downstream has stored, or text of several lines.
func (p *parser) dataVariable(name string) string {
	line := p.getenv(name)
	if wholeURL.MatchString(line) || httpcall.CredentialName.MatchString(name) && !strings.Contains(line, "\n") {
		return line
	}
	return p.environment(name)
}

// warnOfLineBreaks warns of each variable of a jq expression that is one line, and keeps the line break at its end.
func (p *parser) warnOfLineBreaks(line int, source string) {
	for _, match := range variable.FindAllStringSubmatch(source, -1) {
		if name := match[1]; p.dataVariable(name) != p.getenv(name) && !strings.Contains(p.getenv(name), "\n") {
			p.warnf(line, "the variable %s ends with a line break, which the expression keeps: remove it unless it is intended", name)
		}
	}
}

var (
	// nameFields hold the names from which ids are derived.
	nameFields = []string{"type", "name"}
	// lineFields hold a credential, an address or the path of a file.
	lineFields = []string{
		"url", "health", "auth", "env", "file", "entra", "username", "password", "tokenUrl", "clientId", "clientSecret",
		"ca", "cert", "key", "serverName",
	}
)

// cleanLines removes the line break from the end of each credential and address below n. It reports any other control
// character in those, in a header's variable and in a name. key is the field that has n. Call it before expand.
func (p *parser) cleanLines(n *yaml.Node, key string) {
	for i, child := range n.Content {
		switch {
		case n.Kind != yaml.MappingNode || key == "headers" || key == "params": // the user chooses these keys
			p.cleanLines(child, key)
		case i%2 == 1:
			p.cleanLines(child, n.Content[i-1].Value)
		}
	}
	getenv := p.getenv
	switch {
	case n.Kind != yaml.ScalarNode:
		return
	case slices.Contains(nameFields, key):
		getenv = p.environment
	case slices.Contains(lineFields, key):
		n.Value = trimLine(n.Value)
		fix := "remove it"
		if n.Style&yaml.DoubleQuotedStyle != 0 {
			fix += "; " + backslashFix
		}
		p.checkLine(n.Line, key, expression.ReplaceAllString(n.Value, ""), fix)
	case key != "headers":
		return
	}
	for _, match := range variable.FindAllStringSubmatch(expression.ReplaceAllString(n.Value, ""), -1) {
		p.checkLine(n.Line, key+": the variable "+match[1], getenv(match[1]), "remove it")
	}
}

// checkLine reports a control character other than a tab. It omits the value, which may be a secret.
func (p *parser) checkLine(line int, what, value, fix string) {
	for _, c := range value {
		if unicode.IsControl(c) && c != '\t' {
			p.errorf(line, "%s contains the control character %q: %s", what, c, fix)
			p.unset = append(p.unset, line)
			return
		}
	}
}
