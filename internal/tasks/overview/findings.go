package overview

import (
	"context"
	"errors"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// findings are the things behind a count, which a source's overview shows. Each figure sets only its own.
type findings struct {
	causes    []deadletter.Group
	holders   []tasks.Holder
	schedules []queues.ScheduleView
	skipped   []queues.ScheduleView
	parked    []tasks.Relative
	overdue   []queues.OverdueTask
	endings   *claim.Endings
}

func (c count) with(f findings) count {
	c.findings = f
	return c
}

// overdueTasks returns a source's overdue tasks. The error includes the search's warnings that they may be incomplete.
func overdueTasks(ctx context.Context, source *queues.Source) ([]queues.Overdue, error) {
	var warnings []error
	found, err := source.Searcher(func(text string) { warnings = append(warnings, errors.New(text)) }).Overdue(ctx)
	return found, errors.Join(append(warnings, err)...)
}

func countOverdue(ctx context.Context, source *queues.Source) count {
	found, err := overdueTasks(ctx, source)
	c := counted(len(found), false, err)
	for _, t := range found {
		c.overdue = append(c.overdue, t.Summary())
	}
	return c
}

func countCauses(ctx context.Context, source *queues.Source) count {
	var groups deadletter.Groups
	// The warnings are about verdicts, which a count does not have, and about the limit.
	err := source.Searcher(nil).Each(ctx, tasks.Selection{Limit: maxCounted}, func(m deadletter.Message) error {
		groups.Add(m.Dead, m.Type())
		return nil
	})
	all := groups.Summary()
	return counted(all.Total, all.Total >= maxCounted, err).with(findings{causes: all.Groups})
}

func countBlockedKeys(ctx context.Context, source *queues.Source) count {
	if !slices.ContainsFunc(source.Fleet.Of(source.Name()), queues.MayBeExclusive) {
		return count{}
	}
	blocked, err := source.Searcher(nil).BlockedKeys(ctx)
	return counted(len(blocked.Holders), blocked.Incomplete, err).with(findings{holders: blocked.Holders})
}

// countLateSchedules also finds those with skipped times that have no task, but does not count them.
func countLateSchedules(ctx context.Context, source *queues.Source) count {
	views, err := source.Schedules(ctx)
	skipped := slices.DeleteFunc(slices.Clone(views), func(v queues.ScheduleView) bool { return len(v.NotRun) == 0 })
	views = slices.DeleteFunc(views, func(v queues.ScheduleView) bool { return !v.Late })
	return counted(len(views), false, err).with(findings{schedules: views, skipped: skipped})
}

// countEndings reads the longest period, so that one reading serves the viewers of every period.
func countEndings(ctx context.Context, source *queues.Source) count {
	endings, err := source.Records.Endings(ctx, source.ConsumerName(), LongestPeriod)
	if err != nil {
		return counted(0, true, err)
	}
	return count{}.with(findings{endings: &endings})
}
