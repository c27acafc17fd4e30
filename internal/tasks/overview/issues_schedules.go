package overview

import (
	"fmt"
	"time"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// needsPerson reports whether a schedule is held or late. A worker may be restarting at one of its times.
func needsPerson(v queues.ScheduleView, now time.Time) bool {
	if v.Waiting == nil {
		return false
	}
	restarting := v.Waiting.Reason == queues.ScheduleNoWorker && now.Sub(v.FirstMissed) <= registry.Grace
	return v.Late && !restarting || v.Waiting.Reason == queues.ScheduleHeld
}

func lateSchedules(source *queues.Source, c count) (all []Issue) {
	for _, v := range c.schedules {
		issue := Issue{Level: Notice, Subject: "schedule " + v.Type, Description: "its next time is " + v.Next.UTC().Format(time.RFC3339)}
		if v.Missed > 0 {
			issue.Description = fmt.Sprintf("%d missed since %s", v.Missed, v.FirstMissed.UTC().Format(time.RFC3339))
		}
		// Such a schedule starts its tasks, but none makes a call. The holder counts as a blocked key.
		if h := c.blockers[v.Type]; h != nil {
			all = append(all, holderIssue(Notice, issue.Subject, "its last task cannot get its exclusive key", *h, v.Last.Key))
			if v.Waiting == nil || v.Waiting.Reason == queues.ScheduleOverlaps {
				continue
			}
		}
		switch w := v.Waiting; {
		case w != nil:
			issue.Description, issue.Remedy = issue.Description+"; "+w.Description, w.Remedy
		case v.Last != nil && v.Last.Status == string(tasks.Failed):
			issue.Description, issue.Task = issue.Description+"; its last task has failed", v.Last.Key
		case len(v.NotRun) > 0 && v.Policy == message.MissedAll:
			issue.Description, issue.Remedy = issue.Description+"; skipped times have not run", "taskctl schedules shows how to run them"
		default:
			issue.Level = Fine
		}
		if needed := needsPerson(v, source.Fleet.Now); needed && v.Late {
			issue.Level, issue.Description = Broken, "is late, "+issue.Description
		} else if needed {
			issue.Level = Needed
		}
		all = append(all, issue)
	}
	return all
}
