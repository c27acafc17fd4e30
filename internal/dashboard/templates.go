package dashboard

import (
	"html/template"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/diagram"
	"oneeffect/internal/execution"
)

// confirmations has the success message of each action on an execution.
var confirmations = map[string]string{
	"cancel":          "Execution cancelled.",
	"replay":          "A new run has started.",
	"repair":          "A new run has started with the repaired payload.",
	"resolve":         "Execution resolved as applied. No call was made.",
	"resolve-running": "Step resolved as applied. A new run does the remaining steps.",
	"resolve-failed":  "Step resolved as applied. The remaining steps have not been applied.",
	"signal":          "Signal sent.",
	"discard":         "Dead letter discarded.",
}

// parsedTemplates are shared, because a crash test starts hundreds of servers in one process.
var parsedTemplates = sync.OnceValues(func() (*template.Template, error) {
	return template.New("").Funcs(templateFuncs).ParseFS(templateFiles, "templates/*.html")
})

var templateFuncs = template.FuncMap{
	"selection":       selection,
	"advice":          inBrowserTerms.Replace,
	"dataStart":       dataStart,
	"awaitedSignal":   diagram.AwaitedSignal,
	"workflowSummary": diagram.Summary,
	"pretty": func(value []byte) string {
		text, truncated := pretty(value)
		if truncated {
			text += "… (truncated)"
		}
		return text
	},
	"duration": func(millis int64) string {
		if millis <= 0 {
			return ""
		}
		return (time.Duration(millis) * time.Millisecond).String()
	},
	"formatTime": func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return t.UTC().Format("2006-01-02 15:04:05")
	},
	"rfc3339":     func(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) },
	"statusClass": func(s execution.Status) string { return strings.ToLower(string(s)) },
	"claimClass": func(s claim.Status) string {
		return strings.ToLower(strings.Replace(string(s), string(claim.StatusInProgress), string(execution.Running), 1))
	},
	"journalOf": func(c *claim.Claim) []diagram.Row {
		if w := diagram.WorkflowOf(c); w != nil {
			return diagram.Rows(w)
		}
		return nil
	},
	"describeArrow": func(d diagram.Diagram, a diagram.Arrow) string {
		text := diagram.Sentence(d, a)
		if !a.At.IsZero() {
			text = a.At.UTC().Format("15:04:05.000") + " " + text
		}
		return text
	},
}
