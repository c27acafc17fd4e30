package docs_test

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const (
	hoursPerMonth = 730
	million       = 1e6
	gigabyte      = 1e9
)

// billInputs supplies what the cost estimate is computed from: benchmark results, Bicep templates and example prices.
type billInputs struct {
	t        *testing.T
	recorded map[string]float64
}

func (in billInputs) text(name string) string {
	in.t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		in.t.Fatal(err)
	}
	return string(text)
}

// find matches a regular expression against a file, and returns the text of its first capture group.
func (in billInputs) find(name, pattern string) string {
	in.t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(in.text(name))
	if found == nil {
		in.t.Fatalf("%s has no %s", name, pattern)
	}
	return found[1]
}

func (in billInputs) number(name, pattern string) float64 {
	in.t.Helper()
	n, err := strconv.ParseFloat(strings.ReplaceAll(in.find(name, pattern), ",", ""), 64)
	if err != nil {
		in.t.Fatal(err)
	}
	return n
}

// cell returns the first number in the second column of a table's row.
func (in billInputs) cell(page, row string) float64 {
	return in.number(page, `\n\| `+regexp.QuoteMeta(row)+` \| \$?([\d.,]+)`)
}

const pricesPage = "docs/internals/mechanisms/prices.md"

func (in billInputs) price(item string) float64 { return in.cell(pricesPage, item) }

// measured returns a quantity that a benchmark has recorded.
func (in billInputs) measured(row string) float64 {
	in.t.Helper()
	value, ok := in.recorded[row]
	if !ok {
		in.t.Fatalf("no guard records %q", row)
	}
	return value
}

func readBillInputs(t *testing.T) billInputs {
	in := billInputs{t, map[string]float64{}}
	for _, name := range []string{"test/bench/bill/recorded.json", "infra/check/testdata/ingestion.json"} {
		var rows []struct {
			Row      string
			Recorded float64
		}
		if err := json.Unmarshal([]byte(in.text(name)), &rows); err != nil {
			t.Fatal(name, err)
		}
		for _, r := range rows {
			in.recorded[r.Row] = r.Recorded
		}
	}
	return in
}

// billedApp is a container app with its minimum number of replicas.
type billedApp struct {
	vCPUs          float64
	replicas       float64
	idle           string  // the app's name in test/bench/bill's idle measurements; empty for the collector
	telemetry      string  // the app's name in ingestion.json, which has its measured telemetry volume
	secondsPerTask float64 // the time that a fully loaded replica spends per task
}

// billedDeployment is a deployment whose Azure cost is estimated, with the defaults of its parameters files.
type billedDeployment struct {
	parameters    string // the parameters file of its main.bicep
	apps          []billedApp
	task          string   // the name under which test/bench/bill reports the cost of this deployment's task
	taskTelemetry string   // the deployment's name in infra/check/testdata/ingestion.json
	containers    []string // the Cosmos DB containers that store a task
	markers       bool     // a task leaves a marker
	requests      float64
	// entities is the number of Service Bus entities that have an alert for dead letters. sources is the number that
	// have an alert for waiting messages.
	entities, sources float64
}

// passed returns a pattern for the value that a parameters file passes unless azd has the setting.
func passed(parameter string) string { return `"` + parameter + `": \{ "value": "\$\{\w+=([\w.]+)\}"` }

func (in billInputs) deployments() (project, fullStack billedDeployment) {
	const app, environment, benchmarks = "infra/modules/app.bicep", "infra/modules/containerapps.bicep", "docs/internals/benchmarks.md"
	least := func(template string) float64 { return in.number(template, `minReplicas(?::| string =) '?(\d+)`) }
	listed := func(parameter string) float64 {
		return float64(strings.Count(in.find("infra/main.bicep", `\n(?:var| +) `+parameter+`(?::| =) (.*\[.*)`), "'") / 2)
	}
	collector := func(parameters string) billedApp {
		return billedApp{vCPUs: in.number(parameters, passed("collectorCpu")), replicas: least(environment)}
	}
	cpuSeconds := func(program string) float64 { return in.cell(benchmarks, program) / 1000 }
	worker := func(parameters, idle, telemetry, program string, rate float64) billedApp {
		vCPUs := in.number(parameters, passed("cpu"))
		return billedApp{vCPUs, in.number(parameters, passed("minReplicas")), idle, telemetry, max(1/rate, cpuSeconds(program)/vCPUs)}
	}
	const initFiles = "internal/wiring/devtool/template/"
	project = billedDeployment{parameters: initFiles + "main.parameters.json.tmpl", task: "init project", taskTelemetry: "init project", containers: []string{"claims"}, markers: true, entities: 1, sources: 1}
	project.apps = []billedApp{
		collector(project.parameters),
		worker(initFiles+"worker.parameters.json.tmpl", "init project", "init worker", "Library worker on an existing queue", in.number(benchmarks, `\| Tasks per second \| \d+ \| (\d+)`)),
	}
	vCPUs := in.number(app, `param cpu string = '([\d.]+)'`)
	fullStack = billedDeployment{parameters: "infra/main.parameters.json", task: "1 orchestrator", taskTelemetry: "full stack", containers: []string{"executions", "claims"}, requests: 1, entities: listed("entities"), sources: listed("sources")}
	fullStack.apps = []billedApp{
		collector(fullStack.parameters),
		worker("infra/worker.parameters.json", "worker", "worker", "Worker command", in.cell(benchmarks, "Tasks per second")),
		{vCPUs, least("infra/orchestrator.bicep"), "orchestrator", "orchestrator", cpuSeconds("Orchestrator, from submission to COMPLETED") / vCPUs},
		{vCPUs, least("infra/projector.bicep"), "projector", "projector", 0},
	}
	return project, fullStack
}

