package devtool

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"oneeffect/internal/decode/decoder"
)

// The paths of a project's Bicep parameters files. They are searched as text, not parsed: they may be invalid JSON
// until azd has substituted its variables.
const (
	mainParameters    = "infra/main.parameters.json"
	workerParameters  = "infra/worker.parameters.json"
	consoleParameters = "infra/console.parameters.json"
)

// findObject returns the offset after the opening brace of a named object, or -1.
func findObject(text []byte, name string) int {
	if match := regexp.MustCompile(`(?i)"` + name + `"\s*:\s*\{`).FindIndex(text); match != nil {
		return match[1]
	}
	return -1
}

// parameterValue returns the named parameter's value from the text of a Bicep parameters file. It returns the zero
// value if the parameter is missing or is not a T.
func parameterValue[T any](text []byte, name string) (value T) {
	var p struct{ Value T }
	if start := findObject(text, name); start >= 0 && json.NewDecoder(bytes.NewReader(text[start-1:])).Decode(&p) == nil {
		return p.Value
	}
	return value
}

// readProject returns the name, entities and containers of an existing project. If it has no parameters
// files, or they name no source, the project is treated as if it had been created with -format task.
func readProject(dir string) (*project, error) {
	content, err := os.ReadFile(filepath.Join(dir, mainParameters))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if _, statErr := os.Stat(filepath.Join(dir, workerParameters)); err != nil && statErr == nil {
		return nil, fmt.Errorf("%s is missing, and it names the deployment's database: restore it, and check that git does not ignore it", mainParameters)
	}
	text := []byte(plainText(content))
	if err == nil && findObject(text, "parameters") < 0 {
		return nil, fmt.Errorf(`%s has no object "parameters", and it names the deployment's database: restore the file, or save it as UTF-8`, mainParameters)
	}
	p := &project{Name: parameterValue[string](text, "name")}
	if findObject(text, "source") < 0 {
		p.Format = decoder.FormatTask
		return p, nil
	}
	p.Format = decoder.FormatJSON // any message format will do: the files that an upgrade rewrites do not depend on it
	p.Contributor = findObject(text, "accessGranted") >= 0
	entity := strings.NewReplacer("~", "/").Replace
	if name, subscription, isTopic := strings.Cut(parameterValue[string](text, "source"), "/"); isTopic {
		p.Source.Topic, p.Source.Subscription = entity(name), subscription
	} else {
		p.Source.Queue = entity(name)
	}
	p.Source.RetryQueue = entity(parameterValue[string](text, "retryQueue"))
	for _, c := range parameterValue[[]struct{ ID, PartitionKey string }](text, "projections") {
		p.Projections = append(p.Projections, decoder.Projection{Container: c.ID, PartitionKeyPath: c.PartitionKey})
	}
	return p, nil
}
