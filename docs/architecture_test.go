package docs_test

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	module       = "oneeffect/"
	architecture = "docs/internals/imports.md"
)

// graph maps each package to the packages that it imports. Test files are ignored.
type graph map[string]map[string]bool

// importGraph reads the imports of the packages under the given directories.
func importGraph(t *testing.T, folders ...string) graph {
	t.Helper()
	g := graph{}
	for _, folder := range folders {
		err := filepath.WalkDir(filepath.Join(root, folder), func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && (entry.Name() == "testdata" || strings.HasPrefix(entry.Name(), ".") && entry.Name() != ".."):
				return fs.SkipDir
			case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
				return nil
			}
			rel, err := filepath.Rel(root, name)
			if err != nil {
				return err
			}
			return g.read(filepath.ToSlash(rel))
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for from, to := range g { // drop the imports of packages outside these directories
		maps.DeleteFunc(to, func(other string, _ bool) bool { return g[other] == nil || other == from })
	}
	return g
}

func (g graph) read(name string) error {
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ImportsOnly)
	if err != nil {
		return err
	}
	pkg := path.Dir(name)
	if g[pkg] == nil {
		g[pkg] = map[string]bool{}
	}
	for _, spec := range file.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return err
		}
		if own, ok := strings.CutPrefix(imported, module); ok {
			g[pkg][own] = true
		}
	}
	return nil
}

// reaches reports whether the first package imports the second indirectly, through at least one other package.
func (g graph) reaches(from, to string) bool {
	seen := map[string]bool{}
	var visit func(string) bool
	visit = func(at string) bool {
		for next := range g[at] {
			if at == from && next == to || seen[next] {
				continue
			}
			seen[next] = true
			if next == to || visit(next) {
				return true
			}
		}
		return false
	}
	return visit(from)
}

// reduced returns the transitive reduction: the graph without the imports that other imports imply.
// The diagram would be unreadable with them.
func (g graph) reduced() graph {
	less := graph{}
	for from, to := range g {
		less[from] = map[string]bool{}
		for other := range to {
			if !g.reaches(from, other) {
				less[from][other] = true
			}
		}
	}
	return less
}

// alone reports whether a package neither imports nor is imported by another package of the graph.
func (g graph) alone(pkg string) bool {
	for _, to := range g {
		if to[pkg] {
			return false
		}
	}
	return len(g[pkg]) == 0
}

// group is a titled box of the architecture diagram. has reports whether a package belongs in the box.
type group struct {
	title string
	has   func(pkg string) bool
}

func under(dir string) group {
	return group{path.Base(dir), func(pkg string) bool { return strings.HasPrefix(pkg+"/", dir+"/") }}
}

var product = []group{
	under("cmd"), under("internal/taskctl"), under("internal/wiring"), under("internal/ui"), under("internal/orchestrator"), under("internal/azure"),
	under("internal/call"), under("internal/tasks"), under("internal/decode"), under("internal/fleet"), under("internal/core"), under("internal/message"),
}

var witness = []group{
	{"emulator", func(string) bool { return true }},
}

// picture renders the graph as a Mermaid flowchart. A package goes into the first group that selects it.
func (g graph) picture(groups []group) string {
	var b strings.Builder
	b.WriteString("```mermaid\nflowchart TD\n")
	ids := map[string]string{}
	left := slices.DeleteFunc(slices.Sorted(maps.Keys(g)), g.alone)
	for i, frame := range groups {
		var rest []string
		fmt.Fprintf(&b, "    subgraph g%d[%q]\n", i, frame.title)
		for _, pkg := range left {
			if !frame.has(pkg) {
				rest = append(rest, pkg)
				continue
			}
			ids[pkg] = strings.NewReplacer("/", "_", "-", "_").Replace(pkg)
			fmt.Fprintf(&b, "        %s[%q]\n", ids[pkg], strings.TrimPrefix(strings.TrimPrefix(pkg, "internal/"), "emulator/"))
		}
		b.WriteString("    end\n")
		left = rest
	}
	less := g.reduced()
	for _, from := range slices.Sorted(maps.Keys(less)) {
		for _, to := range slices.Sorted(maps.Keys(less[from])) {
			fmt.Fprintf(&b, "    %s --> %s\n", ids[from], ids[to])
		}
	}
	return b.String() + "```\n"
}

func TestImportDiagram_MatchesTheCode(t *testing.T) {
	for name, g := range map[string]struct {
		graph  graph
		groups []group
	}{
		"product":   {importGraph(t, "cmd", "internal"), product},
		"emulators": {importGraph(t, "emulator"), witness},
	} {
		if len(g.graph) < 10 {
			t.Fatalf("%s: found %d packages", name, len(g.graph))
		}
		between(t, architecture, "<!-- begin: "+name+", made by: go test ./docs -rewrite -->\n", "\n<!-- end: "+name+" -->", g.graph.picture(g.groups))
	}
}

func TestImportDiagram_OmitsImpliedImports(t *testing.T) {
	g := graph{"a": {"b": true, "c": true}, "b": {"c": true}, "c": {}}
	drawn := g.picture([]group{{"all", func(string) bool { return true }}})
	for edge, want := range map[string]bool{"a --> b": true, "b --> c": true, "a --> c": false} {
		if strings.Contains(drawn, edge) != want {
			t.Errorf("%s is drawn: %t, want %t, in\n%s", edge, !want, want, drawn)
		}
	}
}
