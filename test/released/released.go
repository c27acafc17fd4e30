// Package released provides the source and binaries of the first release, for
// compatibility tests and for benchmarks that compare against it.
package released

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Commit is the release that later versions stay compatible with.
const Commit = "c56e1dc"

// Build returns a directory with the source of Commit and its binaries in bin/.
// The result is cached in the user's cache directory. The first call must run
// inside a git checkout that contains Commit.
func Build(ctx context.Context) (dir string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	cache = filepath.Join(cache, "oneeffect")
	dir = filepath.Join(cache, Commit)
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
go build -C "$2" -buildvcs=false -o bin/ ./emulator ./cmd/{worker,orchestrator,projector,taskctl,local}`
	if out, err := exec.CommandContext(ctx, "bash", "-c", script, "build", Commit, staging).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build release %s (a shallow clone needs git fetch --unshallow): %w\n%s", Commit, err, out)
	}
	if err := os.Rename(staging, dir); err != nil && !os.IsExist(err) { // a concurrent build may finish first
		return "", err
	}
	return dir, nil
}
