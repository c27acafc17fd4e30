package sqltx

import (
	"cmp"
	"context"
	"database/sql"
	"log/slog"
	"slices"
	"time"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

const (
	surveyInterval = 10 * time.Second
	// unservedAfter is how long a row of another consumer may be due, before it counts as having no worker.
	unservedAfter = 5 * time.Minute
	// maxReported limits the consumers in a worker's report, because all registrations share one item.
	maxReported = 3
	maxName     = 128 // of a text from a row, in a log or report
)

// neverDue selects the rows that were given up. In SQLite it includes a due_at that is text, which exceeds any number.
const neverDue = "(due_at is null or due_at > 9000000000000000000)"

// tally describes the rows of one consumer.
type tally struct {
	oldest                    int64  // when the oldest was created
	givenUp, overdue, waiting int    // a waiting row is leased or postponed, so a worker has tried it lately
	example                   string // the id of a row that was given up
}

// tallies returns the rows by consumer. With too many consumers, it prefers the worker's own, and then the oldest.
func (o *outbox) tallies(ctx context.Context, now time.Time) (map[string]tally, error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	all := map[string]tally{}
	return all, o.query(ctx, outboxTable, `select consumer, min(cast(created_at as bigint)), count(case when `+neverDue+` then 1 end),
		count(case when due_at < $1 and cast(created_at as bigint) < $1 then 1 end), count(case when due_at > $2 and not `+neverDue+` then 1 end),
		coalesce(min(case when `+neverDue+` then id end), '')
		from oneeffect_outbox group by consumer order by consumer <> $3, 2 limit 100`,
		[]any{now.Add(-unservedAfter).Unix(), now.Unix(), o.setup.Consumer}, func(rows *sql.Rows) error {
			var consumer string
			var t tally
			err := rows.Scan(&consumer, &t.oldest, &t.givenUp, &t.overdue, &t.waiting, &t.example)
			all[consumer] = t
			return err
		})
}

// unsent returns the rows that no worker sends, oldest first (S9). Another consumer has no worker if two surveys in a
// row find overdue rows, and no sign of work. That holds whichever Cosmos DB its workers use, and if they lack sqltx.
func (o *outbox) unsent(now, before map[string]tally) (all []registry.UnsentRows) {
	for consumer, t := range now {
		u := registry.UnsentRows{Consumer: message.Clip(consumer, maxName), GivenUp: t.givenUp, Oldest: time.Unix(min(max(t.oldest, 0), time.Now().Unix()), 0).UTC()}
		if was := before[consumer]; consumer != o.setup.Consumer && was.overdue > 0 && t.overdue >= was.overdue && t.waiting+was.waiting == 0 {
			u.NoWorker = t.overdue
		}
		if u.GivenUp+u.NoWorker > 0 {
			all = append(all, u)
		}
	}
	slices.SortFunc(all, func(a, b registry.UnsentRows) int {
		return cmp.Or(a.Oldest.Compare(b.Oldest), cmp.Compare(a.Consumer, b.Consumer))
	})
	return all[:min(len(all), maxReported)]
}

// reportUnsent reports the rows that no worker sends, and the age of the oldest row that is one of those or the
// worker's own. While the table cannot be read, it assumes that a row is waiting. It logs a consumer's rows when it
// first finds them.
func (o *outbox) reportUnsent(ctx context.Context, log *slog.Logger, report func(time.Duration, []registry.UnsentRows)) {
	var before map[string]tally
	var unsent []registry.UnsentRows
	for oldest := int64(0); ctx.Err() == nil; _ = message.Pause(ctx, surveyInterval) {
		now := time.Now()
		found, err := o.tallies(ctx, now)
		if err != nil {
			oldest = cmp.Or(oldest, now.Unix())
		} else {
			logged := unsent
			oldest, unsent, before = found[o.setup.Consumer].oldest, o.unsent(found, before), found
			for _, u := range unsent {
				oldest = min(cmp.Or(oldest, now.Unix()), u.Oldest.Unix())
				if !slices.ContainsFunc(logged, func(was registry.UnsentRows) bool {
					return was.Consumer == u.Consumer && (was.GivenUp > 0) == (u.GivenUp > 0) && (was.NoWorker > 0) == (u.NoWorker > 0)
				}) {
					problem, remedy := registry.DescribeUnsent(u)
					log.WarnContext(ctx, "outbox has rows that no worker sends", "problem", problem, "row", message.Clip(found[u.Consumer].example, maxName), "remedy", remedy)
				}
			}
		}
		report(time.Duration(max(now.Unix()-cmp.Or(oldest, now.Unix()), 0))*time.Second, unsent)
	}
}
