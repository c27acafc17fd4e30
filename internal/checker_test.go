package internal_test

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
)

const module = "oneeffect/"

// source is what the checks need to know about one Go file.
type source struct {
	path       string    // slash-separated, from the root of the module
	syntax     *ast.File // the whole file if it belongs to a command; otherwise only its imports
	imports    []string
	clientUses []string // its uses of the client side of net/http
}

func (s source) pkg() string { return path.Dir(s.path) }
func (s source) test() bool  { return strings.HasSuffix(s.path, "_test.go") }

// scan parses every Go file of the module, whatever its build constraints. It skips nested
// modules.
func scan(root fs.FS) ([]source, error) {
	var files []source
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != ".":
			base := entry.Name()
			if base == "testdata" || base == "vendor" || strings.HasPrefix(base, ".") || strings.HasPrefix(base, "_") {
				return fs.SkipDir
			}
			if _, err := fs.Stat(root, name+"/go.mod"); err == nil {
				return fs.SkipDir
			} else if !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		case strings.HasSuffix(name, ".go"):
			file, err := read(root, name)
			if err != nil {
				return fmt.Errorf("parse %s: %w", name, err)
			}
			files = append(files, file)
		}
		return nil
	})
	return files, err
}

func read(root fs.FS, name string) (source, error) {
	text, err := fs.ReadFile(root, name)
	if err != nil {
		return source{}, err
	}
	set := token.NewFileSet()
	mode := parser.ImportsOnly
	if strings.HasPrefix(name, "cmd/") {
		mode = parser.SkipObjectResolution
	}
	parsed, err := parser.ParseFile(set, name, text, mode)
	if err != nil {
		return source{}, err
	}
	file := source{path: name, syntax: parsed}
	for _, spec := range parsed.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return source{}, err
		}
		file.imports = append(file.imports, imported)
		if imported != "net/http" {
			continue
		}
		local := "http"
		if spec.Name != nil {
			local = spec.Name.Name
		}
		full, err := parser.ParseFile(set, name, text, parser.SkipObjectResolution)
		if err != nil {
			return source{}, err
		}
		file.clientUses = httpClientUses(full, local)
	}
	return file, nil
}

// httpClientUses lists a file's uses of net/http's client API, such as http.Get and http.Client.
func httpClientUses(file *ast.File, http string) (clientUses []string) {
	client := []string{"Client", "DefaultClient", "DefaultTransport", "Get", "Head", "NewRequest", "NewRequestWithContext", "Post", "PostForm", "RoundTripper", "Transport"}
	ast.Inspect(file, func(n ast.Node) bool {
		if use, ok := n.(*ast.SelectorExpr); ok {
			if of, ok := use.X.(*ast.Ident); ok && of.Name == http && slices.Contains(client, use.Sel.Name) {
				clientUses = append(clientUses, "http."+use.Sel.Name)
			}
		}
		return true
	})
	slices.Sort(clientUses)
	return slices.Compact(clientUses)
}

// check returns the imports that break a rule.
func check(files []source) (violations []string) {
	for _, file := range files {
		dir := longestMatch(slices.Collect(maps.Keys(rules)), file.pkg())
		if dir == "" && (file.pkg() != "internal" || !file.test()) {
			violations = append(violations, file.path+" is in a directory that has no rule: add one")
			continue
		}
		for _, imported := range file.imports {
			if rule := brokenRule(file, dir, imported); rule != "" {
				violations = append(violations, fmt.Sprintf("%s may not import %s (%s): %s",
					file.pkg(), strings.TrimPrefix(imported, module), file.path, rule))
			}
		}
		if includes(offline, file.pkg()) && !file.test() && len(file.clientUses) > 0 {
			violations = append(violations, fmt.Sprintf("%s may not use %s (%s): a service may serve HTTP, but sends requests only through its interfaces",
				file.pkg(), strings.Join(file.clientUses, ", "), file.path))
		}
	}
	return violations
}

