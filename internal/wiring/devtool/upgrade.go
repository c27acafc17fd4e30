package devtool

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"go/version"
	"path/filepath"
	"slices"
	"strings"

	"oneeffect/internal/wiring/process"
)

// upgrade moves a project to the release of this command. It overwrites nothing that the user has
// edited and changes no parameter, so a deployment keeps its database, resource names and claim IDs.
func (t Tool) upgrade(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("oneeffect upgrade [DIR]", flag.ContinueOnError)
	flags.SetOutput(t.Stderr)
	source := flags.String("source", "", sourceHelp)
	tidy := flags.Bool("tidy", true, tidyHelp)
	dir, err := parseWithDirectory(flags, args)
	if err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return errors.New("upgrade accepts one directory, for example: oneeffect upgrade my-worker")
	}
	dir = cmp.Or(dir, ".")
	remote, err := t.remoteLibrary(ctx, dir)
	if err != nil {
		return err
	}
	lib, err := t.findLibrary(ctx, *source)
	if err != nil {
		return err
	}
	if remote != "" && *source == "" && lib.files != nil {
		return fmt.Errorf("the project gets oneeffect from %[1]s: name the new release with -source %[1]s@TAG", remote)
	}
	if *tidy && remoteSource.MatchString(lib.replacement) {
		if err := t.checkRemoteRelease(ctx, lib.replacement); err != nil {
			return err
		}
	}
	plan, err := planUpgrade(dir, lib)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if err := plan.apply(t.Stdout); err != nil {
		return fmt.Errorf("the upgrade is incomplete: %w: correct that, and run it again", err)
	}
	if err := t.updateModule(ctx, dir, lib, *tidy); err != nil {
		return err
	}
	if len(plan.conflicts) > 0 {
		return fmt.Errorf("the upgrade is complete except for files that you have edited: %s: merge each FILE%s into its FILE and delete it before you deploy",
			strings.Join(plan.conflicts, ", "), conflictSuffix)
	}
	fmt.Fprintf(t.Stdout, "Upgraded with oneeffect %s. Run \"go test\", and follow the upgrade checklist in oneeffect's CHANGELOG.md before you deploy.\n", process.CurrentBuild().Library)
	return nil
}

// remoteLibrary returns the module from which a project downloads oneeffect, or "" if it uses a directory.
func (t Tool) remoteLibrary(ctx context.Context, dir string) (string, error) {
	const advice = "run upgrade in a project from oneeffect init, or name its directory"
	file := filepath.Join(dir, "go.mod")
	if !exists(file) {
		return "", fmt.Errorf("%s does not exist: %s", file, advice)
	}
	type module struct{ Path, Version string }
	var parsed struct {
		Require []module
		Replace []struct{ Old, New module }
	}
	output, err := t.runGo(ctx, dir, "mod", "edit", "-json")
	if err := cmp.Or(err, json.Unmarshal(output, &parsed)); err != nil {
		return "", fmt.Errorf("read %s: %w", file, err)
	}
	if !slices.ContainsFunc(parsed.Require, func(m module) bool { return m.Path == libraryModule }) {
		return "", fmt.Errorf("%s does not require %s: %s", file, libraryModule, advice)
	}
	for _, r := range parsed.Replace {
		if r.Old.Path != libraryModule {
			continue
		}
		if r.New.Version == "" {
			return "", nil
		}
		return r.New.Path, nil
	}
	return libraryModule, nil
}

// updateModule makes the go.mod in dir use the given copy or version of oneeffect. If tidy is set, it also updates
// go.sum and any vendor directory.
func (t Tool) updateModule(ctx context.Context, dir string, lib library, tidy bool) error {
	edit := lib.editCommand()
	// A go.mod that cannot be read fails the edit, whose error is then reported.
	var stated struct{ Go string }
	if output, err := t.runGo(ctx, dir, "mod", "edit", "-json"); err == nil && json.Unmarshal(output, &stated) == nil && version.Compare("go"+stated.Go, "go"+goVersion) < 0 {
		edit = append(edit, "-go="+goVersion)
	}
	commands := [][]string{edit}
	if tidy {
		commands = append(commands, []string{"mod", "tidy"})
		if exists(filepath.Join(dir, "vendor", "modules.txt")) {
			commands = append(commands, []string{"mod", "vendor"})
		}
	}
	for _, args := range commands {
		if _, err := t.runGo(ctx, dir, args...); err != nil {
			return fmt.Errorf(`the upgrade is incomplete: "go %s" failed: %w: correct that, and run the upgrade again`, strings.Join(args, " "), err)
		}
	}
	return nil
}
