package cli

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// addScheduleFlags adds the flags and the help with which "accept" declares a schedule.
func addScheduleFlags(c *cobra.Command, r *queues.AcceptScheduleRequest) {
	c.Flags().StringVar(&r.Type, "schedule", "", "type of a held schedule, which may then start its times")
	c.Flags().StringVar(&r.Replaces, "replaces", "", "former type of the job that --schedule names; omit it for a new job")
	c.Long += `

A new schedule is held if its worker lacks another schedule of the consumer. Deploy it,
then pass --schedule. With --replaces, it continues after the old schedule's last time,
once no live worker has the old one. Accept a rollback with the two names swapped.
Without --replaces it is a new job, and also runs the times that passed while it was held.`
	c.Example += "\n  taskctl accept --queue orders --schedule billing.nightly --replaces nightly --reason renamed"
}

// acceptSchedule is the body of "accept --schedule". r has the command's --reason and --dry-run.
func (t *target) acceptSchedule(ctx context.Context, r queues.AcceptScheduleRequest) error {
	if r.Type == "" {
		return command.Usage(errors.New("--schedule is required"), "pass the type of the held schedule, which "+commandLine("schedules", nil, t.flags())+" shows")
	}
	if t.changed("replaces") && r.Replaces == "" {
		return command.Usage(errors.New("--replaces is empty"), "pass the job's former type, or omit the flag for a new job")
	}
	source, err := t.open(ctx)
	if err != nil {
		return err
	}
	done, err := source.AcceptSchedule(ctx, r)
	if tasks.KindOf(err) == tasks.Refused {
		return command.Failed(oneLine{err}, "nothing was changed: "+commandLine("schedules", nil, t.flags())+" shows why a schedule is held")
	}
	if err != nil {
		return t.explain(err)
	}
	outcome := pastTense("accepted", done.DryRun) + " as a new job"
	switch {
	case done.Repeated:
		outcome = "not held, so nothing was changed"
	case done.Replaces != "":
		outcome = pastTense("accepted", done.DryRun) + " in place of " + done.Replaces
	}
	return t.app.Print(done, nil, [][]string{{"schedule", done.Type}, {"outcome", outcome}, {"runs the times after", formatTime(done.After)}})
}