func (in billInputs) replicaSecond(a billedApp, state string) float64 {
	memory := in.number("infra/modules/sizes.json", fmt.Sprintf(`"%v": \{ "memory": "([\d.]+)Gi"`, a.vCPUs))
	return a.vCPUs*in.price("Container Apps, "+state+" vCPU") + memory*in.price("Container Apps, memory")
}

// billLine is one item of a deployment's bill.
type billLine struct {
	item, quantity string
	dollars        float64
}

func (in billInputs) minimumReplicas(d billedDeployment, state string) (replicas, dollars float64) {
	for _, a := range d.apps {
		replicas += a.replicas
		dollars += a.replicas * hoursPerMonth * 3600 * in.replicaSecond(a, state)
	}
	return replicas, dollars
}

// idleUsage returns the request units, Service Bus operations and bytes of telemetry of an idle month.
func (in billInputs) idleUsage(d billedDeployment) (units, operations, bytes float64) {
	for _, a := range d.apps {
		if hours := a.replicas * hoursPerMonth; a.idle != "" {
			units += hours * in.measured("idle "+a.idle+": request units")
			operations += hours * in.measured("idle "+a.idle+": Service Bus credits")
			bytes += hours * in.measured("idle "+a.telemetry+": bytes per hour")
		}
	}
	return units, operations, bytes
}

func (in billInputs) logAlerts(d billedDeployment) (rules, dollars float64) {
	for _, rule := range regexp.MustCompile(`severity: (\d)\n.*\n +query: `).FindAllStringSubmatch(in.text("infra/modules/alerts.bicep"), -1) {
		minutes := "5"
		if rule[1] == "2" {
			minutes = in.find(d.parameters, passed("warningAlertMinutes"))
		}
		rules, dollars = rules+1, dollars+in.price("Log alert, every "+minutes+" minutes")
	}
	return rules, dollars
}

func (in billInputs) idleMonth(d billedDeployment) []billLine {
	units, operations, bytes := in.idleUsage(d)
	replicas, compute := in.minimumReplicas(d, "idle")
	rules, alerts := in.logAlerts(d)
	tier := in.find(d.parameters, passed("registryTier"))
	// Azure bills a metric series for each entity of the alerts "dead letters", "queue size" and "work waits", and two for throttling.
	series := 2*d.entities + d.sources + 2
	return []billLine{
		{"Container Apps", fmt.Sprintf("%.0f replicas", replicas), compute},
		{"Container Registry", tier, hoursPerMonth / 24.0 * in.price("Container Registry, "+tier)},
		{"Alerts", fmt.Sprintf("%.0f log rules, %.0f metric series", rules, series), alerts + series*in.price("Metric alert")},
		{"Service Bus", fmt.Sprintf("base charge; %.1f million operations", operations/million), in.price("Service Bus Standard, base charge")},
		{"Telemetry", fmt.Sprintf("%.2f GB", bytes/gigabyte), bytes / gigabyte * in.price("Azure Monitor ingestion")},
		{"Cosmos DB requests", fmt.Sprintf("%.1f million RU", units/million), units / million * in.price("Cosmos DB serverless")},
	}
}

