package cli

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"oneeffect/internal/core/schedule"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

func (a *app) schedules() *cobra.Command {
	c := &cobra.Command{
		Use: "schedules", Short: "Show the schedules of an existing queue's workers", Args: cobra.NoArgs,
		Long: `Show each schedule that the current workers of an existing queue have registered: its
expression, last task and next time, and why it waits. Times are in UTC.

A missed time has passed and has not started yet. A skipped time never starts by itself:
the command prints how to run each of the last ten, for 21 days or until it has a task.`,
		Example: `  taskctl schedules --queue jobs`,
	}
	t := &target{app: a, readsClaims: true, everywhere: true}
	return t.runEach(c, a.requireExistingQueue("the orchestrator has no schedules"), func(c *cobra.Command, _ []string) error { return t.listSchedules(c.Context()) })
}

func (t *target) listSchedules(ctx context.Context) error {
	a := t.app
	op, err := t.open(ctx)
	if err != nil {
		return err
	}
	if op.CheckRegistered() != nil {
		return command.Failed(fmt.Errorf("no worker of %s is registered", t.source.Entity()), "check the source and --cosmos-database; taskctl workers lists the sources")
	}
	views, err := op.Schedules(ctx)
	if err != nil {
		return command.EndpointError(a.Endpoint, err)
	}
	var rows [][]string
	var next []string
	for _, v := range views {
		last, waiting := cmp.Or(v.Last, &queues.ScheduledTask{}), cmp.Or(v.Waiting, &queues.ScheduleWait{})
		rows = append(rows, []string{
			plain(v.Type), plain(v.Cron), plain(v.Zone), cmp.Or(plain(last.Key), "-"), cmp.Or(last.Status, "-"), formatTime(v.Next),
			strconv.Itoa(v.Missed), strconv.Itoa(v.Skipped), cmp.Or(waiting.Reason, "-"),
		})
		if v.Waiting != nil {
			next = append(next, v.Type+": "+waiting.Description+"; "+waiting.Remedy)
		}
		if last.Status == string(tasks.Failed) {
			next = append(next, v.Type+": its last task has failed; for the next steps: "+commandLine("get", []string{last.Key}, t.flags()))
		}
		for _, due := range v.NotRun {
			next = append(next, v.Type+": only if this skipped time is needed: "+commandLine("start", []string{schedule.Key(v.Type, due), v.Type}, t.flags()))
		}
	}
	err = a.Print(map[string][]queues.ScheduleView{"schedules": views}, []string{"TYPE", "CRON", "ZONE", "LAST TASK", "STATUS", "NEXT", "MISSED", "SKIPPED", "WAITING"}, rows)
	if a.printNext(next); len(views) == 0 {
		fmt.Fprintf(a.Stderr, "no current worker of %s has a schedule\n", t.source.Entity())
	}
	return err
}
