package devtool

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime/debug"
	"strings"

	"oneeffect/examples"
	"oneeffect/internal/process"
)

var (
	//go:embed template/Dockerfile.txt
	dockerfile []byte
	//go:embed template/README.txt
	readme []byte
)

// initModule creates a module from the quickstart example. It never overwrites a file.
func (t Tool) initModule(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("oneeffect init DIR", flag.ContinueOnError)
	flags.SetOutput(t.Stderr)
	module := flags.String("module", "", "module path (default: example.com/ and the directory's name)")
	source := flags.String("source", "", "where Go finds oneeffect: a directory, or HOST/REPO.git@TAG (default: the checkout or archive that this command came from)")
	tidy := flags.Bool("tidy", true, `run "go mod tidy", which downloads the dependencies`)
	if err := flags.Parse(args); err != nil {
		return err
	}
	dir := flags.Arg(0)
	if err := flags.Parse(flags.Args()[min(1, flags.NArg()):]); err != nil { // flags may follow DIR
		return err
	}
	if dir == "" || flags.NArg() > 0 {
		return errors.New("init needs exactly one directory, for example: oneeffect init my-worker")
	}
	files, err := t.moduleFiles(dir, *module, *source)
	if err != nil {
		return err
	}
	if err := writeFiles(dir, files); err != nil {
		return err
	}
	if *tidy {
		cmd := exec.CommandContext(ctx, "go", "mod", "tidy")
		cmd.Dir, cmd.Stderr = dir, t.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf(`the files were written, but "go mod tidy" failed: %w: run it again in %s`, err, dir)
		}
	}
	fmt.Fprintf(t.Stdout, "Created %s. Run \"go test\" there; README.md shows how to start the worker.\n", dir)
	return nil
}

var (
	modulePath    = regexp.MustCompile(`^\w[\w.~-]*(/[\w.~-]+)*$`)
	notModuleName = regexp.MustCompile(`\W+`)
)

func (t Tool) moduleFiles(dir, module, source string) (map[string][]byte, error) {
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	name := strings.Trim(notModuleName.ReplaceAllString(filepath.Base(absolute), "-"), "-")
	module = cmp.Or(module, "example.com/"+cmp.Or(name, "worker"))
	if !modulePath.MatchString(module) || module == libraryModule {
		return nil, fmt.Errorf("-module %q: use a path of your own, such as example.com/worker", module)
	}
	requirement, err := requireLibrary(source, t.InstalledFrom)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{
		"go.mod":     fmt.Appendf(nil, "module %s\n\ngo 1.26.0\n\n%s", module, requirement),
		"Dockerfile": dockerfile,
	}
	// A new repository often has these two already.
	for name, content := range map[string][]byte{"README.md": readme, ".gitignore": []byte("/dev.env\n/vendor/\n")} {
		if !exists(filepath.Join(dir, name)) {
			files[name] = content
		}
	}
	err = fs.WalkDir(examples.Quickstart, ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[entry.Name()], err = examples.Quickstart.ReadFile(path)
		}
		return err
	})
	return files, err
}

func writeFiles(dir string, files map[string][]byte) error {
	for name := range files {
		if path := filepath.Join(dir, name); exists(path) {
			return fmt.Errorf("%s already exists, so nothing was written: choose another directory", path)
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			return err
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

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
