package overview

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"oneeffect/internal/tasks/queues"
)

// count is a figure of a source. It never shows 0 unless that is certain (consolesvc/Q1).
type count struct {
	N       int
	More    bool   // the real figure may be higher
	Note    string // why the figure is unknown or uncertain
	Pending bool   // its first reading has not finished
	findings
}

// counted returns the count of a read that found n items, and may have failed afterwards.
func counted(n int, more bool, err error) count { return count{N: n, More: more}.failedWith(err) }

// failedWith marks the count as incomplete, unless err is nil.
func (c count) failedWith(err error) count {
	if err != nil {
		c.More, c.Note = true, cmp.Or(c.Note, err.Error())
	}
	return c
}

func (c count) String() string {
	switch {
	case c.Pending:
		return "counting"
	case !c.More:
		return strconv.Itoa(c.N)
	case c.N > 0:
		return "at least " + strconv.Itoa(c.N)
	}
	return "unknown"
}

// sourceRow has the figures of one source.
type sourceRow struct {
	Name, RetryQueue string
	Types            []string
	Projects         bool
	Problem          string // why the source cannot be read at all
	Checks           Checks

	Backlog, DeadLetters, Overdue, Waiting count
}

// Counts has the latest figures of all sources.
type Counts struct {
	Rows     []sourceRow
	At       time.Time // when the oldest of them was read
	Counting bool      // a reading is under way
}

// Counts starts to read the outdated figures, and returns the latest ones after at most Quick.
func (b *Board) Counts(ctx context.Context, sources []*queues.Source) Counts {
	all := Counts{At: time.Now()}
	started, minTTL := make([]readings, len(sources)), min(time.Duration(len(sources))*ttlPerSource, maxJudgedTTL)
	for i, source := range sources {
		if source.Err == nil {
			started[i] = b.start(source, append(judged(), figureBacklog, figureWaiting), minTTL)
		}
	}
	for i, source := range sources {
		row := sourceRow{Name: source.Name(), RetryQueue: source.From.RetryQueue, Types: source.Types(), Projects: source.Projects()}
		found := started[i].await(ctx, Quick)
		for f, c := range map[figure]*count{figureBacklog: &row.Backlog, figureDeadLetters: &row.DeadLetters, figureOverdue: &row.Overdue, figureWaiting: &row.Waiting} {
			if *c = found.counts[f].count; source.Err != nil {
				row.Problem, c.More = source.Err.Error(), true
			} else if at := found.counts[f].at; !c.Pending && at.Before(all.At) {
				all.At = at
			}
		}
		if source.Err == nil {
			row.Checks = found.checks(source)
		}
		all.Rows, all.Counting = append(all.Rows, row), all.Counting || found.counting
	}
	return all
}
