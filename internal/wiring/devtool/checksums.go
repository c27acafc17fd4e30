package devtool

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
)

// checksumFile records what init or upgrade wrote, so that the next upgrade can detect the user's edits.
const checksumFile = "oneeffect.sum"

// oldestRelease is the earliest release whose projects "oneeffect upgrade" accepts. The parameters files of an earlier
// one lack settings that the templates need to leave its deployment unchanged.
const oldestRelease = "v0.8.0"

const upgradeFirst = `first run "oneeffect upgrade" of ` + oldestRelease + `, and follow that release's docs/reference/upgrading.md`

// checksums maps each path in the project to the SHA-256 of the file. One more entry, under releaseKey, names
// the release that wrote the files.
type checksums map[string]string

const releaseKey = "@release"

// isUpgraded reports whether "oneeffect upgrade" replaces this generated file. The other files belong to the user.
func isUpgraded(name string) bool {
	if strings.HasPrefix(name, "infra/") {
		return !strings.HasSuffix(name, ".parameters.json")
	}
	return name == "Dockerfile" || name == "azure.yaml" || name == workflowFile || strings.HasPrefix(name, microsoftDir+"/")
}

// checksums returns the checksums of the files that upgrade replaces, including the copy of the library.
func (p *project) checksums(files map[string][]byte, lib library) checksums {
	sums := checksums{releaseKey: process.SourceVersion}
	for name, content := range files {
		if isUpgraded(name) {
			sums[name] = p.checksum(content)
		}
	}
	for name, content := range lib.files {
		sums[name] = fileChecksum(content)
	}
	return sums
}

// checksum hashes a generated file after removing the project's name, which azure.yaml contains. The checksums that
// projects have stored were computed in this way.
func (p *project) checksum(content []byte) string {
	withoutName := strings.NewReplacer(`name: "`+p.Name+`"`, `name: ""`, "rg-"+p.Name+"-$", "rg--$")
	return fileChecksum([]byte(withoutName.Replace(plainText(content))))
}

func fileChecksum(content []byte) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(plainText(content))))
}

// plainText undoes what git or an editor may do to a file's encoding and line ends.
func plainText(content []byte) string {
	return strings.ReplaceAll(string(message.UTF8(content)), "\r\n", "\n")
}

func (c checksums) encode() (text []byte) {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		text = fmt.Appendf(text, "%s %s\n", name, c[name])
	}
	return text
}

// readChecksums reads the checksums of a project of oldestRelease or later.
func readChecksums(dir string) (checksums, error) {
	text, err := os.ReadFile(filepath.Join(dir, checksumFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s is missing: restore it from version control; if the project never had one, %s", checksumFile, upgradeFirst)
	} else if err != nil {
		return nil, err
	}
	sums := checksums{}
	for line := range strings.Lines(strings.TrimSpace(plainText(text))) {
		fields := strings.Fields(line)
		if len(fields) != 2 || fields[0] != releaseKey && len(fields[1]) != 2*sha256.Size {
			return nil, fmt.Errorf("%s: %q is not a path and a checksum: restore the file from version control", checksumFile, strings.TrimSpace(line))
		}
		sums[fields[0]] = fields[1]
	}
	if release := sums[releaseKey]; isNewer(oldestRelease, release) {
		return nil, fmt.Errorf("%s is from %s: %s", checksumFile, cmp.Or(release, "an early release"), upgradeFirst)
	}
	return sums, nil
}
