package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/infra/check/otel"
)

var idleFor = flag.Duration("idle", 10*time.Second, "time for which the ingestion benchmark watches idle processes; the recorded figures need 1m, which includes the work of every minute")

const (
	recordedIngestion = "testdata/ingestion.json"
	measuredTasks     = 20
	probePeriod       = 10 * time.Second // interval of the liveness and readiness probes
)

// meter runs a deployment to count what Azure Monitor would bill for it.
type meter struct {
	*site
	services []string
	sampled  float64 // the template's trace sampling ratio
}

// newMeter returns a meter that samples every trace, so that no result depends on chance. The meter then
// scales the spans' size by the template's sampling ratio.
func newMeter(t *testing.T, d deployment, services ...string) meter {
	sampled, err := strconv.ParseFloat(d.containers["worker"].variables["OTEL_TRACES_SAMPLER_ARG"], 64)
	must(t, err)
	m := meter{newSite(t, d), services, sampled}
	for _, name := range services {
		variables := d.containers[name].variables
		variables["OTEL_TRACES_SAMPLER_ARG"] = "1"
		// The ID counts towards the billed bytes, so make it as long as the suffix of a real replica's name.
		variables["ONEEFFECT_"+strings.ToUpper(name)+"_ID"] = "0000001-0123456789-abcde"
		m.start(name, name)
	}
	return m
}

// measureFullStack measures the billed telemetry of the orchestrator, the worker and the projector, and
// compares it with the recorded baselines.
func measureFullStack(t *testing.T, d deployment) {
	m := newMeter(t, d, "orchestrator", "worker", "projector")
	w := m.watchIdle()
	for _, service := range m.services {
		checkRow(t, "idle "+service+": bytes per hour", w.perHour(service, w.idle))
	}
	for i := range measuredTasks {
		id := fmt.Sprintf("00000000-0000-4000-8000-%012d", i)
		m.submit(id, "customer.create", `{"name":"Ada"}`)
	}
	checkRow(t, "full stack: bytes per task", m.perTask("complete task-events"))
	for _, service := range []string{"orchestrator", "worker"} { // a task does not reach the projector
		checkRow(t, "busy "+service+": bytes per hour", w.perHour(service, w.busy()))
	}
}

// measureProject measures the billed telemetry of a project from "oneeffect init", and compares it with the
// recorded baselines.
func measureProject(t *testing.T, d deployment) {
	m := newMeter(t, d, "worker")
	w := m.watchIdle()
	checkRow(t, "idle init worker: bytes per hour", w.perHour("worker", w.idle))
	args := []string{"send", "customers"}
	for i := range measuredTasks {
		args = append(args, fmt.Sprintf(`{"orderId":%d,"name":"Ada"}`, i))
	}
	m.run("oneeffect", args...)
	checkRow(t, "init project: bytes per task", m.perTask("complete customers"))
	checkRow(t, "busy init worker: bytes per hour", w.perHour("worker", w.busy()))
}

// perTask waits for each task's last span, and returns the average billed bytes of a task's trace.
func (m meter) perTask(lastSpan string) float64 {
	var records []otel.Record
	tasks := map[string]bool{} // by operation ID
	m.await(func() error {
		records = m.telemetry.Records()
		count := map[string]int{}
		for _, r := range records {
			if count[r.Name]++; r.Name == "handled" && r.Fields["verdict"] == "done" {
				tasks[r.Operation] = true
			}
		}
		if len(tasks) != measuredTasks || count[lastSpan] != measuredTasks {
			return fmt.Errorf("%d tasks have their handled line and %d their span %q, want %d", len(tasks), count[lastSpan], lastSpan, measuredTasks)
		}
		return nil
	})
	m.awaitExports(3)
	bytes := map[string]float64{}
	for _, r := range append(m.telemetry.Records(), m.console()...) {
		if tasks[r.Operation] {
			bytes[r.Table] += m.billed(r) / measuredTasks
		}
	}
	m.t.Logf("bytes per task, by table: %v", rounded(bytes))
	return sum(bytes)
}

// watch is a measurement of telemetry volume. It starts with a period in which the services are idle.
type watch struct {
	meter
	idle       []otel.Record
	next       int                // index of the first record after the idle period
	background map[string]float64 // bytes per hour of each service's log lines and spans
}

