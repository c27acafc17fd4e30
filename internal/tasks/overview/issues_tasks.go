package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// taskIssue returns an issue that needs a person, and whose description starts with the task's name.
func taskIssue(t tasks.Relative, state, remedy string) Issue {
	return Issue{Level: Needed, Description: fmt.Sprintf("task %q of type %s %s", cmp.Or(t.Key, t.Claim), t.Type, state), Remedy: remedy, Task: t.Claim}
}

func minutes(d time.Duration) string { return fmt.Sprintf("%d min", d/time.Minute) }

func deadLetters(source *queues.Source, c count) []Issue {
	if c.N == 0 {
		return nil
	}
	remedy := "run taskctl dead-letters list " + source.From.Flags()
	return []Issue{{Level: Needed, Description: "the dead-letter queues hold " + c.String(), Remedy: remedy, others: c.N - 1}}
}

func blockedKeys(source *queues.Source, c count) (all []Issue) {
	subject := "exclusive keys of " + source.Name()
	for _, h := range c.holders {
		all = append(all, holderIssue(Needed, subject, "a key is blocked", h, h.Claim))
	}
	if all == nil && !c.More && mayBeExclusive(source) {
		return []Issue{{Subject: subject, Description: "no failed, dead-lettered or overdue task keeps one"}}
	}
	return all
}

// holderIssue describes what a task causes by keeping its exclusive key.
func holderIssue(level Level, subject, effect string, h tasks.Holder, task string) Issue {
	cause := h.String()
	if h.Status != string(tasks.Failed) {
		cause += " but overdue or dead-lettered,"
	}
	return Issue{Level: level, Subject: subject, Description: effect + ", because " + cause + " and keeps it", Remedy: "check the downstream, then finish or cancel that holder", Task: task}
}

// stuckLines lists each line that needs a person. Of the others, it names only the oldest.
func stuckLines(source *queues.Source, c count) (all []Issue) {
	noticed := false
	for _, l := range c.lines {
		text := fmt.Sprintf("a line of %d has not moved since %s; at its head, %s", l.Waiting, l.Since.Format(time.RFC3339), l.Head)
		issue := Issue{Level: Needed, Subject: "ordered keys of " + source.Name(), Description: text, Remedy: "finish or cancel that task", Task: l.Head.Claim}
		switch {
		case l.PausedType != "":
			issue.Description, issue.Remedy = text+", and its type "+l.PausedType+" is paused", "resume that type"
		case !l.Intended && source.Fleet.Now.Sub(l.Since) > patience:
		case noticed:
			continue
		default:
			issue.Level, issue.Remedy, noticed = Notice, "", true
		}
		all = append(all, issue)
	}
	return all
}

func overdue(_ *queues.Source, c count) (all []Issue) {
	for _, t := range c.overdue {
		all = append(all, taskIssue(t.Relative, "was due at "+t.Due.Format(time.RFC3339)+", and its message seems to be lost", "send it again"))
	}
	return all
}

func lostMessages(_ *queues.Source, c count) (all []Issue) {
	for _, t := range c.lost.Claims {
		task := tasks.RelativeOf(&t.Claim)
		if !slices.ContainsFunc(c.overdue, func(o queues.OverdueTask) bool { return o.Claim == task.Claim }) {
			all = append(all, taskIssue(task, "has no message, timer or dead letter in Service Bus, so it cannot continue", "send it again or repeat its start, or cancel the task"))
		}
	}
	if c.lost.Unproved != nil && !c.More {
		all = append(all, Issue{Level: Unchecked, Description: "not checked until they are due: " + c.lost.Unproved.Error()})
	}
	return all
}

// parked returns the tasks that wait for a missing or changed handler.
func parked(c count) (all []tasks.Relative) {
	for _, s := range c.survey.Claims {
		if s.Claim.Phase() == claim.PhaseParked {
			all = append(all, tasks.RelativeOf(&s.Claim))
		}
	}
	return all
}

// parkedFor returns how long a task has waited for its handler. Only the tries of a workflow or a moved call write the claim.
func parkedFor(s claim.Stored, now time.Time) time.Duration {
	since := s.Claim.Pending.MovedAt
	if w := s.Claim.Workflow; w != nil {
		since = cmp.Or(since, w.ChangedAt)
	}
	return max(s.Age, now.Sub(cmp.Or(since, now)))
}

