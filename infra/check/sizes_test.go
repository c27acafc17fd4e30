package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"oneeffect/infra/check/agree"
	"oneeffect/infra/check/arm"
)

// sizes are the settings that decide a deployment's fixed cost.
type sizes struct {
	worker, collector float64 // vCPUs
	registry          string
	warnings          string // frequency and window of the log alerts of severity 2
}

var releasedSizes = sizes{0.5, 0.5, "Standard", "PT5M PT15M"}

// quantity parses a number that is followed by a unit.
func quantity(t *testing.T, text, unit string) float64 {
	t.Helper()
	number, err := strconv.ParseFloat(strings.TrimSuffix(text, unit), 64)
	must(t, err)
	return number
}

func (s replicaSize) mebibytes(t *testing.T) float64 { return quantity(t, s.Memory, "Gi") * 1024 }

// checkSizes also checks that the memory limits follow the sizes, and that no severe alert is delayed.
func checkSizes(t *testing.T, resources []arm.Resource, want sizes) {
	t.Helper()
	containers := containerApps(t, resources).containers
	for name, cpu := range map[string]float64{"worker": want.worker, "collector": want.collector} {
		c := containers[name]
		memory, soft := c.size.mebibytes(t), quantity(t, c.variables["GOMEMLIMIT"], "MiB")
		if c.size.CPU != cpu || memory != 2048*cpu || soft < 0.75*memory || soft > 0.9*memory {
			t.Errorf("the %s has %+v and a GOMEMLIMIT of %v MiB, want %v vCPUs, 2 GiB for each, and 75%% to 90%% of that", name, c.size, soft, cpu)
		}
	}
	collector := containers["collector"]
	if got := collector.variables["HEAP_LIMIT_MIB"]; got != strconv.Itoa(int(0.8*collector.size.mebibytes(t))) {
		t.Errorf("the collector's memory limiter has %s MiB, want 80%% of %s", got, collector.size.Memory)
	}
	if want.registry != "" {
		expect(t, encode(t, agree.OfType(resources, "registries")), `"sku":{"name":"`+want.registry+`"}`)
	}
	expect(t, app(t, resources, "fenced claims"), `"severity":2`)
	for _, r := range agree.OfType(resources, "scheduledQueryRules") {
		rule := convert[struct {
			Severity                        int
			EvaluationFrequency, WindowSize string
		}](t, r.Body["properties"])
		schedule := want.warnings
		if rule.Severity < 2 {
			schedule = "PT5M PT15M"
		}
		if got := rule.EvaluationFrequency + " " + rule.WindowSize; got != schedule {
			t.Errorf("%s has the frequency and window %s, want %s", r.Name, got, schedule)
		}
	}
}

func TestSizes_Project(t *testing.T) {
	_, tree := initProject(t)
	up := func(tree agree.Tree, settings map[string]string) []arm.Resource {
		resources, err := agree.Up(tree, map[string]arm.Object{"main": compiled(t)["init-main"], "worker": compiled(t)["init-worker"]}, newEnvironment(settings))
		must(t, err)
		return resources
	}
	checkSizes(t, up(tree, nil), sizes{0.25, 0.25, "Basic", "PT15M PT30M"})
	checkSizes(t, up(tree, sizeSettings(2, 1)), sizes{2, 1, "Premium", "PT15M PT30M"})
}

func TestSizes_FullStack(t *testing.T) {
	checkSizes(t, fullStack(t, nil), releasedSizes)
	checkSizes(t, fullStack(t, sizeSettings(1, 2)), sizes{1, 2, "Premium", "PT15M PT30M"})
}

func TestSizes_WorkerOnly(t *testing.T) {
	resources, _ := workerOnly(t, nil)
	checkSizes(t, resources, sizes{0.5, 0.5, "", "PT5M PT15M"})
	resources, _ = workerOnly(t, arm.Object{"cpu": "1", "collectorCpu": "0.25", "warningAlertMinutes": 15.0})
	checkSizes(t, resources, sizes{1, 0.25, "", "PT15M PT30M"})
}

func sizeSettings(worker, collector float64) map[string]string {
	return map[string]string{
		"ONEEFFECT_REPLICA_CPU": fmt.Sprint(worker), "ONEEFFECT_COLLECTOR_CPU": fmt.Sprint(collector),
		"ONEEFFECT_REGISTRY_TIER": "Premium", "ONEEFFECT_WARNING_ALERT_MINUTES": "15",
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	must(t, err)
	return string(text)
}