const impureRule = "state machines and shared types import only each other, and do no I/O, logging or tracing"

var impure = []string{"flag", "log", "log/slog", "net", "net/http", "os", "os/exec", "os/signal"}

// brokenRule returns the rule that an import breaks, or "". dir is the key of the file's entry in rules.
func brokenRule(file source, dir, imported string) string {
	pkg, inModule := strings.CutPrefix(imported, module)
	if imported+"/" == module {
		pkg, inModule = ".", true
	}
	own, isPure := rules[dir], includes(pure, file.pkg()) && !file.test()
	switch first, _, _ := strings.Cut(imported, "/"); {
	case inModule && file.test() && dir != "emulator":
	case inModule && !includes(slices.Concat([]string{dir}, own.may), pkg):
		return own.why
	case inModule && isPure && !includes(pure, pkg), isPure && (slices.Contains(impure, imported) || first == "go.opentelemetry.io"):
		return impureRule
	case inModule:
	case strings.Contains(first, "."):
		return brokenLibraryRule(file, imported)
	case !file.test() && slices.Contains(own.forbidden, imported):
		return own.why
	}
	return ""
}

func brokenLibraryRule(file source, imported string) string {
	found := -1
	for i, library := range libraries {
		if within(imported, library.path) && (found < 0 || len(library.path) > len(libraries[found].path)) {
			found = i
		}
	}
	switch {
	case found < 0:
		return "it is not in libraries: justify it in docs/internals/adr/dependencies.md, then add a row"
	case file.test(), includes(libraries[found].by, file.pkg()):
		return ""
	}
	return libraries[found].rule
}

func within(pkg, dir string) bool { return pkg == dir || strings.HasPrefix(pkg, dir+"/") }

// longestMatch returns the entry of dirs that is closest above pkg, or "". The later entry wins a tie.
func longestMatch(dirs []string, pkg string) (match string) {
	for _, entry := range dirs {
		if dir := strings.TrimPrefix(entry, "!"); within(pkg, dir) && len(dir) >= len(strings.TrimPrefix(match, "!")) {
			match = entry
		}
	}
	return match
}

func includes(dirs []string, pkg string) bool {
	match := longestMatch(dirs, pkg)
	return match != "" && match[0] != '!'
}

// checkNames returns the directories that the rules name, but that have no Go file.
func checkNames(files []source) (violations []string) {
	names := slices.Concat(pure, offline)
	for dir, r := range rules {
		names = append(append(names, dir), r.may...)
	}
	for _, library := range libraries {
		names = append(names, library.by...)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if !slices.ContainsFunc(files, func(f source) bool { return within(f.pkg(), strings.TrimPrefix(name, "!")) }) {
			violations = append(violations, name+" is named in a rule but does not exist: delete it")
		}
	}
	return violations
}

// group returns the directory of internal/ that holds pkg, or "" if pkg is outside internal/.
func group(pkg string) string {
	below, found := strings.CutPrefix(pkg, "internal/")
	if !found {
		return ""
	}
	name, _, _ := strings.Cut(below, "/")
	return name
}

// checkCycles returns the imports between directories of internal/ that are part of a cycle. The compiler rejects
// only a cycle between packages. Test files are ignored.
func checkCycles(files []source) (violations []string) {
	imports := map[string]map[string]string{} // for each importing and imported directory, a file with that import
	for _, file := range files {
		from := group(file.pkg())
		if from == "" || file.test() {
			continue
		}
		if imports[from] == nil {
			imports[from] = map[string]string{}
		}
		for _, imported := range file.imports {
			if to := group(strings.TrimPrefix(imported, module)); to != "" && to != from {
				imports[from][to] = file.path
			}
		}
	}
	for from := range imports {
		for to, file := range imports[from] {
			if reaches(imports, to, from, map[string]bool{}) {
				violations = append(violations, fmt.Sprintf("%s imports %s (%s), which depends on %[1]s: move what both need below them", from, to, file))
			}
		}
	}
	slices.Sort(violations)
	return violations
}

