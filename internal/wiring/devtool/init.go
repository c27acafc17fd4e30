package devtool

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const tidyHelp = `run "go mod tidy", which downloads the dependencies`

// initModule creates a deployable module from the quickstart example. It never overwrites a file.
func (t Tool) initModule(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("oneeffect init DIR", flag.ContinueOnError)
	flags.SetOutput(t.Stderr)
	module := flags.String("module", "", "module path (default: example.com/ and the directory's name)")
	source := flags.String("source", "", sourceHelp)
	tidy := flags.Bool("tidy", true, tidyHelp)
	var p project
	p.register(flags)
	dir, err := parseWithDirectory(flags, args)
	if err != nil {
		return err
	}
	if dir == "" || flags.NArg() > 0 {
		return errors.New("init needs exactly one directory, for example: oneeffect init my-worker")
	}
	p.applyDefaults()
	if err := p.validate(); err != nil {
		return err
	}
	if p.Enabled() {
		p.Sample = p.newSample(ctx)
	}
	files, err := t.moduleFiles(ctx, dir, *module, *source, &p)
	if err != nil {
		return err
	}
	if err := writeFiles(dir, files); err != nil {
		return err
	}
	if *tidy {
		if _, err := t.runGo(ctx, dir, "mod", "tidy"); err != nil {
			return fmt.Errorf(`the files were written, but "go mod tidy" failed: %w: run it again in %s`, err, dir)
		}
	}
	fmt.Fprintf(t.Stdout, "Created %s. Run \"go test\" there; README.md shows how to start and deploy the worker.\n", dir)
	if p.Sample.Problem != nil {
		fmt.Fprintf(t.Stdout, "First replace sample in handler_test.go with a message from your producer. The tests fail with the generated one: %v.\n", p.Sample.Problem)
	}
	if p.ServiceBusID != "" && p.Source.RetryQueue != "" {
		fmt.Fprintf(t.Stdout, "If queue %s does not exist yet, run \"azd env set ONEEFFECT_CREATE_RETRY_QUEUE true\" before you deploy.\n", p.Source.RetryQueue)
	}
	return nil
}

// parseWithDirectory parses the flags before and after an optional directory.
func parseWithDirectory(flags *flag.FlagSet, args []string) (dir string, err error) {
	if err := flags.Parse(args); err != nil || flags.NArg() == 0 {
		return "", err
	}
	dir = flags.Arg(0)
	return dir, flags.Parse(flags.Args()[1:])
}

var (
	modulePath    = regexp.MustCompile(`^\w[\w.~-]*(/[\w.~-]+)*$`)
	notModuleName = regexp.MustCompile(`\W+`)
)

func (t Tool) moduleFiles(ctx context.Context, dir, module, source string, p *project) (map[string][]byte, error) {
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	name := strings.Trim(notModuleName.ReplaceAllString(filepath.Base(absolute), "-"), "-")
	module = cmp.Or(module, "example.com/"+cmp.Or(name, "worker"))
	if !modulePath.MatchString(module) || module == libraryModule {
		return nil, fmt.Errorf("-module %q: use a path of your own, such as example.com/worker", module)
	}
	lib, err := t.findLibrary(ctx, source)
	if err != nil {
		return nil, err
	}
	p.Name, p.ID = projectName(name), randomID()
	files, err := p.files()
	if err != nil {
		return nil, err
	}
	if err := p.addMicrosoftFiles(files); err != nil {
		return nil, err
	}
	// A new repository often has these files already, so keep them instead of failing.
	for _, name := range []string{"README.md", ".gitignore", ".dockerignore", workflowFile} {
		if exists(filepath.Join(dir, name)) {
			delete(files, name)
			fmt.Fprintf(t.Stdout, "Kept the existing %s.\n", name)
		}
	}
	files[checksumFile] = p.checksums(files, lib).encode()
	maps.Copy(files, lib.files)
	lib.addParentIgnoreFile(dir, files)
	files["go.mod"] = fmt.Appendf(nil, "module %s\n\ngo %s\n\n%s", module, goVersion, lib.directives())
	return files, nil
}

func randomID() string { return strings.ToLower(rand.Text()[:8]) }

// projectName returns a name that azd accepts, and that fits in a resource group's name.
func projectName(name string) string {
	name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	if name = strings.Trim(name[:min(len(name), 40)], "-"); len(name) < 2 {
		return "worker"
	}
	return name
}

func writeFiles(dir string, files map[string][]byte) error {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path := filepath.Join(dir, name)
		switch _, err := os.Lstat(path); {
		case err == nil:
			return fmt.Errorf("%s already exists, so nothing was written: choose another directory", path)
		case !errors.Is(err, fs.ErrNotExist):
			return fmt.Errorf("%w, so nothing was written: choose another directory", err)
		}
	}
	for name, content := range files {
		if err := createFile(filepath.Join(dir, name), content); err != nil {
			return err
		}
	}
	return nil
}

func createFile(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Close())
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
