package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const noSpan = "ctx, trace.SpanFromContext(nil)"

// instrumentation is every function that telemetry has on the way of a task that goes well, by file, with what it
// returns where there is none. What stays is in their callers: three clock reads and the End of three empty spans.
var instrumentation = map[string]map[string]string{
	"internal/servicebus/trace.go": {
		"inject": "properties", "startSend": noSpan, "startProcess": noSpan, "startSettle": noSpan, "recordError": "", "recordDeadLetter": "",
	},
	"internal/servicebus/meters.go":  {"recordDuration": "", "countSent": "", "countReceived": "", "recordProcessing": "", "countSettled": ""},
	"internal/cosmos/meters.go":      {"begin": "time.Time{}, false"},
	"internal/cosmos/connection.go":  {"mayTrace": "false"},
	"internal/httpcall/telemetry.go": {"start": "new(span)", "stop": "", "describe": "", "end": ""},
	"internal/worker/telemetry.go":   {"traceTask": "", "reportClaim": "", "measureDelivery": ""},
	"internal/observe/observe.go":    {"LinkTarget": `""`},
	"internal/telemetry/logs.go":     {"Logger": "log"},
}

// uninstrumented builds the worker without its instrumentation, which is what telemetry that is off is compared with.
// The product has no switch for that: the compiler is shown other files.
func (b *bench) uninstrumented(ctx context.Context) (program string, err error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "oneeffect").Output()
	if err != nil {
		return "", fmt.Errorf("find the worker's source (run this in the repository, with go on the PATH): %w", err)
	}
	replaced := map[string]string{}
	for file, functions := range instrumentation {
		from, to := filepath.Join(strings.TrimSpace(string(root)), file), filepath.Join(b.work, strings.ReplaceAll(file, "/", "-"))
		source, err := os.ReadFile(from)
		if err == nil {
			source, err = emptied(source, functions)
		}
		if err == nil {
			err = os.WriteFile(to, source, 0o600)
		}
		if err != nil {
			return "", fmt.Errorf("take the instrumentation out of %s: %w", file, err)
		}
		replaced[from] = to
	}
	overlay, program := filepath.Join(b.work, "overlay.json"), filepath.Join(b.work, "uninstrumented")
	text, err := json.Marshal(map[string]any{"Replace": replaced})
	if err == nil {
		err = os.WriteFile(overlay, text, 0o600)
	}
	if err != nil {
		return "", fmt.Errorf("write the overlay: %w", err)
	}
	if out, err := exec.CommandContext(ctx, "go", "build", "-overlay", overlay, "-o", program, "oneeffect/cmd/worker").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the worker without instrumentation: %w: %s", err, out)
	}
	return program, nil
}

// emptied has functions return before they do anything. The compiler drops the rest of them.
func emptied(source []byte, results map[string]string) ([]byte, error) {
	for _, name := range slices.Sorted(maps.Keys(results)) {
		head := regexp.MustCompile(`(?m)^func (\([^)]*\) )?` + name + `\(.*\{$`)
		if n := len(head.FindAll(source, -1)); n != 1 {
			return nil, fmt.Errorf("%d functions are called %s: correct the table in test/bench/uninstrumented.go", n, name)
		}
		source = head.ReplaceAll(source, []byte("$0 if true { return "+results[name]+" }"))
	}
	return source, nil
}
