package devtool

import (
	"bytes"
	"embed"
	"encoding/json"
	"errors"
	"go/format"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"oneeffect/examples"
	"oneeffect/infra"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/wiring/process"
)

//go:embed template
var templateFiles embed.FS

const workflowFile = ".github/workflows/azure-dev.yml"

// files returns the sample code and the deployment files, by slash-separated path.
func (p *project) files() (map[string][]byte, error) {
	functions := template.FuncMap{
		"json": parameterString, "setting": setting, "versionVariable": process.VersionVariable,
		"fields": goFields, "shell": shellWord,
		"library":     func() string { return libraryModule },
		"github":      func(expression string) string { return "${{ " + expression + " }}" },
		"devDatabase": func() string { return cosmos.DefaultDatabase },
	}
	templates, err := template.New("").Funcs(functions).ParseFS(templateFiles, "template/*")
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	err = eachFile(examples.Quickstart, func(name string, content []byte) {
		files[path.Base(name)] = []byte(p.sampleEdits().Replace(string(content)))
	})
	rendered := []string{"Dockerfile", "README.md", ".gitignore", ".dockerignore", workflowFile}
	if p.Enabled() {
		rendered = append(rendered, "azure.yaml", mainParameters, workerParameters, consoleParameters, devConfigFile)
		rendered = append(rendered, "handler_test.go", "crash_test.go") // the quickstart's own tests use the orchestrator
		err = errors.Join(err, eachFile(infra.Project, func(name string, content []byte) {
			files["infra/"+strings.TrimPrefix(name, "init-")] = content
		}))
		if p.Contributor {
			files["infra/main.bicep"] = groupScoped(files["infra/main.bicep"])
		}
	}
	for _, name := range rendered {
		var content bytes.Buffer
		err = errors.Join(err, templates.ExecuteTemplate(&content, strings.TrimPrefix(path.Base(name), ".")+".tmpl", p))
		files[name] = content.Bytes()
		if err == nil && path.Ext(name) == ".go" {
			files[name], err = format.Source(files[name])
		}
	}
	return files, err
}

// sampleEdits adapts the quickstart example to the project's name, type and format.
func (p *project) sampleEdits() *strings.Replacer {
	edits := []string{"Command quickstart", "Command " + p.Name, strconv.Quote(sampleType), strconv.Quote(p.handlerType())}
	if p.Format == decoder.FormatRaw {
		edits = append(edits, "Task[customer]", "Task[[]byte]", "t.Payload", "customer{Name: string(t.Payload)}")
	}
	return strings.NewReplacer(edits...)
}

func eachFile(files fs.FS, visit func(name string, content []byte)) error {
	return fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(files, name)
		visit(name, content)
		return err
	})
}

// goFields formats pairs of field name and text for a Go struct literal, without the empty ones.
func goFields(pairs ...string) string {
	var fields []string
	for pair := range slices.Chunk(pairs, 2) {
		switch name, text := pair[0], pair[1]; {
		case strings.Contains(text, `"`) && strconv.CanBackquote(text):
			fields = append(fields, name+": `"+text+"`,")
		case text != "":
			fields = append(fields, name+": "+strconv.Quote(text)+",")
		}
	}
	return strings.Join(fields, " ")
}

// parameterString returns a JSON string that azd's substitution of variables leaves unchanged.
func parameterString(text string) (string, error) {
	encoded, err := json.Marshal(text)
	return strings.NewReplacer(`\\`, `\u005c`, "$", `\u0024`).Replace(string(encoded)), err
}

// setting returns ${name=fallback}, which azd replaces with a variable of its environment. Without a fallback, it
// returns ${name}.
func setting(name, fallback string) string {
	return "${" + strings.TrimSuffix(name+"="+fallback, "=") + "}"
}