func missingHandlers(source *queues.Source, c count) (all []Issue) {
	// During a rollout, a worker of the other version may have received the task. Its next delivery can take five minutes.
	setups := source.Fleet.Of(source.Name())
	isNew := func(r registry.Registration) bool { return source.Fleet.Now.Sub(r.Since) < patience }
	waiting := parked(c)
	long := func(s claim.Stored) bool {
		return s.Claim.Phase() == claim.PhaseParked && parkedFor(s, c.survey.Now) > patience
	}
	if len(waiting) > 0 && len(setups) > 1 && slices.ContainsFunc(setups, isNew) && !slices.ContainsFunc(c.survey.Claims, long) {
		return []Issue{{Level: Notice, Description: fmt.Sprintf("tasks wait for a handler during a deployment (%d found), and are tried again by themselves", len(waiting))}}
	}
	for _, t := range waiting {
		all = append(all, taskIssue(t, "waits as "+t.Detail, "deploy its handler, or roll back"))
	}
	return all
}

// streaks returns the failed requests of each task whose type is not paused, by its position in the survey. Those before
// a resume do not count.
func streaks(c count) map[int]tasks.Streak {
	all := map[int]tasks.Streak{}
	for i, s := range c.survey.Claims {
		streak, pause := tasks.StreakOf(&s.Claim), c.states.Pause(s.Claim.TaskType)
		if phase := s.Claim.Phase(); streak.Error != "" && !pause.Paused && phase != claim.PhaseParked && phase != claim.PhaseDiscarded {
			streak.First = message.Latest(streak.First, pause.ResumedAt)
			all[i] = streak
		}
	}
	return all
}

// streaksByType joins the streaks of each type's tasks.
func streaksByType(c count) map[string]tasks.Streak {
	all := map[string]tasks.Streak{}
	for i, s := range streaks(c) {
		name := c.survey.Claims[i].Claim.TaskType
		joined, known := all[name]
		if !known || s.First.Before(joined.First) {
			joined.First = s.First
		}
		if s.Last.After(joined.Last) {
			joined.Last, joined.Error = s.Last, s.Error
		}
		all[name] = joined
	}
	return all
}

func failingTypes(_ *queues.Source, c count) (all []Issue) {
	for _, name := range slices.Sorted(maps.Keys(c.failing)) {
		s := c.failing[name]
		text := fmt.Sprintf("its calls have failed for %s, and none of its tasks completes; the newest error is: %s", minutes(s.Last.Sub(s.First)), s.Error)
		all = append(all, Issue{Level: Needed, Subject: "type " + name, Description: text, Remedy: "repair the downstream, or pause the type so that its tasks use up no tries"})
	}
	return all
}

func longRetries(_ *queues.Source, c count) (all []Issue) {
	found := streaks(c)
	for _, i := range slices.SortedFunc(maps.Keys(found), func(a, b int) int { return cmp.Or(found[a].First.Compare(found[b].First), a-b) }) {
		task, until := &c.survey.Claims[i].Claim, c.survey.Now
		if task.Phase() == claim.PhaseHeld { // the running attempt may be a long call that succeeds
			until = task.Attempts[len(task.Attempts)-1].At
		}
		if d := until.Sub(found[i].First); d > patience {
			all = append(all, taskIssue(tasks.RelativeOf(task), "has retried for "+minutes(d)+": "+found[i].Error, "remove the cause, or cancel the task"))
		}
	}
	return all
}

func abandoned(_ *queues.Source, c count) (all []Issue) {
	const remedy = "check the downstream, then finish or cancel the task"
	for _, s := range c.survey.Claims {
		switch task := &s.Claim; {
		case task.Phase() == claim.PhaseReplayQueued:
		case task.Failure != nil && task.Failure.Reason == message.Restored:
			all = append(all, taskIssue(tasks.RelativeOf(task), "has failed as Restored, and may have continued after the restore point", remedy))
		case !task.Discarded():
		case task.Effect() == journal.EffectUnknown:
			all = append(all, taskIssue(tasks.RelativeOf(task), "was discarded, but its last call may have been applied", remedy))
		case task.Parent != nil && c.awaited[task.Parent.ID]:
			all = append(all, taskIssue(tasks.RelativeOf(task), "was discarded, but its parent still waits for it", remedy))
		}
	}
	return all
}

func expiredData(_ *queues.Source, c count) []Issue { return ExpiredData(c.expired) }

// ExpiredData describes a result of sweeper.Overdue.
func ExpiredData(claimID string) []Issue {
	if claimID == "" {
		return nil
	}
	return []Issue{{
		Level: Needed, Subject: "-keep", Description: "the data of finished tasks is overdue for removal, such as that of claim " + claimID,
		Remedy: "run a worker of this database; if one has run for an hour, search its log for -keep",
	}}
}
