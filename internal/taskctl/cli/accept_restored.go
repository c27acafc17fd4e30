package cli

import (
	"strconv"

	"oneeffect/internal/tasks/queues"
)

func restoredRows(r *queues.Restoration, dryRun bool) [][]string {
	rows := [][]string{{pastTense("failed", dryRun) + " as Restored", strconv.Itoa(len(r.Tasks))}}
	for _, task := range r.Tasks[:min(len(r.Tasks), shownUnfinished)] {
		rows = append(rows, []string{"", plain(task.Key + ", claim " + task.Claim)})
	}
	rows = append(rows, []string{"still sleeping", strconv.Itoa(r.Sleeping)})
	for _, key := range r.MayHaveRun[:min(len(r.MayHaveRun), shownUnfinished)] {
		rows = append(rows, []string{"may have run", plain(key)})
	}
	if max(len(r.Tasks), len(r.MayHaveRun)) > shownUnfinished {
		rows = append(rows, []string{"…", "-o json lists them all"})
	}
	return rows
}

// afterRestore returns what no record shows after a restore, so that a person must check it.
func (t *target) afterRestore(r *queues.Restoration) []string {
	next := []string{
		"before you start the workers, find the tasks that began after the restore point in the downstream, and finish by hand those that lack a step; then mark them, or a resend runs them again: " +
			commandLine("mark-done", nil, "--file FILE --message-type TYPE", t.flags(), "--reason TEXT"),
		"repeat each cancel, signal, erase, mark and pause since the restore point; an exclusive task that has failed since then no longer blocks its key",
		"start no worker on the old account again: it lacks what happens from now on, so a return to it is another restore, and needs this command there",
	}
	if len(r.MayHaveRun) > 0 {
		next = append(next, "look in the downstream for each time that may have run: no worker starts it")
	}
	if len(r.Tasks) > 0 {
		next = append(next, "check every remaining step of each failed task in the downstream; for the commands that end one: "+commandLine("get", []string{r.Tasks[0].Claim}, t.flags()))
	}
	return next
}
