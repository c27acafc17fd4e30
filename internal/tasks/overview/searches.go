package overview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/fleet/sweeper"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

const (
	maxCounted  = 1000             // how many dead letters of each queue are peeked at to count them
	maxListed   = 50               // how many issues of a condition, or waits for a signal, are listed
	maxActive   = 500              // the limit of a survey that can find an issue
	maxDormant  = 200              // the limit of one that only counts
	readTimeout = 20 * time.Second // a count that takes longer is incomplete
)

// figure is one search of a source.
type figure int

const (
	figureBacklog figure = iota
	figureDeadLetters
	figureCauses
	figureOverdue
	figureLost
	figureBlockedKeys
	figureStuckLines
	figureSchedules
	figureActive
	figureWaiting
	figureDormant
	figureAbandoned
	figureStates
	figureUnserved
	figureStandstill
	figureIdentity
	figureExpiredData
	figureEndings
	figures // their number
)

// searches has how each figure is read, and for how long its result is shared at least.
var searches = [figures]struct {
	read func(context.Context, *queues.Source) count
	ttl  time.Duration
}{
	figureDeadLetters: {read: func(ctx context.Context, s *queues.Source) count { return counted(s.CountUpTo(ctx, maxCounted)) }},
	figureCauses:      {countCauses, 15 * time.Second},
	figureOverdue:     {read: countOverdue},
	figureLost:        {findLost, maxJudgedTTL},
	figureBlockedKeys: {countBlockedKeys, 15 * time.Second},
	figureStuckLines:  {findStuckLines, 15 * time.Second},
	figureSchedules:   {read: readSchedules},
	figureActive:      {surveyActive, 15 * time.Second},
	figureWaiting:     {read: surveyWaiting},
	figureDormant: {func(ctx context.Context, s *queues.Source) count {
		return survey(ctx, s, claim.PartDormant, maxDormant)
	}, 15 * time.Second},
	figureAbandoned:   {surveyAbandoned, 15 * time.Second},
	figureStates:      {read: readStates},
	figureUnserved:    {read: peekUnserved},
	figureStandstill:  {peekStandstill, time.Minute},
	figureIdentity:    {read: readIdentity},
	figureExpiredData: {findExpiredData, time.Minute},
	figureEndings:     {countEndings, time.Minute},
}

