package measure

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// record is one baseline in the -guard file: a row's recorded median, and by how much a later run may exceed
// it. Only rows for which lower is better can have a baseline.
type record struct {
	Row       string  `json:"row"`
	Than      string  `json:"than,omitempty"` // if set, the baseline is for the ratio Row/Than in each round
	Recorded  float64 `json:"recorded"`       // the median
	Tolerance float64 `json:"tolerance"`      // allowed increase, as a fraction of Recorded
	Why       string  `json:"why,omitempty"`
}

// name returns the baseline's name for output.
func (r record) name() string {
	if r.Than == "" {
		return r.Row
	}
	return r.Row + " / " + r.Than
}

// readRecords reads and validates a file of baselines. It returns none if path is "".
func readRecords(path string) (records []record, err error) {
	if path == "" {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("-guard: %w", err)
	}
	lines := json.NewDecoder(bytes.NewReader(text))
	lines.DisallowUnknownFields()
	if err := lines.Decode(&records); err != nil {
		return nil, fmt.Errorf("-guard %s: %w", path, err)
	}
	if len(records) == 0 {
		return nil, fmt.Errorf("-guard %s: the file contains no baselines", path)
	}
	for _, r := range records {
		if r.Row == "" || r.Recorded <= 0 || r.Tolerance < 0 {
			return nil, fmt.Errorf("-guard %s: %q: want a row name, a positive recorded value and a non-negative tolerance", path, r.name())
		}
	}
	return records, nil
}

// guard returns an error for each benchmark that was not measured, or exceeds its baseline plus tolerance. A benchmark
// exceeds that limit only if the whole confidence interval of its median does. Noise on a busy machine thus widens
// the interval instead of failing the run.
func (t *Table) guard(out io.Writer, path string, records []record) error {
	var worse []error
	for _, r := range records {
		turns, ok := t.turns(r)
		if !ok {
			worse = append(worse, fmt.Errorf("%s: not measured in this run; check the row name and that -run includes its benchmark", r.name()))
			continue
		}
		median := summarize(turns).median
		low, high := interval(turns)
		switch limit := r.Recorded * (1 + r.Tolerance); {
		case low > limit:
			worse = append(worse, fmt.Errorf(
				"%s: measured %.4g (%.4g–%.4g in %d rounds), recorded %.4g, at most %.4g allowed: profile the benchmark to find the regression or, if it is intended, record %.4g and the reason in %s",
				r.name(), median, low, high, len(turns), r.Recorded, limit, median, path))
		case high < r.Recorded*(1-r.Tolerance):
			fmt.Fprintf(out, "guard: %s: measured %.4g, recorded %.4g: improved; consider updating %s\n", r.name(), median, r.Recorded, path)
		}
	}
	fmt.Fprintf(out, "guard: %d rows, %d worse than recorded\n", len(records), len(worse))
	return errors.Join(worse...)
}

// turns returns the values to compare with the recorded baseline r, one per benchmark round. They are the row's
// samples or, if r names a second row, the ratios between the two rows.
func (t *Table) turns(r record) ([]float64, bool) {
	row := t.Find(r.Row)
	switch {
	case row == nil || len(row.samples) == 0:
		return nil, false
	case r.Than == "":
		return row.samples, true
	}
	return ratios(row, t.Find(r.Than))
}

// interval returns a confidence interval of at least 95% for the median. Taken alone, its lower end holds with at least
// 97% confidence. As in the sign test, the interval runs from the k-th smallest sample to the k-th largest and assumes
// no particular distribution. With fewer than six samples no interval reaches 95%, and the result is their full range.
func interval(samples []float64) (low, high float64) {
	sorted := slices.Sorted(slices.Values(samples))
	n := len(sorted)
	// chance is the binomial probability (p = 1/2) that at most k of n samples are below the median.
	chance, term, k := 0.0, 1.0, 0
	for range n {
		term /= 2
	}
	for chance = term; k+1 < n-k; k++ {
		term = term * float64(n-k) / float64(k+1)
		if chance += term; 2*chance > 0.05 {
			break
		}
	}
	return sorted[k], sorted[n-1-k]
}
