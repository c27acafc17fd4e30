package harness

import (
	"regexp"
	"strings"
	"testing"
)

// The results in docs/internals/verification.md must meet the harness's current conditions for passing.
func TestDocumentedFigures_AreOfPassingRuns(t *testing.T) {
	const document = "../../docs/internals/verification.md"
	page := documented(t, document)
	row := func(name string) string {
		found := regexp.MustCompile(`(?m)^\| ` + name + ` (\|.*\d.*)$`).FindStringSubmatch(page)
		if found == nil {
			t.Fatalf("%s has no row %q", document, name)
		}
		return found[1]
	}
	if tasks, effects := row("Completed tasks"), row("Their effects"); tasks != effects {
		t.Errorf("tasks %s, but effects %s", tasks, effects)
	}
	for _, kind := range faultKinds() {
		if !strings.Contains(row("Faults"), " "+kind) {
			t.Errorf("a soak now has %s, and the documented run had none", kind)
		}
	}
	if !strings.Contains(page, "takes more than "+takeoverBound.String()+".") {
		t.Errorf("%s does not state the takeover limit of %v", document, takeoverBound)
	}
}