// watchIdle records the telemetry of the services while they receive only health probes.
func (m meter) watchIdle() watch {
	m.awaitExports(5) // skip the telemetry of startup
	exported, printed, start := len(m.telemetry.Records()), m.consoleLines(), time.Now()
	for range *idleFor / probePeriod {
		for _, name := range m.services {
			for _, probe := range m.containers[name].probes[1:] {
				m.awaitAnswer(m.url(name+":"+string(probe.Port))+probe.Path, "", "")
			}
		}
		time.Sleep(probePeriod) // a real wait, because the result is a rate over time
	}
	records, hours := m.telemetry.Records()[exported:], time.Since(start).Hours()
	w := watch{m, records, exported + len(records), map[string]float64{}}
	for _, name := range m.services {
		for _, r := range slices.Concat(records, otel.ConsoleRecords("oneeffect."+name, m.log(name))[printed[name]:]) {
			if r.Role == "oneeffect."+name && r.Table != "customMetrics" {
				w.background[name] += m.billed(r) / hours
			}
		}
	}
	return w
}

func seriesOf(r otel.Record) string { return fmt.Sprint(r.Role, r.Name, r.Fields) }

// busy returns the telemetry of a service under load: the records of the idle period, plus the later metric records. It
// leaves out the later records of a series that counted fewer events than there were tasks. Such a series counts
// something that happens only by chance, such as a write conflict.
func (w watch) busy() []otel.Record {
	later, events := w.telemetry.Records()[w.next:], map[string]float64{}
	for _, r := range later {
		events[seriesOf(r)] += r.Events
	}
	return slices.Concat(w.idle, slices.DeleteFunc(later, func(r otel.Record) bool { return events[seriesOf(r)] < measuredTasks }))
}

// perHour returns a service's billed bytes per hour: its logs and spans while idle, plus the metric series in the
// given records. A deployment exports metrics once a minute, so each series counts as 60 rows.
func (w watch) perHour(service string, records []otel.Record) float64 {
	bytes, series := map[string]float64{"log lines and spans": w.background[service]}, map[string]bool{}
	for _, r := range records {
		if r.Role == "oneeffect."+service && r.Table == "customMetrics" && !series[seriesOf(r)] {
			series[seriesOf(r)] = true
			bytes[r.Name] += w.billed(r) * 60
		}
	}
	w.t.Logf("bytes per hour of the %s: %v", service, rounded(bytes))
	return sum(bytes)
}

// awaitExports waits for n more metric exports from every service. Earlier telemetry has arrived by then.
func (m meter) awaitExports(n int) {
	before := len(m.telemetry.Records())
	m.await(func() error {
		exports := map[string]int{}
		for _, r := range m.telemetry.Records()[before:] {
			if r.Name == "oneeffect.process.stalled" {
				exports[r.Role]++
			}
		}
		if len(exports) < len(m.services) || slices.Min(slices.Collect(maps.Values(exports))) < n {
			return fmt.Errorf("the services have exported %v times, want %d", exports, n)
		}
		return nil
	})
}

func (m meter) console() (records []otel.Record) {
	for _, name := range m.services {
		records = append(records, otel.ConsoleRecords("oneeffect."+name, m.log(name))...)
	}
	return records
}

func (m meter) consoleLines() map[string]int {
	lines := map[string]int{}
	for _, name := range m.services {
		lines[name] = strings.Count(m.log(name), "\n")
	}
	return lines
}

func (m meter) billed(r otel.Record) float64 {
	if r.IsSpan() {
		return float64(r.Bytes) * m.sampled
	}
	return float64(r.Bytes)
}

func rounded(parts map[string]float64) map[string]int {
	whole := map[string]int{}
	for name, part := range parts {
		whole[name] = int(part)
	}
	return whole
}

func sum(parts map[string]float64) (total float64) {
	for _, part := range parts {
		total += part
	}
	return total
}

type recordedRow struct {
	Row                 string
	Recorded, Tolerance float64
}

var recordedRows = sync.OnceValues(func() (rows []recordedRow, err error) {
	text, err := os.ReadFile(recordedIngestion)
	if err == nil {
		err = json.Unmarshal(text, &rows)
	}
	return rows, err
})

// checkRow prints a measurement, and fails if it exceeds the baseline that is recorded under the given name.
func checkRow(t *testing.T, row string, measured float64) {
	t.Helper()
	rows, err := recordedRows()
	must(t, err)
	fmt.Printf("ingestion: %-36s %8.0f\n", row, measured)
	i := slices.IndexFunc(rows, func(r recordedRow) bool { return r.Row == row })
	if i < 0 {
		t.Errorf("%s has no row %q", recordedIngestion, row)
	} else if r := rows[i]; measured > r.Recorded*(1+r.Tolerance) {
		t.Errorf("%s: %.0f, recorded %.0f: if the increase is intended, record it in %s", row, measured, r.Recorded, recordedIngestion)
	}
}