// reaches reports whether a chain of imports leads from one directory to another.
func reaches(imports map[string]map[string]string, from, to string, visited map[string]bool) bool {
	visited[from] = true
	for next := range imports[from] {
		if next == to || !visited[next] && reaches(imports, next, to, visited) {
			return true
		}
	}
	return false
}

func TestCheckCycles_FindsEachImportOfACycle(t *testing.T) {
	files := []source{
		{path: "internal/a/x/x.go", imports: []string{module + "internal/a/y", module + "internal/b"}},
		{path: "internal/b/b.go", imports: []string{module + "internal/c/x", module + "internal/d"}},
		{path: "internal/d/d_test.go", imports: []string{module + "internal/a/x"}},
	}
	if got := checkCycles(files); len(got) > 0 {
		t.Errorf("got %q, want no cycle", got)
	}
	got := checkCycles(append(files, source{path: "internal/c/y/y.go", imports: []string{module + "internal/a/y"}}))
	if !slices.EqualFunc(got, []string{"a imports b", "b imports c", "c imports a"}, strings.HasPrefix) {
		t.Errorf("got %q, want the three imports of the cycle", got)
	}
}

// checkCommands returns the code in cmd/NAME that belongs in internal/. A command is one
// file that declares main and only what main itself refers to.
func checkCommands(files []source) (violations []string) {
	for _, file := range files {
		if path.Dir(file.pkg()) != "cmd" || file.test() {
			continue
		}
		if path.Base(file.path) != "main.go" {
			violations = append(violations, file.path+": a command has only main.go: move the file to internal/")
			continue
		}
		for _, name := range unusedByMain(file.syntax) {
			violations = append(violations, fmt.Sprintf("%s: main does not refer to %s: move it to internal/", file.path, name))
		}
	}
	return violations
}

// unusedByMain returns the top-level names of a file that do not occur in its main function.
func unusedByMain(file *ast.File) []string {
	var declared []string
	used := map[string]bool{}
	for _, decl := range file.Decls {
		fn, isFunc := decl.(*ast.FuncDecl)
		inMain := isFunc && fn.Name.Name == "main"
		ast.Inspect(decl, func(n ast.Node) bool {
			if inMain {
				if id, ok := n.(*ast.Ident); ok {
					used[id.Name] = true
				}
				return true
			}
			switch n := n.(type) {
			case *ast.GenDecl:
				return true
			case *ast.FuncDecl:
				declared = append(declared, n.Name.Name)
			case *ast.TypeSpec:
				declared = append(declared, n.Name.Name)
			case *ast.ValueSpec:
				for _, id := range n.Names {
					declared = append(declared, id.Name)
				}
			}
			return false
		})
	}
	return slices.DeleteFunc(declared, func(name string) bool { return used[name] })
}