// steadyMonth returns the extra cost, on top of an idle month, of keeping the minimum number of replicas active
// all month.
func (in billInputs) steadyMonth(d billedDeployment) []billLine {
	replicas, idle := in.minimumReplicas(d, "idle")
	_, active := in.minimumReplicas(d, "active")
	var metrics float64
	for _, a := range d.apps {
		if a.secondsPerTask > 0 {
			hourly := in.measured("busy "+a.telemetry+": bytes per hour") - in.measured("idle "+a.telemetry+": bytes per hour")
			metrics += a.replicas * hoursPerMonth * hourly / gigabyte
		}
	}
	return []billLine{
		{"Container Apps, at the active price", fmt.Sprintf("%.0f replicas", replicas), active - idle},
		{"Telemetry, further metric series", fmt.Sprintf("%.2f GB", metrics), metrics * in.price("Azure Monitor ingestion")},
	}
}

func (in billInputs) perTask(d billedDeployment, quantity string) float64 {
	return in.measured("a task, " + d.task + ": " + quantity)
}

func (in billInputs) operationsPerTask(d billedDeployment) float64 {
	return in.perTask(d, "Service Bus credits") + in.perTask(d, "settlements")
}

// millionTasks returns the cost of a million tasks. Where a price is per million units, that cost is simply
// the units per task times the price.
func (in billInputs) millionTasks(d billedDeployment) []billLine {
	units, operations := in.perTask(d, "request units")+in.perTask(d, "request units at expiry"), in.operationsPerTask(d)
	var stored float64
	for _, container := range d.containers {
		stored += in.perTask(d, "byte-days in "+container) * 24 / hoursPerMonth * million / gigabyte
	}
	var markers float64
	if d.markers {
		markers = in.perTask(d, "bytes of its marker") * million / gigabyte
	}
	ingested := in.measured(d.taskTelemetry+": bytes per task") * million / gigabyte
	var seconds, compute float64
	for _, a := range d.apps {
		seconds += a.secondsPerTask * million
		compute += a.secondsPerTask * million * in.replicaSecond(a, "active")
	}
	return []billLine{
		{"Cosmos DB requests, markers and TTL deletes", fmt.Sprintf("%.1f million RU", units), units * in.price("Cosmos DB serverless")},
		{"Cosmos DB storage until expiry", fmt.Sprintf("%.1f GB-months", stored), stored * in.price("Cosmos DB storage")},
		{"Cosmos DB storage of markers, in every later month", fmt.Sprintf("%.1f GB-months", markers), markers * in.price("Cosmos DB storage")},
		{"Service Bus", fmt.Sprintf("%.0f million operations", operations), operations * in.price("Service Bus Standard, operations")},
		{"Telemetry", fmt.Sprintf("%.2f GB", ingested), ingested * in.price("Azure Monitor ingestion")},
		{"Container Apps replicas", fmt.Sprintf("%.1f hours", seconds/3600), compute},
		{"Container Apps requests", fmt.Sprintf("%.0f million", d.requests), d.requests * in.price("Container Apps, requests")},
	}
}

func billTotal(lines []billLine) (dollars float64) {
	for _, line := range lines {
		dollars += line.dollars
	}
	return dollars
}

// busyMonth returns the bill of a month with steady traffic and a million tasks. millionTasks prices every
// Service Bus operation, but the base charge in idleMonth has already paid for the first ones.
func (in billInputs) busyMonth(d billedDeployment) []billLine {
	_, idle, _ := in.idleUsage(d)
	included := in.number(pricesPage, `month, with (\d+) million operations`) - idle/million
	return []billLine{
		{item: "Idle", dollars: billTotal(in.idleMonth(d))},
		{item: "Steady traffic", dollars: billTotal(in.steadyMonth(d))},
		{item: "A million tasks", dollars: billTotal(in.millionTasks(d))},
		{item: "Their operations that Service Bus's base charge includes", dollars: -min(included, in.operationsPerTask(d)) * in.price("Service Bus Standard, operations")},
	}
}

func summaryTable(project, fullStack []billLine) string {
	var table strings.Builder
	table.WriteString("| A month | `init` project | Full stack |\n|---|--:|--:|\n")
	for i, p := range project {
		fmt.Fprintf(&table, "| %s | $%.2f | $%.2f |\n", p.item, p.dollars, fullStack[i].dollars)
	}
	fmt.Fprintf(&table, "| **Total** | **$%.2f** | **$%.2f** |\n", billTotal(project), billTotal(fullStack))
	return strings.ReplaceAll(table.String(), "$-", "−$")
}

func billTable(title string, project, fullStack []billLine) string {
	var table strings.Builder
	fmt.Fprintf(&table, "| %s | `init` project | Its cost | Full stack | Its cost |\n|---|---|--:|---|--:|\n", title)
	for i, p := range project {
		f := fullStack[i]
		fmt.Fprintf(&table, "| %s | %s | $%.2f | %s | $%.2f |\n", p.item, p.quantity, p.dollars, f.quantity, f.dollars)
	}
	fmt.Fprintf(&table, "| **Total** | | **$%.2f** | | **$%.2f** |\n", billTotal(project), billTotal(fullStack))
	return table.String()
}

