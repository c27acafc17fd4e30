package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"oneeffect/measure"
)

// measureFile compares the peak memory of "taskctl submit --file" for two file sizes.
func (b *bench) measureFile(ctx context.Context) error {
	return b.withOrchestrator(ctx, "file", false, func(o *office) (err error) {
		var peaks [2]float64
		for i, lines := range []int{b.tasks * 25 / 10, b.tasks * 25} {
			file := filepath.Join(b.work, fmt.Sprint(lines, ".jsonl"))
			if err := os.WriteFile(file, []byte(strings.Join(submissions(fmt.Sprint("file-", i), lines), "\n")), 0o600); err != nil {
				return err
			}
			submit := exec.CommandContext(ctx, b.binary("taskctl"), "submit", "--file", file, "--orchestrator-url", "http://"+o.server.HTTP)
			if peaks[i], err = peakMemory(submit); err != nil {
				return err
			}
			b.table.Row(fmt.Sprintf("submit --file: memory, %d lines", lines), "MB", measure.Goal{}, "").Add(peaks[i])
		}
		b.table.Row("submit --file: memory growth for ten times the lines", "", measure.AtMost(1.5), "").Add(peaks[1] / peaks[0])
		return nil
	})
}

// peakMemory runs a command and returns its peak resident size in MB. It polls /proc, because the peak in a child's
// rusage is never lower than the parent's peak when the child started.
func peakMemory(cmd *exec.Cmd) (peak float64, err error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	for ; ; time.Sleep(5 * time.Millisecond) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
		_, figure, _ := strings.Cut(string(status), "VmHWM:")
		var kib float64
		if _, err := fmt.Sscan(figure, &kib); err != nil {
			break // the process has exited
		}
		peak = kib / 1024
	}
	if err := cmd.Wait(); err != nil {
		return 0, fmt.Errorf("%s: %w: %.500s", cmd, err, stderr.Bytes())
	}
	return peak, nil
}
