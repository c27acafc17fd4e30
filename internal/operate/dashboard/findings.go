package dashboard

import (
	"context"
	"errors"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/operate/api"
	"oneeffect/internal/operate/operator"
	"oneeffect/internal/queue/deadletter"
)

// findings are the things behind a count, which a source's overview shows. Each figure sets only its own.
type findings struct {
	causes    []deadletter.Group
	holders   []operator.Holder
	schedules []operator.ScheduleView
	skipped   []operator.ScheduleView
	parked    []operator.Relative
	overdue   []operator.OverdueTask
	endings   *claim.Endings
}

func (c count) with(f findings) count {
	c.findings = f
	return c
}

// searcher returns an operator of the source that passes its warnings to warn, and not to the log.
func (s Source) searcher(warn func(string)) *operator.Operator {
	return &operator.Operator{
		Source: s.Source, Consumer: s.Consumer, ErrorQueue: s.ErrorQueue, Confined: s.Confined, Fleet: s.Fleet,
		Bus: s.Bus, Claims: s.Claims, Records: s.Records, Timeout: s.Timeout, Warn: warn,
	}
}

// overdueTasks returns a source's overdue tasks. The error includes the search's warnings that they may be incomplete.
func overdueTasks(ctx context.Context, source Source) ([]operator.Overdue, error) {
	var warnings []error
	tasks, err := source.searcher(func(text string) { warnings = append(warnings, errors.New(text)) }).Overdue(ctx)
	return tasks, errors.Join(append(warnings, err)...)
}

func countOverdue(ctx context.Context, source Source) count {
	tasks, err := overdueTasks(ctx, source)
	c := counted(len(tasks), false, err)
	for _, t := range tasks {
		c.overdue = append(c.overdue, t.Summary())
	}
	return c
}

func countCauses(ctx context.Context, source Source) count {
	var groups deadletter.Groups
	// The warnings are about verdicts, which a count does not have, and about the limit.
	err := source.searcher(nil).Each(ctx, operator.Selection{Limit: maxCounted}, func(m deadletter.Message) error {
		groups.Add(m.Dead, m.Type())
		return nil
	})
	all := groups.Summary()
	return counted(all.Total, all.Total >= maxCounted, err).with(findings{causes: all.Groups})
}

func countBlockedKeys(ctx context.Context, source Source) count {
	if !slices.ContainsFunc(source.Fleet.Of(source.Name), operator.MayBeExclusive) {
		return count{}
	}
	blocked, err := source.searcher(nil).BlockedKeys(ctx)
	return counted(len(blocked.Holders), blocked.Incomplete, err).with(findings{holders: blocked.Holders})
}

// countLateSchedules also finds those with skipped times that have no task, but does not count them.
func countLateSchedules(ctx context.Context, source Source) count {
	views, err := source.Schedules(ctx)
	skipped := slices.DeleteFunc(slices.Clone(views), func(v operator.ScheduleView) bool { return len(v.NotRun) == 0 })
	views = slices.DeleteFunc(views, func(v operator.ScheduleView) bool { return !v.Late })
	return counted(len(views), false, err).with(findings{schedules: views, skipped: skipped})
}

// countEndings reads the longest period, so that one reading serves the viewers of every period.
func countEndings(ctx context.Context, source Source) count {
	endings, err := source.Records.Endings(ctx, source.ConsumerName(), api.LongestPeriod)
	if err != nil {
		return counted(0, true, err)
	}
	return count{}.with(findings{endings: &endings})
}