func TestBill_FollowsFromTheQuantitiesAndPrices(t *testing.T) {
	in := readBillInputs(t)
	project, fullStack := in.deployments()
	autoscale := func(d billedDeployment) float64 {
		return in.perTask(d, "request units") * million / (100 * 3600) * in.price("Cosmos DB autoscale")
	}
	between(t, "docs/reference/sizing.md", "<!-- begin: bill, made by: go test ./docs -rewrite -->\n", "\n<!-- end: bill -->", strings.Join([]string{
		summaryTable(in.busyMonth(project), in.busyMonth(fullStack)),
		fmt.Sprintf("With fully used autoscale throughput, the Cosmos DB requests of a million tasks cost $%.2f, or $%.2f in the full stack.\n", autoscale(project), autoscale(fullStack)),
	}, "\n"))
	between(t, pricesPage, "<!-- begin: items, made by: go test ./docs -rewrite -->\n", "\n<!-- end: items -->", strings.Join([]string{
		billTable("An idle month", in.idleMonth(project), in.idleMonth(fullStack)),
		billTable("A million tasks", in.millionTasks(project), in.millionTasks(fullStack)),
		billTable("Added to a month by steady traffic", in.steadyMonth(project), in.steadyMonth(fullStack)),
	}, "\n"))
}

func TestBill_NewProjectIsWithinItsBudget(t *testing.T) {
	const budget = 98
	in := readBillInputs(t)
	project, _ := in.deployments()
	if total := billTotal(in.busyMonth(project)); total > budget {
		t.Errorf("a new project costs $%.2f a month at the example prices, want at most $%d", total, budget)
	}
}

// thousands rounds a number and groups its digits.
func thousands(n float64) string {
	text := fmt.Sprintf("%.0f", n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func TestBill_CapacityHasTheSameQuantities(t *testing.T) {
	const partitionGB, secondsPerDay = 50, 24 * 3600
	in := readBillInputs(t)
	_, d := in.deployments()
	slotSeconds := in.number("docs/internals/benchmarks.md", `\| Measurement \| (\d+) slots`) / in.cell("docs/internals/benchmarks.md", "Tasks per second")
	table := "| Tasks/s | RU/s | Executions | Claims | Partitions (executions, claims) | Service Bus operations/s | Busy worker slots |\n|--:|--:|--:|--:|--:|--:|--:|\n"
	for _, rate := range []float64{10, 100, 1000} {
		stored := func(container string) float64 {
			return rate * secondsPerDay * in.perTask(d, "byte-days in "+container) / gigabyte
		}
		executions, claims := stored("executions"), stored("claims")
		table += fmt.Sprintf("| %s | %s | %s GB | %s GB | %.0f, %.0f | %s | %.0f |\n", thousands(rate), thousands(rate*in.perTask(d, "request units")),
			thousands(executions), thousands(claims), math.Ceil(executions/partitionGB), math.Ceil(claims/partitionGB),
			thousands(rate*in.operationsPerTask(d)), math.Ceil(rate*slotSeconds))
	}
	between(t, "docs/reference/sizing.md", "<!-- begin: capacity, made by: go test ./docs -rewrite -->\n", "\n<!-- end: capacity -->", table)
}

func TestBill_BenchmarksShowTheGuardedTelemetry(t *testing.T) {
	in := readBillInputs(t)
	table := "| Bytes | Full stack | `init` project |\n|---|--:|--:|\n"
	bytes := func(row string) string { return thousands(in.measured(row)) }
	hourly := func(process string) string { return bytes(process + ": bytes per hour") }
	for _, row := range [][]string{
		{"A successful task", bytes("full stack: bytes per task"), bytes("init project: bytes per task")},
		{"An idle worker, per hour", hourly("idle worker"), hourly("idle init worker")},
		{"A busy worker, per hour", hourly("busy worker"), hourly("busy init worker")},
		{"An idle orchestrator, per hour", hourly("idle orchestrator"), ""},
		{"A busy orchestrator, per hour", hourly("busy orchestrator"), ""},
		{"An idle projector, per hour", hourly("idle projector"), ""},
	} {
		table += "| " + strings.Join(row, " | ") + " |\n"
	}
	between(t, "docs/internals/benchmarks.md", "<!-- begin: ingestion, made by: go test ./docs -rewrite -->\n", "\n<!-- end: ingestion -->", table)
}
