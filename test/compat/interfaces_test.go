package compat

import (
	"encoding/json"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// These lists have what was removed or changed on purpose since the last release. The changelog has a step for each. An
// entry also covers what belongs to it, such as a command's flags or a type's fields.
var (
	removedFlags = []string{
		"orchestrator -evidence", "local up -evidence",
		"taskctl drill", "taskctl evidence", "taskctl preflight --dir", "taskctl upgrade --force", "taskctl upgrade --to",
	}
	removedRoutes = []string{"Worker.upgradeRequired"}
	removedGoAPI  = []string{
		"client.CancelOptions.Reason", "client.Client.CancelWith", "client.Client.ForceResolve", "client.Client.ResolveWith",
		"client.Client.SignalChecked", "client.PageOptions", "client.ResolveOptions.Reason", "client.ResolveOptions.ResultRef",
		"client.Worker.UpgradeRequired",
		"oneeffect.Config.StrictKey",
		"sqltx.New", // it also accepts options, so every call still compiles
		// These have another type.
		"client.Client.Cancel", "client.Client.ListPage", "client.Client.Resolve", "client.Notification.Data", "client.ReplayOptions.Payload",
	}
)

// wantKept checks that the current version has every name of the last release, except those that were removed on
// purpose. It also fails if an entry of that list is not needed.
func wantKept(t *testing.T, before, now, removed []string) {
	t.Helper()
	if len(before) == 0 {
		t.Error("found no name in the release")
	}
	unused := slices.Clone(removed)
	for _, name := range before {
		if slices.Contains(now, name) {
			continue
		}
		covers := func(entry string) bool {
			return strings.HasPrefix(name+" ", entry+" ") || strings.HasPrefix(name, entry+".")
		}
		if !slices.ContainsFunc(removed, covers) {
			t.Errorf("%s was removed or changed", name)
		}
		unused = slices.DeleteFunc(unused, covers)
	}
	if len(unused) > 0 {
		t.Errorf("%q are listed as removed, but have not changed since the last release", unused)
	}
}

func matches(pattern, text string) (all []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

func TestFlags_AreKept(t *testing.T) {
	begin(t, last)
	before := commandsAndFlags(t, last)
	if sample := "taskctl dead-letters replay --all"; !slices.Contains(before, sample) {
		t.Fatalf("the release's help was misread: %s is not among %q", sample, before)
	}
	wantKept(t, before, commandsAndFlags(t, current), removedFlags)
}

// commandsAndFlags lists each command that a version's help shows, alone and followed by each of its flags.
func commandsAndFlags(t *testing.T, v version) (all []string) {
	commands := []string{
		"worker", "orchestrator", "projector", "emulator", "taskctl", "local up", "local demo", "local crash", "local soak", "local evidence",
		"oneeffect dev", "oneeffect init", "oneeffect send", "oneeffect upgrade",
	}
	connection := v.run(t, v.bin("taskctl"), "help", "connection")
	for i := 0; i < len(commands); i++ {
		command, words := commands[i], strings.Fields(commands[i]+" -h")
		help := v.run(t, v.bin(words[0]), words[1:]...)
		if words[0] == "taskctl" {
			_, usage, _ := strings.Cut(help, "Usage:\n")
			for _, name := range matches(`(?m)^  ([a-z-]+) +[A-Z][a-z]`, usage) {
				commands = append(commands, command+" "+name)
			}
			help += connection // every command accepts these flags
		}
		for _, name := range matches(`(?m)^ +((?:-\w, )?--?[a-z][\w-]*)`, help) {
			all = append(all, command+" "+name)
		}
	}
	return append(all, commands...)
}

func TestRoutes_AreKept(t *testing.T) {
	begin(t, last)
	wantKept(t, routesAndFields(t, last), routesAndFields(t, current), removedRoutes)
}

// routesAndFields lists the routes of a version's orchestrator, and the fields of their requests and responses.
func routesAndFields(t *testing.T, v version) (all []string) {
	var api struct {
		Paths      map[string]map[string]json.RawMessage
		Components struct {
			Schemas map[string]struct{ Properties map[string]json.RawMessage }
		}
	}
	name := v.glob(t, "internal/*/api/openapi.json")[0] // its directory differs between versions
	must(t, json.Unmarshal([]byte(v.read(t, name)), &api))
	for path, methods := range api.Paths {
		for method := range methods {
			all = append(all, method+" "+path)
		}
	}
	for name, schema := range api.Components.Schemas {
		for field := range schema.Properties {
			all = append(all, name+"."+field)
		}
	}
	return all
}

func TestGoAPI_IsKept(t *testing.T) {
	begin(t, last)
	wantKept(t, goAPI(t, last), goAPI(t, current), removedGoAPI)
}

// goAPI lists the exported names of a version's importable packages, with their types.
func goAPI(t *testing.T, v version) (all []string) {
	listed := v.run(t, "go", "list", "-buildvcs=false", "-export", "-f", `{{if ne .Name "main"}}{{.ImportPath}}={{.Export}}{{end}}`,
		".", "./client", "./oneeffecttest", "./outbox", "./sqltx", "./emulator/...", "./measure")
	for _, line := range matches(`(?m)^(oneeffect\b.*=.+)$`, listed) {
		path, file, _ := strings.Cut(line, "=")
		pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", func(string) (io.ReadCloser, error) { return os.Open(file) }).Import(path)
		must(t, err)
		for _, name := range pkg.Scope().Names() {
			if token.IsExported(name) {
				all = append(all, describe(pkg.Scope().Lookup(name))...)
			}
		}
	}
	return all
}

// describe lists an object and its exported fields and methods, with their types.
func describe(object types.Object) []string {
	name := strings.TrimPrefix(object.Pkg().Path(), "oneeffect/") + "." + object.Name()
	all := []string{name + " " + shape(object.Type())}
	if _, ok := object.(*types.TypeName); !ok {
		return all
	}
	add := func(member types.Object) {
		if member.Exported() {
			all = append(all, name+"."+member.Name()+" "+shape(member.Type()))
		}
	}
	for method := range types.NewMethodSet(types.NewPointer(object.Type())).Methods() {
		add(method.Obj())
	}
	switch t := object.Type().Underlying().(type) {
	case *types.Struct:
		for field := range t.Fields() {
			add(field)
		}
	case *types.Interface: // count the methods, because adding one would break users' implementations
		all = append(all, fmt.Sprintf("%s with %d methods", name, t.NumMethods()))
		for method := range t.Methods() {
			add(method)
		}
	}
	return all
}

var wirePackage = regexp.MustCompile(`internal/(\w+/)?(wire|apierror|apiclient)\.`)

// shape formats a type without parameter names.
func shape(t types.Type) string {
	if unnamed, ok := types.Unalias(t).(*types.Struct); ok {
		t = unnamed
	}
	f, ok := t.(*types.Signature)
	// Name the internal wire types by their public aliases in package client. Their fields are compared separately.
	if !ok {
		return wirePackage.ReplaceAllString(t.String(), "client.")
	}
	list := func(tuple *types.Tuple) (all []string) {
		for v := range tuple.Variables() {
			all = append(all, shape(v.Type()))
		}
		return all
	}
	return fmt.Sprintf("func%v%v variadic=%t", list(f.Params()), list(f.Results()), f.Variadic())
}
