package registry

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/wire"
)

// UnsentRows describes one consumer's stored starts and signals that no worker sends.
type UnsentRows = wire.UnsentRows

// UnsentRows returns what the live workers of a source, or of all if that is empty, have found in the tables of package
// sqltx. Replicas read the same tables, so only the newest report of each configuration counts.
func (f Fleet) UnsentRows(source string) (all []UnsentRows) {
	for _, r := range f.Registrations {
		if !r.Live(f.Now) || source != "" && r.Source() != strings.ToLower(source) {
			continue
		}
		// A worker that has just started, or is of release 0.8.0, reports nothing.
		i := max(slices.IndexFunc(r.Workers, func(w Worker) bool { return len(w.UnsentRows) > 0 }), 0)
		for _, rows := range r.Workers[i].UnsentRows {
			if !slices.ContainsFunc(all, func(u UnsentRows) bool { return u.Consumer == rows.Consumer && u.Oldest.Equal(rows.Oldest) }) {
				rows.Source = r.Source()
				all = append(all, rows)
			}
		}
	}
	return all
}

// DescribeUnsent returns what is wrong with the rows, and the fix.
func DescribeUnsent(u UnsentRows) (problem, remedy string) {
	var problems, remedies []string
	if u.NoWorker > 0 {
		problems = append(problems, fmt.Sprintf("%d that no worker sends", u.NoWorker))
		remedies = append(remedies, "run a worker of that consumer with sqltx.New; or, if the process that stores the rows has the wrong -consumer, correct that and their column consumer")
	}
	if u.GivenUp > 0 {
		problems = append(problems, fmt.Sprintf("%d given up", u.GivenUp))
		remedies = append(remedies, "check the task of each row whose due_at is null or not a number, and delete the row, or set its due_at to 0 and its give_up_at to null")
	}
	return fmt.Sprintf("oneeffect_outbox has starts or signals of consumer %q since %s: %s", u.Consumer, u.Oldest.UTC().Format(time.RFC3339), strings.Join(problems, ", and ")), strings.Join(remedies, "; ")
}
