package overview

import (
	"context"
	"strconv"
	"time"

	"oneeffect/internal/tasks/queues"
)

const (
	maxCounted = 1000 // how many dead letters of each queue are peeked at to count them

	maxListed   = 50               // how many parked or waiting tasks are counted
	readTimeout = 20 * time.Second // a count that takes longer is incomplete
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
func counted(n int, more bool, err error) count {
	if err != nil {
		return count{N: n, More: true, Note: err.Error()}
	}
	return count{N: n, More: more}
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

	Backlog, DeadLetters, Overdue, Waiting count
}

// figure is one reading of a source. The first four are the columns of the page "Sources".
type figure int

const (
	figureBacklog figure = iota
	figureDeadLetters
	figureOverdue
	figureWaiting
	figureCauses
	figureBlockedKeys
	figureLateSchedules
	figureParked
	figureEndings
	figures // their number
)

func (r *sourceRow) counts() []*count {
	return []*count{&r.Backlog, &r.DeadLetters, &r.Overdue, &r.Waiting}
}

func (b *Board) readCount(ctx context.Context, source *queues.Source, f figure) count {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	switch f {
	case figureBacklog:
		n, err := b.sources.Backlog(ctx, source)
		return counted(n, false, err)
	case figureDeadLetters:
		return counted(source.CountUpTo(ctx, maxCounted))
	case figureOverdue:
		return countOverdue(ctx, source)
	case figureCauses:
		return countCauses(ctx, source)
	case figureBlockedKeys:
		return countBlockedKeys(ctx, source)
	case figureLateSchedules:
		return countLateSchedules(ctx, source)
	case figureParked:
		found, more, err := source.Parked(ctx, maxListed)
		return counted(len(found), more, err).with(findings{parked: found})
	case figureEndings:
		return countEndings(ctx, source)
	}
	found, more, err := source.Waiting(ctx, maxListed)
	return counted(len(found), more, err)
}

// Counts has the latest figures of all sources.
type Counts struct {
	Rows     []sourceRow
	At       time.Time // when the oldest of them was read
	Counting bool      // a reading is under way
}

// Counts starts to read the outdated figures, and returns the latest ones after at most Quick.
func (b *Board) Counts(ctx context.Context, sources []*queues.Source) Counts {
	all := Counts{Rows: make([]sourceRow, len(sources)), At: time.Now()}
	readings := map[*count]*reading{}
	for i, source := range sources {
		row := &all.Rows[i]
		*row = sourceRow{Name: source.Name(), RetryQueue: source.From.RetryQueue, Types: source.Types(), Projects: source.Projects()}
		for f, c := range row.counts() {
			if source.Err != nil {
				row.Problem, c.More = source.Err.Error(), true
			} else {
				readings[c] = b.sharedReading(source, figure(f))
			}
		}
	}
	for _, r := range readings {
		r.await(ctx, Quick)
	}
	for c, r := range readings {
		latest, finished := r.latest()
		all.Counting = all.Counting || !finished
		if *c = latest.count; !c.Pending && latest.at.Before(all.At) {
			all.At = latest.at
		}
	}
	return all
}
