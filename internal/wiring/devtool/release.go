package devtool

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"oneeffect/internal/wiring/process"
)

// versionFile declares process.SourceVersion in every release after 0.4.0.
const versionFile = "internal/wiring/process/version.go"

var versionDeclaration = regexp.MustCompile(`(?m)^const SourceVersion = "(.+)"`)

// checkRelease returns an error unless the source tree in dir and this command are of the same release. The
// command's templates and sample code work only with the library of that release.
func checkRelease(source, dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, versionFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	release := "an older release"
	if match := versionDeclaration.FindSubmatch(text); match != nil {
		release = string(match[1])
	}
	if release != process.SourceVersion {
		return fmt.Errorf("nothing was changed: %s contains %s of oneeffect, but this command is %s: take the command and -source from the same release, the newer one", source, release, process.SourceVersion)
	}
	return nil
}

// checkRemoteRelease downloads MODULE@VERSION, and applies checkRelease to it.
func (t Tool) checkRemoteRelease(ctx context.Context, source string) error {
	outside, err := os.MkdirTemp("", "oneeffect") // a download inside the project would change its go.sum
	if err != nil {
		return err
	}
	defer os.Remove(outside)
	var module struct{ Dir, Error string }
	output, err := t.runGo(ctx, outside, "mod", "download", "-json", source)
	if err := cmp.Or(err, json.Unmarshal(output, &module)); err != nil {
		return fmt.Errorf("nothing was changed: cannot download oneeffect: %s: check -source, GOPRIVATE and your git credentials", cmp.Or(module.Error, err.Error()))
	}
	return checkRelease(source, module.Dir)
}

// isNewer reports whether version a is later than version b. Both are values of process.SourceVersion, in which
// v0.4.0-dev precedes v0.4.0.
func isNewer(a, b string) bool {
	order := func(version string) []int {
		n := make([]int, 4)
		_, _ = fmt.Sscanf(version, "v%d.%d.%d", &n[0], &n[1], &n[2]) // a missing version sorts as the oldest
		if strings.Contains(version, "-") {
			n[3] = -1
		}
		return n
	}
	return slices.Compare(order(a), order(b)) > 0
}
