package compat

import (
	"encoding/json"
	"fmt"
	"path"
	"strconv"
	"strings"
	"testing"

	"oneeffect/test/patch"
)

// testWith runs go test in v with one file replaced.
func testWith(t *testing.T, v version, file, text string, args ...string) {
	t.Helper()
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {v.path(file): tempFile(t, "replaced.go", text)}})
	must(t, err)
	out := v.run(t, "go", append([]string{"test", "-v", "-count=1", "-vet=off", "-overlay=" + tempFile(t, "overlay.json", string(overlay))}, args...)...)
	if !strings.Contains(out, "--- PASS") {
		t.Errorf("no test ran:\n%s", out)
	}
}

// The release has a test that runs the requests in its README, API guide and
// operations guide, with its handlers.yaml and the README's own.go. Here that test
// builds its binaries from the current source.
func TestExamples_ReleasedDocsRunOnCurrentBinaries(t *testing.T) {
	begin(t)
	const file = "cmd/orchestrator/docs_test.go"
	text := release.read(t, file)
	for old, replacement := range map[string]string{
		`"go", "build", "-o", s.bin+"/",`: fmt.Sprintf(`"go", "build", "-C", %q, "-o", s.bin+"/", "oneeffect/cmd/orchestrator",`, current),
		`"go", "build", "-overlay",`:      fmt.Sprintf(`"go", "build", "-C", %q, "-overlay",`, current),
		`s.process(os.Args[0],`:           `s.process("orchestrator",`,
		`"../worker/own.go"`:              strconv.Quote(current.path("cmd/worker/own.go")),
	} {
		var err error
		text, err = patch.Apply(text, old, replacement)
		must(t, err)
	}
	testWith(t, release, file, text, "-run=^TestTheExamplesOfThePagesArePlayed$", "./cmd/orchestrator")
}

func TestExamples_ReleasedEmulatorGuideRuns(t *testing.T) {
	begin(t)
	const file = "emulator/docs_test.go"
	text, err := patch.Apply(current.read(t, file), `"../docs/emulator.md"`, strconv.Quote(release.path("docs/emulator.md")))
	must(t, err)
	testWith(t, current, file, text, "-run=^TestEveryCurlOfTheDocumentIsTaken$", "./emulator")
	for _, example := range []string{"emulator/servicebus/example_test.go", "emulator/cosmos/example_test.go"} {
		text := release.read(t, example)
		names := strings.Join(matches(`(?m)^func ((?:Test|Example)\w*)`, text), "|")
		testWith(t, current, example, text, "-run=^("+names+")$", "./"+path.Dir(example))
	}
}