// findings are the things behind a count. Each search sets only its own.
type findings struct {
	now        time.Time // by the clock of Cosmos DB
	states     typestate.States
	causes     []deadletter.Group
	holders    []tasks.Holder
	lines      []tasks.StuckLine
	schedules  []queues.ScheduleView
	blockers   map[string]*tasks.Holder // by a schedule's type: the failed task that keeps the key of its last task
	overdue    []queues.OverdueTask
	lost       queues.Lost
	survey     queues.Survey
	failing    map[string]tasks.Streak // the types whose every call has failed for outageLength
	groups     []queues.WaitGroup
	awaited    map[string]bool // by the claim id of a parent: whether it is in progress
	oldest     time.Time       // since when a message has waited in vain
	postponed  time.Time       // since when workers have postponed a message, while they have completed no task
	unmeasured error           // why no peek can show that
	identity   queues.IdentityState
	expired    string
	endings    *claim.Endings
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

// findLost is incomplete if a task is late, and a peek cannot show whether its message exists.
func findLost(ctx context.Context, source *queues.Source) count {
	lost, err := source.Lost(ctx)
	if err == nil && lost.Late > 0 {
		err = fmt.Errorf("tasks are over %s late (%d found), and their messages may be lost: %w", minutes(queues.LostAfter), lost.Late,
			cmp.Or(lost.Unproved, errors.New("no worker has continued them after their signal")))
	}
	return counted(0, lost.More, err).with(findings{lost: lost})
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

func mayBeExclusive(source *queues.Source) bool {
	return slices.ContainsFunc(source.Fleet.Of(source.Name()), queues.MayBeExclusive)
}

func countBlockedKeys(ctx context.Context, source *queues.Source) count {
	if !mayBeExclusive(source) {
		return count{}
	}
	blocked, err := source.Searcher(nil).BlockedKeys(ctx)
	return counted(len(blocked.Holders), blocked.Incomplete, err).with(findings{holders: blocked.Holders})
}

func findStuckLines(ctx context.Context, source *queues.Source) count {
	lines, incomplete, err := source.StuckLines(ctx)
	return counted(len(lines), incomplete, err).with(findings{lines: lines})
}

func readSchedules(ctx context.Context, source *queues.Source) count {
	views, err := source.Schedules(ctx)
	blockers := map[string]*tasks.Holder{}
	for _, v := range views {
		if err != nil || v.Last == nil || v.Last.Status == "" || !mayBeExclusive(source) {
			continue
		}
		var last claim.Stored
		var holder *tasks.Holder
		if last, err = source.Records.Claim(ctx, v.Last.Claim); err == nil {
			holder, err = source.HolderOf(ctx, &last.Claim)
		}
		if holder != nil && holder.Status == string(tasks.Failed) {
			blockers[v.Type] = holder
		}
	}
	return counted(0, false, err).with(findings{schedules: views, blockers: blockers})
}

func survey(ctx context.Context, source *queues.Source, part claim.Part, limit int) count {
	found, err := source.Survey(ctx, claim.PartFilter{Part: part}, limit)
	return counted(len(found.Claims), found.Incomplete(), err).with(findings{survey: found})
}

func surveyActive(ctx context.Context, source *queues.Source) count {
	c := survey(ctx, source, claim.PartActive, maxActive)
	if len(streaks(c)) == 0 {
		return c
	}
	facts, err := source.Records.Circumstances(ctx)
	c.states = facts.Types
	c.failing = streaksByType(c)
	maps.DeleteFunc(c.failing, func(name string, s tasks.Streak) bool {
		if s.Last.Sub(s.First) < outageLength || err != nil {
			return true
		}
		var done claim.Candidates
		since := claim.Filter{Consumer: source.ConsumerName(), Statuses: []claim.Status{claim.StatusCompleted}, Types: []string{name}, Since: s.Last.Add(-outageLength)}
		done, err = source.Records.Recent(ctx, since, 1)
		return len(done.Claims) > 0 || err != nil
	})
	return c.failedWith(err)
}

func surveyWaiting(ctx context.Context, source *queues.Source) count {
	waits, err := source.Waiting(ctx, tasks.Filter{})
	n := 0
	for _, g := range waits.Groups {
		n += g.Count
	}
	return counted(n, waits.Incomplete(), err).with(findings{survey: waits.Survey, groups: waits.Groups})
}

func surveyAbandoned(ctx context.Context, source *queues.Source) count {
	c := survey(ctx, source, claim.PartAbandoned, maxActive)
	c.awaited = map[string]bool{}
	for _, s := range c.survey.Claims {
		if p := s.Claim.Parent; p != nil && s.Claim.Discarded() {
			if _, known := c.awaited[p.ID]; !known {
				parent, err := source.Records.Claim(ctx, p.ID)
				if err != nil && !errors.Is(err, message.ErrNotFound) {
					return c.failedWith(err)
				}
				c.awaited[p.ID] = parent.Claim.Status == claim.StatusInProgress
			}
		}
	}
	return c
}

func readStates(ctx context.Context, source *queues.Source) count {
	facts, err := source.Records.Circumstances(ctx)
	return counted(0, false, err).with(findings{now: facts.Now, states: facts.Types})
}

// peekUnserved finds the oldest message of a source that has no live worker. It skips a queue that workers only send to.
func peekUnserved(ctx context.Context, source *queues.Source) count {
	fleet, from := source.Fleet, source.From
	sendsTo := func(r registry.Registration) bool {
		return slices.ContainsFunc(r.SendTo, func(name string) bool { return strings.EqualFold(name, cmp.Or(from.Topic, from.Queue)) })
	}
	if fleet.Serves(source.Name(), "") || len(fleet.Of(source.Name())) == 0 && slices.ContainsFunc(fleet.Registrations, sendsTo) {
		return count{}
	}
	oldest, err := source.Bus.Oldest(ctx, from.Entity(), from.RetryQueue)
	return counted(0, false, err).with(findings{oldest: oldest})
}

// peekStandstill finds a message that live workers have left for longer than patience. A peek also shows the messages
// that workers hold, and a long backlog may be moving. So it accepts any recent write of a worker as progress.
func peekStandstill(ctx context.Context, source *queues.Source) count {
	registered, live := source.Fleet.Of(source.Name()), source.Fleet.Serves(source.Name(), "")
	if !live && (len(registered) == 0 || registered[0].Workers[0].Stopped) { // a worker that cannot write its registration still runs
		return count{}
	}
	now := source.Fleet.Now
	backlog, err := source.Bus.Backlog(ctx, source.From.Entity(), source.From.RetryQueue)
	oldest := backlog.Oldest
	if fresh := oldest.IsZero() || now.Sub(oldest) <= patience; !live || fresh && err == nil {
		return findPostponed(ctx, source, backlog.Postponed, live)
	}
	ageless := errors.Is(err, delivery.ErrMessagesWait) && len(source.Types()) > 0 // as in a queue with sessions
	if !ageless && (oldest.IsZero() || now.Sub(oldest) <= patience) {
		if errors.Is(err, delivery.ErrBacklogUnknown) {
			return count{}.with(findings{unmeasured: err})
		}
		return counted(0, false, err)
	}
	recent, searchErr := source.Records.Recent(ctx, claim.Filter{Consumer: source.ConsumerName(), Since: now.Add(-outageLength)}, maxListed)
	worked := slices.ContainsFunc(recent.Claims, func(s claim.Stored) bool { return len(s.Claim.Attempts) > 0 })
	switch {
	case searchErr != nil || worked && source.Fleet.FinishingQueue(source.Name()) == "":
		return counted(0, false, searchErr)
	case ageless:
		return counted(0, false, fmt.Errorf("no worker has written a claim for %s, and %w", minutes(outageLength), err))
	}
	return count{}.with(findings{now: now, oldest: oldest})
}

// findPostponed reports a message that workers have postponed since the given time, unless a task has completed lately.
// Each copy of such a message is young, and it may have no claim, so no other search finds it.
func findPostponed(ctx context.Context, source *queues.Source, since time.Time, live bool) count {
	now := source.Fleet.Now
	if since.IsZero() || now.Sub(since) <= patience || live && mayBeExclusive(source) { // a waiter may be behind a long workflow
		return count{}
	}
	facts, err := source.Records.Circumstances(ctx)
	if err != nil || slices.ContainsFunc(facts.Types.Pauses, func(p typestate.Pause) bool { return now.Sub(p.ResumedAt) <= patience }) {
		return counted(0, false, err)
	}
	done, err := source.Records.Recent(ctx, claim.Filter{Consumer: source.ConsumerName(), Statuses: []claim.Status{claim.StatusCompleted}, Since: now.Add(-outageLength)}, 1)
	if err != nil || len(done.Claims) > 0 {
		return counted(0, false, err)
	}
	return count{}.with(findings{now: now, postponed: since})
}

func readIdentity(ctx context.Context, source *queues.Source) count {
	id, err := source.Identity(ctx)
	return counted(0, false, err).with(findings{identity: id})
}

func findExpiredData(ctx context.Context, source *queues.Source) count {
	id, err := sweeper.Overdue(ctx, source.Records, source.ConsumerName())
	return counted(0, false, err).with(findings{expired: id})
}

// countEndings reads the longest period, so that one reading serves the viewers of every period.
func countEndings(ctx context.Context, source *queues.Source) count {
	endings, err := source.Records.Endings(ctx, source.ConsumerName(), LongestPeriod)
	if err != nil {
		return counted(0, true, err)
	}
	return count{}.with(findings{endings: &endings})
}
