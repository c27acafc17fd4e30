package sim

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
)

// save writes a failed simulation to a readable file: its violations, its plan, and everything that happened, in
// order.
func (i *inspection) save(dir string) (path string, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	path = filepath.Join(dir, fmt.Sprintf("history-%d.txt", i.h.plan.Seed))
	file, err := os.Create(path)
	if err != nil {
		return "", err
	}
	w := bufio.NewWriter(file)
	i.write(w)
	return path, errors.Join(w.Flush(), file.Close())
}

func (i *inspection) write(w *bufio.Writer) {
	for _, v := range i.violations {
		fmt.Fprintf(w, "violation: %s at %d: %s\n", v.Invariant, v.Seq, v.Text)
	}
	p := i.h.plan
	fmt.Fprintf(w, "plan: seed %d, %d workers of %d slots, %d orchestrators, %d projectors, clocks %v, tasks %v\n",
		p.Seed, p.Workers, p.Slots, p.Orchestrators, p.Projectors, p.Clocks, p.Tasks)
	fmt.Fprint(w, p.describe())
	for _, s := range p.Steps {
		text, _ := json.Marshal(s)
		fmt.Fprintf(w, "step: %v for %v: %s\n", s.At, s.For, text)
	}
	lines := i.h.logLines
	for _, m := range i.h.moments() {
		for len(lines) > 0 && lines[0].seq < m.seq {
			lines[0].write(w)
			lines = lines[1:]
		}
		fmt.Fprintf(w, "%6d %s ", m.seq, m.at.Format("15:04:05.000"))
		switch {
		case m.event != nil:
			text, _ := json.Marshal(m.event)
			fmt.Fprintf(w, "%s\n", text)
		case m.call != nil:
			fmt.Fprintf(w, "call by %s: %s key %q %+v\n", m.call.client, m.call.step.name, m.call.key, m.call.vendorRequest)
		default:
			for _, v := range m.commit.versions {
				fmt.Fprintf(w, "commit %s %s: %s\n", v.container, v.id, v.text)
			}
		}
	}
	for _, s := range lines {
		s.write(w)
	}
}

func (s logLine) write(w *bufio.Writer) {
	var attrs strings.Builder
	s.record.Attrs(func(a slog.Attr) bool {
		fmt.Fprintf(&attrs, " %s=%v", a.Key, a.Value)
		return true
	})
	fmt.Fprintf(w, "%6d %s log %s %s: %s%s\n", s.seq, s.record.Time.Format("15:04:05.000"), s.process, s.record.Level, s.record.Message, attrs.String())
}
