package devtool

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime/debug"
	"strings"

	"oneeffect/internal/process"
)

// libraryModule is the module path of this build, which "make rename" may have changed.
var libraryModule = strings.TrimSuffix(reflect.TypeFor[process.Settings]().PkgPath(), "/internal/process")

var remoteSource = regexp.MustCompile(`^(?:https://)?(\w[\w./~-]*)@([\w.+-]+)$`)

// requireLibrary returns the go.mod lines that make oneeffect available to a new module.
func requireLibrary(source, installedFrom string) (string, error) {
	if source == "" {
		if build, ok := debug.ReadBuildInfo(); ok && build.Main.Sum != "" { // go install MODULE@VERSION
			return fmt.Sprintf("require %s %s\n", libraryModule, build.Main.Version), nil
		}
		if source = findSource(installedFrom); source == "" {
			return "", errors.New("cannot find the oneeffect source: set -source to a checkout, an unpacked archive or HOST/REPO.git@TAG")
		}
	}
	lines := fmt.Sprintf("require %[1]s v0.0.0\n\nreplace %[1]s => ", libraryModule)
	if isSource(source) {
		dir, err := filepath.Abs(source)
		return lines + fmt.Sprintf("%q\n", filepath.ToSlash(dir)), err
	}
	if remote := remoteSource.FindStringSubmatch(source); remote != nil {
		return lines + remote[1] + " " + remote[2] + "\n", nil
	}
	return "", fmt.Errorf("-source %s is neither a directory that contains module %s nor HOST/REPO.git@TAG", source, libraryModule)
}

// findSource returns the source tree of this binary, or "". In an archive and after
// "make build", the binary is in that tree's bin directory.
func findSource(installedFrom string) string {
	candidates := []string{installedFrom}
	if binary, err := os.Executable(); err == nil {
		if binary, err = filepath.EvalSymlinks(binary); err == nil {
			candidates = append(candidates, filepath.Dir(filepath.Dir(binary)))
		}
	}
	for _, dir := range append(candidates, ".") {
		if dir != "" && isSource(dir) {
			return dir
		}
	}
	return ""
}

func isSource(dir string) bool {
	text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	fields := strings.Fields(string(text))
	return err == nil && len(fields) > 1 && fields[1] == libraryModule
}
