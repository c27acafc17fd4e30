package devtool

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"oneeffect/internal/wiring/process"
)

// libraryDir is where a project has its copy of oneeffect.
const libraryDir = "third_party/oneeffect"

const sourceHelp = "where oneeffect comes from: a directory, which is copied to " + libraryDir +
	", or HOST/REPO.git@TAG (default: the checkout or archive that this command came from)"

// libraryModule is the module path of this build, which "make rename" may have changed.
var libraryModule = strings.TrimSuffix(reflect.TypeFor[process.Settings]().PkgPath(), "/internal/wiring/process")

// copiedPackages are copied into a project, with their dependencies. They are the packages that a project can
// import, and the commands that its team runs.
var copiedPackages = []string{".", "./client", "./outbox", "./sqltx", "./oneeffecttest", "./emulator", "./cmd/oneeffect", "./cmd/taskctl"}

// generatedAttributes makes GitHub and GitLab collapse the copy in reviews.
const generatedAttributes = "* linguist-generated gitlab-generated\n"

var remoteSource = regexp.MustCompile(`^(?:https://)?(\w[\w./~-]*@[\w.+-]+)$`)

// library describes where a project gets the oneeffect module from. That is never a directory outside the project.
type library struct {
	version     string            // the version in go.mod's require directive
	replacement string            // ./DIRECTORY or MODULE@VERSION; empty for a published module
	files       map[string][]byte // the copied source files, by path in the project; nil if Go downloads the module
}

// findLibrary returns the version or copy of the oneeffect module on which a generated project will depend: the
// one that -source names or, without that flag, the one from which this binary was built.
func (t Tool) findLibrary(ctx context.Context, source string) (library, error) {
	if source == "" {
		if build, ok := debug.ReadBuildInfo(); ok && build.Main.Sum != "" { // installed by "go install MODULE@VERSION"
			return library{version: build.Main.Version}, nil
		}
		if source = findSource(t.InstalledFrom); source == "" {
			return library{}, errors.New("cannot find the oneeffect source: set -source to a checkout, an unpacked archive or HOST/REPO.git@TAG")
		}
	}
	if isSource(source) {
		if err := checkRelease(source, source); err != nil {
			return library{}, err
		}
		files, err := t.readLibrary(ctx, source)
		return library{version: "v0.0.0", replacement: "./" + libraryDir, files: files}, err
	}
	if remote := remoteSource.FindStringSubmatch(source); remote != nil {
		return library{version: "v0.0.0", replacement: remote[1]}, nil
	}
	return library{}, fmt.Errorf("-source %s is neither a directory that contains module %s nor HOST/REPO.git@TAG", source, libraryModule)
}

// directives returns the lines with which a new go.mod requires oneeffect and, if necessary, replaces it.
func (l library) directives() string {
	lines := fmt.Sprintf("require %s %s\n", libraryModule, l.version)
	if l.replacement != "" {
		lines += fmt.Sprintf("\nreplace %s => %s\n", libraryModule, strings.Replace(l.replacement, "@", " ", 1))
	}
	return lines
}

// goVersion is the Go version that the library requires.
const goVersion = "1.27.0"

// editCommand returns the arguments of the go command that points an existing go.mod at the library.
func (l library) editCommand() []string {
	args := []string{"mod", "edit", "-require=" + libraryModule + "@" + l.version}
	if l.replacement == "" {
		return append(args, "-dropreplace="+libraryModule)
	}
	return append(args, "-replace="+libraryModule+"="+l.replacement)
}

// readLibrary returns the source files that are needed to build copiedPackages on any platform, and the manual.
func (t Tool) readLibrary(ctx context.Context, source string) (map[string][]byte, error) {
	list := []string{"list", "-deps", "-json=ImportPath,GoFiles,IgnoredGoFiles,EmbedFiles"}
	output, err := t.runGo(ctx, source, append(list, copiedPackages...)...)
	if err != nil {
		return nil, fmt.Errorf(`cannot copy oneeffect: "go list" failed in %s: %w`, source, err)
	}
	names := []string{"go.mod", "go.sum", "LICENSE", "CHANGELOG.md"}
	for _, pattern := range manualPages {
		pages, _ := fs.Glob(os.DirFS(source), pattern) // fails only for an invalid pattern
		names = append(names, pages...)
	}
	for packages := json.NewDecoder(bytes.NewReader(output)); packages.More(); {
		var p struct {
			ImportPath                          string
			GoFiles, IgnoredGoFiles, EmbedFiles []string
		}
		if err := packages.Decode(&p); err != nil {
			return nil, err
		}
		dir, inLibrary := strings.CutPrefix(p.ImportPath+"/", libraryModule+"/")
		if !inLibrary {
			continue
		}
		otherPlatforms := slices.DeleteFunc(p.IgnoredGoFiles, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
		for _, name := range slices.Concat(p.GoFiles, otherPlatforms, p.EmbedFiles) {
			names = append(names, dir+name)
		}
	}
	files := map[string][]byte{libraryDir + "/.gitignore": unignore(names), libraryDir + "/.gitattributes": []byte(generatedAttributes)}
	for _, name := range names {
		content, err := os.ReadFile(filepath.Join(source, name))
		if err != nil {
			return nil, fmt.Errorf("cannot copy oneeffect: %w", err)
		}
		if path.Ext(name) == ".md" {
			content = unlinkUncopied(content, name, source, names)
		}
		files[path.Join(libraryDir, name)] = content
	}
	return files, nil
}

// parentIgnoreFile keeps git from ignoring third_party/oneeffect if the user has an ignore rule such as
// "oneeffect". The file must be in the parent directory, because git reads no .gitignore inside an ignored one.
const (
	parentIgnoreFile  = "third_party/.gitignore"
	parentIgnoreRules = "!/.gitignore\n!/oneeffect/\n"
)

// unignore returns a .gitignore that overrides the user's rules for the named files. Otherwise a rule that is meant for
// a binary, such as "worker", would also make git ignore the library's package of that name.
func unignore(names []string) []byte {
	rules := []byte("# The build needs these files, whatever other rules ignore.\n!*/\n!/.gitattributes\n!/.gitignore\n")
	for _, name := range slices.Sorted(slices.Values(names)) {
		rules = fmt.Appendf(rules, "!/%s\n", name)
	}
	return rules
}

// addParentIgnoreFile adds third_party/.gitignore to files, if oneeffect's source is copied into the project in
// dir and the project lacks that file.
func (l library) addParentIgnoreFile(dir string, files map[string][]byte) {
	if l.files != nil && !exists(filepath.Join(dir, parentIgnoreFile)) {
		files[parentIgnoreFile] = []byte(parentIgnoreRules)
	}
}

// runGo runs the go command on the module in dir, outside any workspace, and returns its output.
func (t Tool) runGo(ctx context.Context, dir string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Stderr = dir, t.Stderr
	cmd.Env = append(cmd.Environ(), "GOWORK=off")
	return cmd.Output()
}

// findSource returns the oneeffect source directory, or "". It tries installedFrom, then the directory above the
// binary's, then the working directory. A release archive and "make build" both put the binary in SOURCE/bin.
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
