package measure

import (
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"text/tabwriter"
)

// Goal is a target for a row's median. The zero value means no target.
type Goal struct {
	value   float64
	atLeast bool // the value is a minimum; otherwise it is a maximum
	set     bool
}

// AtLeast returns a goal with a minimum of v.
func AtLeast(v float64) Goal { return Goal{value: v, atLeast: true, set: true} }

// AtMost returns a goal with a maximum of v.
func AtMost(v float64) Goal { return Goal{value: v, set: true} }

func (g Goal) met(v float64) bool {
	if g.atLeast {
		return v >= g.value
	}
	return v <= g.value
}

// Row is one line of the table.
type Row struct {
	name    string
	unit    string
	goal    Goal
	than    string // name of the baseline row, whose samples alternate with this row's
	samples []float64
}

// Table contains result rows in creation order. The zero value is an empty table.
type Table struct{ rows []*Row }

// Row returns the named row, creating it if necessary. The last argument names a baseline row whose samples are
// measured alternately with this row's, or is "" for no comparison.
func (t *Table) Row(name, unit string, g Goal, than string) *Row {
	if r := t.Find(name); r != nil {
		return r
	}
	r := &Row{name: name, unit: unit, goal: g, than: than}
	t.rows = append(t.rows, r)
	return r
}

// Find returns the named row, or nil if there is none.
func (t *Table) Find(name string) *Row {
	for _, r := range t.rows {
		if r.name == name {
			return r
		}
	}
	return nil
}

// Add adds a sample.
func (r *Row) Add(v float64) { r.samples = append(r.samples, v) }

// Sample returns the sample from the given round, starting at 0.
func (r *Row) Sample(turn int) float64 { return r.samples[turn] }

// Turns returns the number of samples.
func (r *Row) Turns() int { return len(r.samples) }

// summary is the median, minimum and maximum of a set of samples.
type summary struct{ median, low, high float64 }

func summarize(samples []float64) summary {
	sorted := slices.Sorted(slices.Values(samples))
	n := len(sorted)
	return summary{median: (sorted[(n-1)/2] + sorted[n/2]) / 2, low: sorted[0], high: sorted[n-1]}
}

// ratios divides each sample of the first row by the second row's sample from the same benchmark round. It reports
// false if the rows cannot be compared.
func ratios(of, than *Row) ([]float64, bool) {
	if than == nil || len(of.samples) == 0 || len(of.samples) != len(than.samples) {
		return nil, false
	}
	turns := make([]float64, len(of.samples))
	for i := range turns {
		if than.samples[i] == 0 {
			return nil, false
		}
		turns[i] = of.samples[i] / than.samples[i]
	}
	return turns, true
}

// print writes the table, followed by a line with the number of targets met and the load average before and
// after the run.
func (t *Table) print(out io.Writer, before, after string) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ROW\tMEDIAN\tMIN–MAX\tUNIT\tTARGET\tRATIO\tBASELINE")
	goals, met := 0, 0
	for _, r := range t.rows {
		s := summarize(r.samples)
		target := ""
		if r.goal.set {
			goals++
			sign, verdict := "≤", "missed"
			if r.goal.atLeast {
				sign = "≥"
			}
			if r.goal.met(s.median) {
				met++
				verdict = "met"
			}
			target = fmt.Sprintf("%s %s %s", sign, number(r.goal.value), verdict)
		}
		compared := ""
		if turns, ok := ratios(r, t.Find(r.than)); ok {
			c := summarize(turns)
			compared = fmt.Sprintf("%.2f (%.2f–%.2f)", c.median, c.low, c.high)
		}
		fmt.Fprintf(w, "%s\t%s\t%s–%s\t%s\t%s\t%s\t%s\n",
			r.name, number(s.median), number(s.low), number(s.high), r.unit, target, compared, r.than)
	}
	if err := w.Flush(); err != nil {
		return fmt.Errorf("print the table: %w", err)
	}
	_, err := fmt.Fprintf(out, "bench: %d rows, %d of %d targets met; %d processors, load average %s before, %s after\n",
		len(t.rows), met, goals, runtime.NumCPU(), before, after)
	return err
}

// number formats v with commas between thousands. The smaller v is, the more decimals it gets, up to two.
func number(v float64) string {
	switch {
	case v != 0 && math.Abs(v) < 10:
		return fmt.Sprintf("%.2f", v)
	case math.Abs(v) < 100:
		return fmt.Sprintf("%.4g", v)
	}
	digits := fmt.Sprintf("%.0f", v)
	for i := len(digits) - 3; i > 0 && digits[i-1] != '-'; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// writeSamples writes every sample to a file as benchstat reads it.
func (t *Table) writeSamples(path string) error {
	var text strings.Builder
	for _, r := range t.rows {
		name := strings.NewReplacer(" ", "-", ",", "", ":", "").Replace(r.name)
		for _, v := range r.samples {
			fmt.Fprintf(&text, "Benchmark%s 1 %g %s\n", strings.ToUpper(name[:1])+name[1:], v, strings.ReplaceAll(r.unit, " ", "-"))
		}
	}
	if err := os.WriteFile(path, []byte(text.String()), 0o666); err != nil {
		return fmt.Errorf("write the samples: %w", err)
	}
	return nil
}
