// Package released provides the source and binaries of the releases, for compatibility tests.
package released

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// The commits of the releases. The data of each must open in the current version.
const (
	First   = "c56e1dc"
	Second  = "c3542ac"
	Third   = "5082a43"
	Fourth  = "666cacf9"
	Fifth   = "30e376bd"
	Sixth   = "3946bc4d"
	Seventh = "29a8ff33"
	Eighth  = "ec7679ab"
)

// commands returns the packages that Build compiles for a release.
func commands(commit string) string {
	const services = "./emulator ./cmd/worker ./cmd/orchestrator ./cmd/projector ./cmd/taskctl ./cmd/local"
	if commit == First {
		return services
	}
	return services + " ./cmd/oneeffect"
}

// Build returns a directory with the source of a release and its binaries in bin/.
// The result is cached in the user's cache directory. The first call must run
// inside a git checkout that contains the commit.
func Build(ctx context.Context, commit string) (dir string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	cache = filepath.Join(cache, "oneeffect")
	dir = filepath.Join(cache, commit)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(cache, 0o750); err != nil {
		return "", err
	}
	staging, err := os.MkdirTemp(cache, "staging-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(staging)
	const script = `set -euo pipefail
git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -x -C "$2"
go build -C "$2" -buildvcs=false -o bin/ $3`
	if out, err := exec.CommandContext(ctx, "bash", "-c", script, "build", commit, staging, commands(commit)).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build release %s (a shallow clone needs git fetch --unshallow): %w\n%s", commit, err, out)
	}
	if err := os.Rename(staging, dir); err != nil && !os.IsExist(err) { // a concurrent build may finish first
		return "", err
	}
	return dir, nil
}
