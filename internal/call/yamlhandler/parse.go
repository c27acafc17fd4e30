package yamlhandler

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// maxFile limits the size of handlers.yaml.
const maxFile = 1 << 20

// ReadHandlers parses handlers.yaml and reports all its errors at once. ${NAME} in
// any value is replaced by the environment variable NAME, which must be set.
func ReadHandlers(r io.Reader, getenv func(string) string) ([]Declared, error) {
	declared, errs := parse(r, getenv)
	if len(errs) > 0 {
		return nil, fmt.Errorf("read handlers: %w", errors.Join(errs...))
	}
	return declared, nil
}

// parse returns the valid entries, and the errors of the others in line order.
func parse(r io.Reader, getenv func(string) string) (declared []Declared, errs []error) {
	text, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	if err != nil {
		return nil, []error{err}
	}
	if len(text) > maxFile {
		return nil, []error{fmt.Errorf("the file is larger than %d bytes", maxFile)}
	}
	var document yaml.Node
	text = message.UTF8(text)
	if err := yaml.Load(text, &document); err != nil {
		return nil, []error{fmt.Errorf("invalid YAML: %s (%s)", printable(err.Error()), syntaxRules)}
	}
	p := parser{environment: getenv, types: map[string]int{}, sources: map[position]string{}}
	declared = p.document(&document)
	slices.SortStableFunc(p.errs, func(a, b lineError) int { return a.line - b.line })
	for _, e := range slices.Compact(p.errs) {
		if !p.followsFromUnset(e) {
			errs = append(errs, e)
		}
	}
	return declared, errs
}

type lineError struct {
	line int
	text string
}

func (e lineError) Error() string { return fmt.Sprintf("line %d: %s", e.line, printable(e.text)) }

type position struct{ line, column int }

// parser is the state of reading one file.
type parser struct {
	environment func(string) string

	types   map[string]int      // the line that declares each task type
	sources map[position]string // values as written, before variables were substituted
	errs    []lineError
	unset   []int // lines with a variable that is not set, or with a control character

	warnings []string // the warnings about the current entry
	earlier  []string // the steps before the current call

	messageFields []string // the fields of the message that the current entry reads

	zone    *time.Location // of the current entry's schedule, or nil
	dueZone *time.Location // zone, once an expression of the entry reads .due

	exprs   []*jq.Expr // the expressions of the current call
	secrets secrets    // the secrets of the current call
}

func (p *parser) errorf(line int, format string, args ...any) {
	p.errs = append(p.errs, lineError{line, fmt.Sprintf(format, args...)})
}

func (p *parser) warnf(line int, format string, args ...any) {
	p.warnings = append(p.warnings, lineError{line, fmt.Sprintf(format, args...)}.Error())
}

func (p *parser) document(document *yaml.Node) []Declared {
	if len(document.Content) != 1 || document.Content[0].Kind != yaml.SequenceNode {
		p.errorf(max(document.Line, 1), "a list is expected, each handler beginning with \"- type: NAME\"")
		return nil
	}
	var all []Declared
	for _, item := range document.Content[0].Content {
		before := len(p.errs)
		p.cleanLines(item, "")
		p.expand(item)
		p.checkReferences(item, "")
		d := p.handler(item)
		d.Warnings, p.warnings = p.warnings, nil
		if len(p.errs) == before {
			all = append(all, d)
		}
	}
	return all
}

var (
	variable     = regexp.MustCompile(`\$\{([^}]*)\}?`)
	smallInteger = regexp.MustCompile(`^(0|-?[1-9]\d{0,8})$`)
)

// expand substitutes ${NAME} variables in the parsed YAML. It runs after parsing, so that a variable's value
// cannot change the file's structure.
func (p *parser) expand(n *yaml.Node) {
	for _, child := range n.Content {
		p.expand(child)
	}
	if n.Kind != yaml.ScalarNode || !variable.MatchString(n.Value) {
		return
	}
	p.sources[position{n.Line, n.Column}] = n.Value
	n.Value = variable.ReplaceAllStringFunc(n.Value, func(text string) string {
		name := variable.FindStringSubmatch(text)[1]
		value := p.getenv(name)
		switch {
		case name == "" || !strings.HasSuffix(text, "}"):
			p.errorf(n.Line, "%q is not a variable: write ${NAME}", text)
		case p.environment(name) == "":
			p.errorf(n.Line, "the variable %s is not set", name)
			p.unset = append(p.unset, n.Line)
		}
		return value
	})
	switch {
	case smallInteger.MatchString(n.Value):
		n.Tag, n.Style = "!!int", 0
	case slices.Contains([]string{"true", "True", "TRUE", "false", "False", "FALSE"}, n.Value):
		n.Tag, n.Style = "!!bool", 0
	}
}

// source returns a value as it is written in the file, before ${NAME} variables were substituted.
func (p *parser) source(s scalar) string {
	if source, ok := p.sources[s.position]; ok {
		return source
	}
	return s.value
}

// at returns the line of the field at path or, if that is missing, of its nearest parent.
func at(n *yaml.Node, path ...string) int {
	for _, name := range path {
		next := field(resolve(n), name)
		if next == nil {
			break
		}
		n = next
	}
	return n.Line
}

// field returns the value of a field of the YAML mapping n, or nil. It ignores fields from a merge key (<<).
func field(n *yaml.Node, name string) *yaml.Node {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return n.Content[i+1]
		}
	}
	return nil
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}
