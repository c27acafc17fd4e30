package otel

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Azure Monitor bills a record by the text of its column values, without column names and
// without _ResourceId, _SubscriptionId, _ItemId, _IsBillable, _BilledSize, _TenantId and Type:
// https://learn.microsoft.com/azure/azure-monitor/logs/cost-logs#data-size-calculation
// The columns that Azure fills are counted with the example values below.
const (
	exampleTime    = "2026-01-01T00:00:00.0000000Z"
	exampleGUID    = "00000000-0000-0000-0000-000000000000"
	exampleVersion = "v1.0.0" // replaces service.version, whose length depends on how the test was built

	// Example values for these columns of the Application Insights tables: TimeGenerated, IKey, ResourceGUID,
	// SourceSystem, ClientType, ClientIP and ItemCount.
	insightsColumns = exampleTime + exampleGUID + exampleGUID + "Azure" + "PC" + "0.0.0.0" + "1"

	// Example values for these columns of ContainerAppConsoleLogs: TimeGenerated, ContainerAppName, ContainerName,
	// RevisionName, ContainerGroupName, ContainerGroupId, ContainerId, ContainerImage, EnvironmentName, Location,
	// OperationName, Stream and SourceSystem.
	consoleColumns = exampleTime + "ca-worker" + "worker" + "ca-worker--0000001" + "ca-worker--0000001-0123456789-abcde" + exampleGUID +
		"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef" + "cr0123456789abc.azurecr.io/shop/worker:azd-deploy-1767225600" +
		"cae-0123456789abc" + "westeurope" + "ContainerAppConsoleLogs" + "stderr" + "Azure"
)

// Record is one row of telemetry that Azure Monitor would bill.
type Record struct {
	Table     string // traces, requests, dependencies, exceptions, customMetrics or console
	Role      string
	Operation string
	Name      string // the name of a span or metric, or the message of a log line
	Target    string
	Fields    map[string]string
	Bytes     int
	Events    float64 // the count of a histogram, or the value of a counter
}

// IsSpan reports whether the record is a span. Spans are exported only for sampled traces.
func (r Record) IsSpan() bool { return r.Table == "requests" || r.Table == "dependencies" }

// Records returns the received telemetry in order of arrival.
func (in *Ingestion) Records() []Record {
	in.mu.Lock()
	defer in.mu.Unlock()
	records := make([]Record, len(in.all))
	for i, e := range in.all {
		b := e.Data.BaseData
		records[i] = Record{
			Role: e.role(), Operation: e.operation(), Name: columns["name"](e) + b.Message, Target: b.Target, Fields: b.Properties, Bytes: e.billed(),
		}
		for _, m := range b.Metrics {
			records[i].Events = m.Value
			if m.Count != nil && m.Max != nil && *m.Max > 0 { // a histogram
				records[i].Events = float64(*m.Count)
			}
		}
		for table, base := range tables {
			if base == e.Data.BaseType {
				records[i].Table = table
			}
		}
	}
	return records
}

// ConsoleRecords returns the rows that Container Apps would log for a process's output.
func ConsoleRecords(role, output string) (records []Record) {
	for line := range strings.Lines(output) {
		var fields struct {
			Msg   string
			Trace string `json:"trace_id"`
		}
		_ = json.Unmarshal([]byte(line), &fields) // a line that is not JSON is billed too
		records = append(records, Record{
			Table: "console", Role: role, Operation: fields.Trace, Name: fields.Msg, Bytes: len(consoleColumns) + len(strings.TrimSpace(line)),
		})
	}
	return records
}

func (e envelope) billed() int {
	b := e.Data.BaseData
	tags, properties := maps.Clone(e.Tags), maps.Clone(b.Properties)
	if _, versioned := properties["service.version"]; versioned {
		tags["ai.application.ver"], properties["service.version"] = exampleVersion, exampleVersion
	}
	dimensions, _ := json.Marshal(properties) // strings always encode
	values := slices.AppendSeq([]string{
		insightsColumns, string(dimensions), b.ID, b.Name, b.Type, b.Target, b.Data, b.Source, b.URL, b.ResultCode, b.ResponseCode, b.Message,
	}, maps.Values(tags))
	if e.isSpan() {
		values = append(values, "12.3456", "true") // DurationMs and Success
	}
	if b.Severity != nil {
		values = append(values, fmt.Sprint(b.Severity))
	}
	for _, m := range b.Metrics {
		values = append(values, m.Name, "12.3456", "12.3456", "12.3456") // Sum, Min and Max
	}
	for _, x := range b.Exceptions {
		values = append(values, x.TypeName, x.Message)
	}
	return len(strings.Join(values, ""))
}
