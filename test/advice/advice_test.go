package advice_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"oneeffect/test/support/prose"
)

// A row is an incident, the advice that ends it, and the result.
type row struct {
	name    string
	sources []source
	story   story
	end     string // the order's status, or "" if it has no claim
	effects string // at the downstream, in order
}

// A story is a list of events and advised steps.
type story []interface{ play(*operator) }

// moment lets the workers react to one part of a story.
const moment = 3 * time.Second

func TestAdvice_Followed(t *testing.T) {
	for _, r := range rows {
		for _, from := range r.sources {
			for tool, usesConsole := range map[string]bool{"taskctl": false, "console": true} {
				t.Run(r.name+"/"+from.name+"/"+tool, func(t *testing.T) {
					t.Parallel()
					inWorld(t, from, func(w *world) {
						r.check(&operator{world: w, usesConsole: usesConsole, command: "taskctl find " + orderKey + from.flags, page: w.pageOf(orderKey)})
					})
				})
			}
		}
	}
}

func (r row) check(o *operator) {
	for _, part := range r.story {
		part.play(o)
		time.Sleep(moment)
	}
	var out string
	defer func() {
		if o.t.Failed() {
			o.t.Logf("effects: %s\n%s", o.effects(), out)
		}
	}()
	o.await("the status "+r.end, func() bool {
		_, out = o.run("taskctl get " + orderKey + o.source.flags)
		return prose.Names(out, "status & "+r.end) || r.end == ""
	})
	if letters := o.mustRun("taskctl dead-letters list --output json" + o.source.flags); strings.Contains(letters, `"verdict"`) {
		o.t.Errorf("dead letters are left: %.1000s", letters)
	}
	if o.effects() != r.effects {
		o.t.Fatalf("want the effects %q", r.effects)
	}
	if fixed(o); o.source != orchestrator {
		o.send(o.payload)
	}
	if time.Sleep(100 * time.Second); o.effects() != r.effects {
		o.t.Errorf("a resend or a late message changed the effects %q", r.effects)
	}
}

func TestAdvice_EveryKindHasARow(t *testing.T) {
	followed := map[string]bool{"": true} // the condition Optional is no advice
	for _, r := range rows {
		for _, part := range r.story {
			if a, ok := part.(advised); ok {
				followed[string(a.when)], followed[string(a.do)] = true, true
			}
		}
	}
	kinds := declaredKinds(t)
	if len(kinds) < len(followed) {
		t.Errorf("found %d conditions and actions in the source, but the rows follow %d", len(kinds), len(followed))
	}
	for name, text := range kinds {
		if !followed[text] {
			t.Errorf("no row follows advice.%s: add one to rows", name)
		}
	}
}

// declaredKinds returns the text of each constant of the types advice.Condition and advice.Action, by name.
func declaredKinds(t *testing.T) map[string]string {
	paths, err := filepath.Glob("../../internal/tasks/advice/*.go")
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[string]string{}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || len(spec.Values) == 0 {
				continue
			}
			if kind, ok := spec.Type.(*ast.Ident); ok && (kind.Name == "Condition" || kind.Name == "Action") {
				literal, _ := spec.Values[0].(*ast.BasicLit)
				if literal == nil {
					t.Fatalf("advice.%s is not a string literal", spec.Names[0])
				}
				kinds[spec.Names[0].Name], _ = strconv.Unquote(literal.Value) // the package compiles
			}
		}
	}
	return kinds
}
