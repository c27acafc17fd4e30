package otel

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestQuery_RejectsUnknownNames(t *testing.T) {
	for query, want := range map[string]string{
		`requests | where tostring(customDimensions["oneeffect.nobody"]) == "82f3"`: "dimension oneeffect.nobody",
		`requests | project target`:                                                                     "the column target",
		`requests | project customer`:                                                                   "customer is no column",
		`customMetrics | where name == "oneeffect.worker.nothing"`:                                      "says oneeffect.worker.nothing",
		`AppMetrics | where Name == 'oneeffect.orchestrator.outbox_age' | summarize max(Max)`:           "Max is no column",
		`AppMetrics | where Name == 'oneeffect.worker.claims' | project Properties['oneeffect.reason']`: "dimension oneeffect.reason",
	} {
		if got := complaints(query, sample(t)); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%s: %q, want %s", query, got, want)
		}
	}
}

// docs/reference/tracing.md and its page on spans list exactly the oneeffect.* telemetry names that the code uses.
func TestDocs_ListEveryTelemetryName(t *testing.T) {
	name := regexp.MustCompile("[\"`](oneeffect\\.[a-z_.]+)[\"`]")
	read := func(path string, into map[string]bool) {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range name.FindAllStringSubmatch(string(content), -1) {
			into[m[1]] = true
		}
	}
	code, docs := map[string]bool{}, map[string]bool{}
	for _, folder := range []string{
		"fleet/admission", "core/worker", "orchestrator", "core/projector", "azure/servicebus", "azure/servicebus/safesdk", "azure/cosmos",
		"call/yamlhandler", "call/httpcall", "azure/outgoing", "wiring/process", "wiring/workersvc",
	} {
		files, err := filepath.Glob("../../../internal/" + folder + "/*.go")
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %d files, %v", folder, len(files), err)
		}
		for _, file := range files {
			if !strings.HasSuffix(file, "_test.go") {
				read(file, code)
			}
		}
	}
	read("../../../docs/reference/tracing.md", docs)
	read("../../../docs/internals/mechanisms/spans.md", docs)
	for n := range code {
		if !docs[n] {
			t.Errorf("docs/reference/tracing.md does not explain %s", n)
		}
	}
	for n := range docs {
		// Skip "oneeffect.worker": the page mentions it as a cloud role name, not as a metric or attribute.
		if !code[n] && n != "oneeffect.worker" {
			t.Errorf("docs/reference/tracing.md explains %s, which no code has", n)
		}
	}
	if len(code) < 30 {
		t.Errorf("the code has %d names: too few to have been read", len(code))
	}
}
