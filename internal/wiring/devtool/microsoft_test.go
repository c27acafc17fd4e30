package devtool

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"oneeffect/emulator/host"
)

// test/microsoft runs the README's commands for these files.

func TestMicrosoftFiles_AreThoseOfTheRepository(t *testing.T) {
	must(t, eachFile(microsoftFiles, func(name string, content []byte) {
		original := "emulator/" + path.Base(name)
		if want, err := os.ReadFile("../../../" + original); err != nil || string(content) != string(want) {
			t.Errorf("%s is not a copy of %s (%v)", name, original, err)
		}
	}))
}

func TestInit_StaysWithinMicrosoftsLimits(t *testing.T) {
	for flags, entities := range map[string]int{"": 1, "-topic=a/b -subscription=c -retry-queue=d -key=.body -projection=stock:/sku": 2} {
		dir := t.TempDir()
		must(t, initIn(t, dir, flags))
		config, err := host.ReadConfig(filepath.Join(dir, microsoftDir, "config.json"))
		must(t, err)
		if got := len(config.Namespace.Queues) + len(config.Namespace.Topics); got != entities || len(config.Beyond) > 0 {
			t.Errorf("%q: %d entities, want %d; beyond the limits: %q", flags, got, entities, config.Beyond)
		}
	}
}

func TestUpgrade_AddsMicrosoftFilesOnce(t *testing.T) {
	dir := t.TempDir()
	must(t, initIn(t, dir, ""))
	added := filepath.Join(dir, microsoftDir)
	want := readTree(t, added)
	sums, err := readChecksums(dir)
	must(t, err)
	maps.DeleteFunc(sums, func(name, _ string) bool { return strings.HasPrefix(name, microsoftDir) })
	write(t, dir, checksumFile, string(sums.encode()))
	must(t, os.RemoveAll(added))

	must(t, upgradeIn(t, dir, newRelease))
	if got := readTree(t, added); !maps.Equal(got, want) {
		t.Errorf("the upgrade wrote %q, and init %q", got, want)
	}
	must(t, os.RemoveAll(added))
	must(t, upgradeIn(t, dir, newRelease))
	if exists(added) {
		t.Error("the upgrade restored deleted files")
	}
}
