package dashboard

import (
	"fmt"
	"html/template"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// confirmations has the success message of each action on a task.
var confirmations = map[string]string{
	"cancel":          "Execution cancelled.",
	"replay":          "The replay has started.",
	"repair":          "The task has started again with the repaired payload.",
	"resolve":         "Execution resolved as applied. No call was made.",
	"resolve-running": "Step resolved as applied. A worker does the remaining steps.",
	"resolve-failed":  "Step resolved as applied. The remaining steps have not been applied.",
	"resolve-child":   "Resolved as applied. Its parent gets the result. If you have paused its type, resume that.",
	"signal":          "Signal sent.",
	"wake":            "The workflow was woken. No second signal was stored.",
	"signal-early":    "Signal stored.",
	"signal-doubtful": "Signal stored, but it may not have the intended effect: it follows a timeout or another signal, or its name or value is not what the workflow was waiting for. The steps below show what the workflow did.",
	"discard":         "Dead letter discarded.",
	"erase":           "Data erased.",
}

// parsedTemplates parses the templates once for all servers, because a crash test starts hundreds in one process.
var parsedTemplates = sync.OnceValues(func() (*template.Template, error) {
	return template.New("").Funcs(templateFuncs).ParseFS(templateFiles, "templates/*.html")
})

var templateFuncs = template.FuncMap{
	"selection":    selection,
	"needsCheck":   deadletter.NeedsCheck,
	"halfDone":     deadletter.NeedsConfirmation,
	"program":      registry.Program,
	"runs":         registry.Runs,
	"dataStart":    dataStart,
	"attemptsOf":   tasks.AttemptsOf,
	"describeSent": wire.Describe,
	"join":         strings.Join,
	"capital":      capital,
	"zoned":        zoned,
	"sentence":     sentence,
	"arrowClass":   arrowClass,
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
	"age":         func(t time.Time) time.Duration { return max(time.Since(t), 0).Truncate(time.Second) },
	"formatTime":  timeAs(time.DateTime),
	"clock":       timeAs("15:04:05.000"),
	"rfc3339":     func(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) },
	"statusClass": func(status any) string { return strings.ToLower(fmt.Sprint(status)) },
}

// timeAs formats a time in UTC, and the zero time as "".
func timeAs(layout string) func(time.Time) string {
	return func(t time.Time) string {
		if t.IsZero() {
			return ""
		}
		return t.UTC().Format(layout)
	}
}

// sentence turns the text of a Go error into a sentence, with a capital letter and a full stop.
func sentence(text string) string { return capital(strings.TrimSuffix(text, ".")) + "." }

func capital(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}

// zoned formats a scheduled time in UTC, as its key has it, and in its schedule's zone.
func zoned(t time.Time, zone string) string {
	text := t.UTC().Format("Mon " + time.DateTime + " UTC")
	if in, err := time.LoadLocation(zone); err == nil && in != time.UTC {
		text += " (" + t.In(in).Format("Mon 15:04") + " in " + zone + ")"
	}
	return text
}