func TestCheckCommands_AllowsOnlyMainAndWhatItUses(t *testing.T) {
	files, err := scan(fstest.MapFS{
		"cmd/a/main.go":       {Data: []byte("package main; var version string; func main() { run(version) }; func run(string) {}")},
		"cmd/a/main_test.go":  {Data: []byte("package main; func helper() {}")},
		"cmd/b/main.go":       {Data: []byte("package main; const limit = 1; type config int; func main() { run() }; func run() { parse() }; func parse() {}")},
		"cmd/b/more.go":       {Data: []byte("package main")},
		"cmd/internal/x/x.go": {Data: []byte("package x; type T int")},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"cmd/b/main.go: main does not refer to limit: move it to internal/",
		"cmd/b/main.go: main does not refer to config: move it to internal/",
		"cmd/b/main.go: main does not refer to parse: move it to internal/",
		"cmd/b/more.go: a command has only main.go: move the file to internal/",
	}
	if got := checkCommands(files); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

func TestCheck_FindsViolations(t *testing.T) {
	for name, tc := range map[string]struct {
		path, code string
		want       string // part of the only expected violation; "" if none is expected
	}{
		"a service imports an adapter": {
			"internal/core/worker/a.go", `import "oneeffect/internal/azure/cosmos"`,
			"internal/core/worker may not import internal/azure/cosmos",
		},
		"core imports another group": {
			"internal/core/worker/a.go", `import "oneeffect/internal/decode/content"`, rules["internal/core"].why,
		},
		"a new group":                         {"internal/util/a.go", ``, "internal/util/a.go"},
		"a service imports its state machine": {"internal/core/worker/a.go", `import "oneeffect/internal/core/claim"`, ""},
		"a service sends HTTP": {
			"internal/orchestrator/a.go", `import web "net/http"; var _ = web.DefaultClient`,
			"internal/orchestrator may not use http.DefaultClient",
		},
		"a service serves HTTP":       {"internal/orchestrator/a.go", `import "net/http"; var _ http.Handler = http.NewServeMux()`, ""},
		"a service's test sends HTTP": {"internal/orchestrator/a_test.go", `import "net/http"; var _ = http.DefaultClient`, ""},
		"a state machine imports a service": {
			"internal/core/claim/a.go", `import "oneeffect/internal/core/worker"`, impureRule,
		},
		"a state machine logs": {"internal/core/claim/a.go", `import "log/slog"`, "internal/core/claim may not import log/slog"},
		"a state machine traces": {
			"internal/core/claim/a.go", `import "go.opentelemetry.io/otel/trace"`, impureRule,
		},
		"shared types import a state machine": {"internal/message/a.go", `import "oneeffect/internal/core/claim"`, rules["internal/message"].why},
		"an adapter imports another group's adapter": {
			"internal/azure/cosmos/a.go", `import "oneeffect/internal/call/yamlhandler"`, rules["internal/azure"].why,
		},
		"an adapter uses another's SDK": {
			"internal/azure/cosmos/a.go", `import "` + azure + `messaging/azservicebus"`, "use the Service Bus SDK",
		},
		"an adapter uses a package within its SDK": {
			"internal/azure/servicebus/a.go", `import "` + azure + `messaging/azservicebus/admin"`, "",
		},
		"a service uses an SDK type": {
			"internal/core/worker/a.go", `import "` + azure + `azcore"`, "SDK types stay out of services",
		},
		"telemetry uses the tracing bridge":        {"internal/wiring/telemetry/a.go", `import "` + azure + `azcore/tracing"`, ""},
		"a service configures telemetry":           {"internal/core/worker/a.go", `import "go.opentelemetry.io/otel/sdk/trace"`, "only internal/wiring/telemetry"},
		"a service reads a flag":                   {"internal/core/worker/a.go", `import "flag"`, "internal/core/worker may not import flag"},
		"taskctl validates against a schema":       {"internal/taskctl/cli/a.go", `import "github.com/santhosh-tekuri/jsonschema/v6"`, "no product package validates JSON"},
		"taskctl links the evidence":               {"internal/taskctl/cli/a.go", `import "oneeffect/test/evidence"`, rules["internal/taskctl"].why},
		"a command links the harness":              {"cmd/taskctl/a.go", `import "oneeffect/test/harness"`, rules["cmd"].why},
		"evidence reads a flag":                    {"test/evidence/a.go", `import "flag"`, "may not import flag"},
		"the sample projection reads a flag":       {"internal/wiring/inventory/a.go", `import "flag"`, "may not import flag"},
		"the library links taskctl":                {"a.go", `import "oneeffect/internal/taskctl/taskfile"`, rules["."].why},
		"the library links the sample projection":  {"a.go", `import "oneeffect/internal/wiring/inventory"`, rules["."].why},
		"wiring imports taskctl":                   {"internal/wiring/workersvc/a.go", `import "oneeffect/internal/taskctl/command"`, rules["internal/wiring"].why},
		"product code runs on the emulator":        {"internal/azure/cosmos/a.go", `import "oneeffect/emulator/cosmos"`, "an adapter imports"},
		"a test runs on the emulator":              {"internal/azure/cosmos/a_test.go", `import "oneeffect/emulator/cosmos"`, ""},
		"a command links the emulator":             {"test/harness/a.go", `import "oneeffect/emulator/control"`, rules["test/harness"].why},
		"a command imports a service":              {"cmd/worker/a.go", `import "oneeffect/internal/core/worker"`, ""},
		"a command imports the simulator":          {"cmd/worker/a.go", `import "oneeffect/test/sim"`, "a command imports"},
		"the simulator is linked":                  {"test/sim/a.go", `import "oneeffect/internal/core/worker"`, "has only tests"},
		"the simulator tests a service":            {"test/sim/a_test.go", `import "oneeffect/internal/core/worker"; import "oneeffect/emulator/control"`, ""},
		"product code imports a test oracle":       {"internal/message/a.go", `import "github.com/cloudevents/sdk-go/v2/event"`, "only a test oracle"},
		"the emulator shares code":                 {"emulator/cosmos/a.go", `import "oneeffect/internal/message"`, "the emulator is independent"},
		"the emulator shares code in a test":       {"emulator/cosmos/a_test.go", `import "oneeffect/internal/message"`, "the emulator is independent"},
		"the emulator uses the SDK":                {"emulator/cosmos/a.go", `import "` + azure + `data/azcosmos"`, "use the Cosmos DB SDK"},
		"the emulator uses the client's codec":     {"emulator/amqp/a.go", `import "github.com/Azure/go-amqp"`, "its own codec"},
		"a test of the emulator uses the SDK":      {"emulator/cosmos/a_test.go", `import "` + azure + `data/azcosmos"`, ""},
		"an unlisted library":                      {"internal/core/worker/a_test.go", `import "github.com/stretchr/testify/assert"`, "docs/internals/adr/dependencies.md"},
		"a listed library's path is only a prefix": {"internal/call/yamlhandler/a.go", `import "go.yaml.in/yaml/v4extra"`, "docs/internals/adr/dependencies.md"},
		"an import behind a build constraint":      {"internal/core/worker/a.go", "//go:build never\n\npackage x; import \"oneeffect/internal/azure/cosmos\"", rules["internal/core"].why},
	} {
		t.Run(name, func(t *testing.T) {
			code := tc.code
			if !strings.Contains(code, "package x") {
				code = "package x; " + code
			}
			files, err := scan(fstest.MapFS{tc.path: {Data: []byte(code)}})
			if err != nil {
				t.Fatal(err)
			}
			got := check(files)
			switch {
			case tc.want == "" && len(got) > 0:
				t.Errorf("got %q, want no violation", got)
			case tc.want != "" && (len(got) != 1 || !strings.Contains(got[0], tc.want)):
				t.Errorf("got %q, want one violation with %q", got, tc.want)
			}
		})
	}
}

func TestCheckNames_FindsADeletedDirectory(t *testing.T) {
	got := strings.Join(checkNames([]source{{path: "internal/core/claim/a.go"}}), "\n")
	if !strings.Contains(got, "internal/message is") || strings.Contains(got, "internal/core is") {
		t.Errorf("got %q, want internal/message but not internal/core", got)
	}
}

func TestScan_SkipsNestedModulesAndTestdata(t *testing.T) {
	files, err := scan(fstest.MapFS{
		"a.go":                   {Data: []byte("package x")},
		"web/go.mod":             {Data: []byte("module web")},
		"web/b.go":               {Data: []byte("package x")},
		"emulator/testdata/c.go": {Data: []byte("not Go at all")},
		".local/d.go":            {Data: []byte("package x")},
	})
	if err != nil || len(files) != 1 || files[0].path != "a.go" {
		t.Errorf("found %v (%v), want only a.go", files, err)
	}
}
