package otel

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// tables maps the Application Insights tables to the envelope type that fills each.
var tables = map[string]string{
	"requests": "RequestData", "dependencies": "RemoteDependencyData", "exceptions": "ExceptionData", "traces": "MessageData", "customMetrics": "MetricData",
}

// columns maps the name of an Application Insights column to a function that reads its value from an
// envelope (a telemetry item). The function returns "" if the envelope has no such value.
var columns = map[string]func(envelope) string{
	"timestamp":          func(e envelope) string { return e.Time },
	"operation_Id":       envelope.operation,
	"operation_ParentId": envelope.parent,
	"cloud_RoleName":     envelope.role,
	"cloud_RoleInstance": envelope.instance,
	"type":               func(e envelope) string { return e.Data.BaseData.Type },
	"target":             func(e envelope) string { return e.Data.BaseData.Target },
	"duration":           func(e envelope) string { return e.Data.BaseData.Duration },
	"message":            func(e envelope) string { return e.Data.BaseData.Message },
	"resultCode":         func(e envelope) string { return e.Data.BaseData.ResultCode + e.Data.BaseData.ResponseCode },
	"name": func(e envelope) string {
		for _, m := range e.Data.BaseData.Metrics {
			return m.Name
		}
		return e.Data.BaseData.Name
	},
	"value": func(e envelope) string {
		if len(e.Data.BaseData.Metrics) > 0 {
			return "a number"
		}
		return ""
	},
	"severityLevel": func(e envelope) string {
		if e.Data.BaseData.Severity != nil {
			return "a number"
		}
		return ""
	},
	"valueCount": aggregated,
	"valueMax":   aggregated,
	"success": func(e envelope) string {
		if e.Data.BaseData.Success != nil {
			return "yes or no"
		}
		return ""
	},
}

// aggregated reads the columns valueCount and valueMax, which only a histogram's rows have. It returns placeholder text
// if e is such a row, and otherwise "".
func aggregated(e envelope) string {
	if m := e.Data.BaseData.Metrics; len(m) > 0 && m[0].Max != nil && *m[0].Max > 0 {
		return "a number"
	}
	return ""
}

// language lists the Kusto keywords and functions that the queries use.
var language = strings.Fields(`let where top by asc desc project order summarize union and or in bin
	tostring toint todouble isempty isnotempty ago count sum sumif avg max dcount make_set_if coalesce startofday now false
	datatable string join kind leftanti distinct on customDimensions`)

var (
	only      = regexp.MustCompile(`^\s*customMetrics\s*\| where name == "([^"]+)"`)
	dimension = regexp.MustCompile(`customDimensions\["([^"]+)"\]`)
	text      = regexp.MustCompile(`"([^"]*)"`)
	defined   = regexp.MustCompile(`([A-Za-z_][A-Za-z_0-9]*) = `)
	word      = regexp.MustCompile(`[A-Za-z_][A-Za-z_0-9]*`)
	timespan  = regexp.MustCompile(`\b\d+[dhms]\b`)
)

// workspaceNames maps the Log Analytics names, which alerts and the workbook use, to those of
// Application Insights.
var workspaceNames = map[string]string{
	"AppMetrics": "customMetrics", "AppRequests": "requests", "TimeGenerated": "timestamp", "Name": "name", "Sum": "value", "ItemCount": "valueCount", "Properties": "customDimensions",
	"AppRoleName": "cloud_RoleName", "AppRoleInstance": "cloud_RoleInstance", "DurationMs": "duration", "Success": "success", "OperationId": "operation_Id",
}

// Missing lists the columns, dimensions and values that the queries use, but that no received telemetry item has.
func (in *Ingestion) Missing(queries []string) (missing []string) {
	in.mu.Lock()
	all, err := in.all, in.err
	in.mu.Unlock()
	if err != nil {
		return []string{err.Error()}
	}
	for _, query := range queries {
		for _, complaint := range complaints(query, all) {
			missing = append(missing, fmt.Sprintf("%s, in: %.100s", complaint, strings.Join(strings.Fields(query), " ")))
		}
	}
	return missing
}

// DeadLetters adds up the exported rows of the dead-letter counter for a reason, as the alerts do. The result "final"
// reports whether the process has exported its metrics again since the first such row. Check the sum only once final is
// true: a counter that wrongly exports its running total looks correct until its second export.
func (in *Ingestion) DeadLetters(reason string) (sum float64, final bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	var role string
	exports := 0
	for _, e := range in.all {
		for _, m := range e.Data.BaseData.Metrics {
			switch properties := e.Data.BaseData.Properties; {
			case m.Name == "oneeffect.servicebus.dead_letters" && properties["oneeffect.reason"] == reason:
				sum, role = sum+m.Value, e.role()
			case sum > 0 && e.role() == role && properties["oneeffect.state"] == "configured":
				// This row reports the configured number of slots. Every export has one such row for the source entity,
				// and at most one more, for the retry queue. So counting these rows detects later exports.
				exports++
			}
		}
	}
	return sum, exports > 4
}

// complaints lists the columns, dimensions and values that a KQL query names, but that are missing from the telemetry
// in the queried tables.
func complaints(query string, all []envelope) (wrong []string) {
	query = word.ReplaceAllStringFunc(strings.ReplaceAll(query, "'", `"`), func(w string) string { return cmp.Or(workspaceNames[w], w) })
	words, metric := word.FindAllString(query, -1), only.FindStringSubmatch(query)
	var asked []envelope // the telemetry records in the tables that the query names
	for _, e := range all {
		for table, base := range tables {
			if e.Data.BaseType == base && slices.Contains(words, table) && (metric == nil || columns["name"](e) == metric[1]) {
				asked = append(asked, e)
			}
		}
	}
	if metric != nil && len(asked) == 0 {
		return []string{"nothing that was captured says " + metric[1]}
	}
	has := func(of func(envelope) string) bool {
		return slices.ContainsFunc(asked, func(e envelope) bool { return of(e) != "" })
	}
	for _, m := range dimension.FindAllStringSubmatch(query, -1) {
		if !has(func(e envelope) string { return e.Data.BaseData.Properties[m[1]] }) {
			wrong = append(wrong, "nothing that was captured has the dimension "+m[1])
		}
	}
	rest := dimension.ReplaceAllString(query, "customDimensions")
	for _, m := range text.FindAllStringSubmatch(rest, -1) {
		said := slices.ContainsFunc(asked, func(e envelope) bool {
			for _, of := range columns {
				if of(e) == m[1] {
					return true
				}
			}
			for _, value := range e.Data.BaseData.Properties {
				if value == m[1] {
					return true
				}
			}
			return false
		})
		if !said {
			wrong = append(wrong, "nothing that was captured says "+m[1])
		}
	}
	own := map[string]bool{}
	for _, m := range defined.FindAllStringSubmatch(rest, -1) {
		own[m[1]] = true
	}
	for _, w := range word.FindAllString(timespan.ReplaceAllString(text.ReplaceAllString(rest, ""), ""), -1) {
		_, isTable := tables[w]
		column, isColumn := columns[w]
		switch {
		case isTable, own[w] && !isColumn, slices.Contains(language, w):
		case !isColumn:
			wrong = append(wrong, w+" is no column, and no word of the language that is known here")
		case !has(column):
			wrong = append(wrong, "nothing that was captured has the column "+w)
		}
	}
	return wrong
}
