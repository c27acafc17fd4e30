package devtool

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"oneeffect/emulator/servicebus"
	"oneeffect/internal/wiring/process"
)

// conflictSuffix is added to the name of a file's new version if both the user and the release have changed the file.
const conflictSuffix = ".new"

// upgradePlan is what an upgrade will write. It is complete before the first write.
type upgradePlan struct {
	dir            string
	project        *project
	library        library
	previous, next checksums // the files as the last release wrote them, and as this one writes them
	replaceLibrary bool
	writes         map[string][]byte
	conflicts      []string
}

func planUpgrade(dir string, lib library) (*upgradePlan, error) {
	previous, err := readChecksums(dir)
	if err != nil {
		return nil, err
	}
	p, err := readProject(dir)
	if err != nil {
		return nil, err
	}
	files, err := p.files()
	if err != nil {
		return nil, err
	}
	// The emulators' configuration is invalid if the deployment parameters use a variable as an entity's name.
	if _, err := servicebus.ReadConfig(bytes.NewReader(files[devConfigFile])); err != nil {
		delete(files, devConfigFile)
	}
	if err := p.addMicrosoftFiles(files); err != nil {
		return nil, err
	}
	u := &upgradePlan{dir: dir, project: p, library: lib, previous: previous, writes: map[string][]byte{}}
	if release := u.previous[releaseKey]; isNewer(release, process.SourceVersion) {
		return nil, fmt.Errorf("the project has oneeffect %s, and this command would downgrade it to %s: install %[1]s or later", release, process.SourceVersion)
	}
	if u.previous[workflowFile] == "" && exists(u.path(path.Dir(workflowFile))) {
		delete(files, workflowFile) // the project has a pipeline of its own
	}
	u.next = p.checksums(files, lib)
	errs := []error{u.planLibrary()}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if isUpgraded(name) {
			errs = append(errs, u.planFile(name, files[name]))
		}
	}
	return u, errors.Join(errs...)
}

func (u *upgradePlan) path(name string) string { return filepath.Join(u.dir, name) }

// planLibrary plans to replace the project's copy of oneeffect if it is outdated or incomplete, unless that
// would lose the user's edits.
func (u *upgradePlan) planLibrary() error {
	u.library.addParentIgnoreFile(u.dir, u.writes)
	if !exists(u.path(libraryDir)) {
		u.replaceLibrary = u.library.files != nil
		return nil
	}
	var edited []string
	upToDate := 0
	err := eachFile(os.DirFS(u.path(libraryDir)), func(name string, content []byte) {
		name = path.Join(libraryDir, name)
		switch current := fileChecksum(content); {
		case current == u.next[name]:
			upToDate++
		case current == u.previous[name]:
			u.replaceLibrary = true
		case u.previous[name] == "" && strings.HasPrefix(path.Base(name), "."): // Ignore an unknown dot file, which an editor or a file manager has left.
		default:
			edited = append(edited, name)
		}
	})
	if err != nil {
		return fmt.Errorf("%s: %w", u.path(libraryDir), err)
	}
	const maxNamed = 10
	if len(edited) > maxNamed {
		edited = append(edited[:maxNamed], fmt.Sprintf("and %d more", len(edited)-maxNamed))
	}
	if len(edited) > 0 {
		return fmt.Errorf("the copy of oneeffect has edited or added files: %s: delete each one or move it out of the project, and run the upgrade again", strings.Join(edited, ", "))
	}
	u.replaceLibrary = u.replaceLibrary || upToDate < len(u.library.files)
	return nil
}

func (u *upgradePlan) planFile(name string, content []byte) error {
	stored, err := os.ReadFile(u.path(name))
	current, previous, next := u.project.checksum(stored), u.previous[name], u.next[name]
	switch {
	case errors.Is(err, fs.ErrNotExist):
		// Write a missing file only if it is new in this release. Otherwise the user has deleted it.
		if previous == "" {
			u.writes[name] = content
		}
	case err != nil:
		return err
	case current == next: // up to date
	case current == previous:
		u.writes[name] = content
	case previous != next:
		u.writes[name+conflictSuffix] = content
		u.conflicts = append(u.conflicts, name)
	case exists(u.path(name + conflictSuffix)): // the user has not yet merged an earlier upgrade's conflict
		u.conflicts = append(u.conflicts, name)
	}
	return nil
}

// apply writes the upgraded files. It writes the checksum file last, so that an interrupted upgrade can be repeated.
func (u *upgradePlan) apply(stdout io.Writer) error {
	if u.replaceLibrary {
		if err := os.RemoveAll(u.path(libraryDir)); err != nil {
			return err
		}
		if err := writeFiles(u.dir, u.library.files); err != nil {
			return err
		}
		fmt.Fprintln(stdout, "changed", libraryDir)
	}
	for _, name := range slices.Sorted(maps.Keys(u.writes)) {
		if err := replaceFile(u.path(name), u.writes[name]); err != nil {
			return err
		}
		fmt.Fprintln(stdout, "changed", name)
	}
	return replaceFile(u.path(checksumFile), u.next.encode())
}

// replaceFile replaces a file atomically, so the old content remains if the write fails.
func replaceFile(path string, content []byte) error {
	temporary := path + "." + randomID()
	defer os.Remove(temporary) // does nothing after the rename
	if err := createFile(temporary, content); err != nil {
		return err
	}
	if old, err := os.Stat(path); err == nil {
		if err := os.Chmod(temporary, old.Mode()); err != nil {
			return err
		}
	}
	return os.Rename(temporary, path)
}
