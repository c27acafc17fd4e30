package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/overview"
)

const passSource = "pass the worker's --queue, or its --topic and --subscription"

// sourceFlags point doctor and smoke at a worker on an existing queue or subscription.
type sourceFlags struct {
	decoder.Source
	forced bool
}

func (s *sourceFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&s.Topic, "topic", "", "topic of a standalone worker's subscription")
	c.Flags().StringVar(&s.Subscription, "subscription", "", "subscription that a standalone worker receives from")
	c.Flags().BoolVar(&s.forced, "standalone", false, "check standalone workers and no orchestrator (default: decided by the registrations, the containers and the task queue)")
}

// sourceWorkers are the workers of one existing queue or subscription.
type sourceWorkers struct {
	decoder.Source // its RetryQueue is not set: each entry of setups has its own
	command.Survey
	setups []registry.Registration // the workers' current registrations; empty if no worker has registered
}

// standaloneWorkers returns the sources to check, or nil for a deployment with an orchestrator.
func (a *app) standaloneWorkers(ctx context.Context, flags sourceFlags) (all []sourceWorkers, _ error) {
	source := flags.Source
	if source.Topic == "" && source.Subscription == "" {
		source.Queue = a.Queue
	} else if source.Topic == "" || source.Subscription == "" {
		return nil, command.Usage(errors.New("--topic and --subscription must be set together"), passSource)
	}
	survey := a.Survey(ctx)
	if source.Entity() != "" {
		setups := survey.Fleet.Current(source.Entity())
		registered := slices.ContainsFunc(setups, func(r registry.Registration) bool { return r.Standalone() })
		if flags.forced || source.Topic != "" || registered || survey.NoOrchestrator && source.Queue != message.Tasks {
			all = append(all, sourceWorkers{source, survey, setups})
		}
		return all, nil
	}
	if !flags.forced && !survey.WorkerOnly && !a.onlyExistingQueues(ctx, survey.Fleet) {
		return nil, nil
	}
	for _, path := range survey.Fleet.Sources() {
		setups := survey.Fleet.Current(path)
		all = append(all, sourceWorkers{sourceOf(setups[0].Setup), survey, setups})
	}
	if all == nil {
		err := errors.Join(fmt.Errorf("no standalone worker is registered in database %s", a.Database), survey.FleetErr)
		return nil, command.Failed(err, "start the worker, or "+passSource)
	}
	return all, nil
}

// onlyExistingQueues reports whether all workers read existing queues. That is possible even if the database has the
// orchestrator's containers. The registrations alone cannot prove it, because a worker may be unable to
// register. So it also checks that the task queue does not exist.
func (a *app) onlyExistingQueues(ctx context.Context, fleet registry.Fleet) bool {
	setups := fleet.Setups()
	if !slices.ContainsFunc(setups, func(s registry.Setup) bool { return s.Service != registry.ServiceProjector }) ||
		slices.ContainsFunc(setups, func(s registry.Setup) bool { return !s.Standalone() }) || a.CheckEndpoints() != nil {
		return false
	}
	manager, err := a.openManager()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err = manager.Queue(ctx, a.QueueName())
	return errors.Is(err, message.ErrNotFound)
}

// distinct returns the distinct, non-empty values of one field of the workers' registrations.
func (w sourceWorkers) distinct(of func(registry.Setup) string) (values []string) {
	for _, r := range w.setups {
		if v := of(r.Setup); v != "" && !slices.Contains(values, v) {
			values = append(values, v)
		}
	}
	return values
}

// liveness reports whether a worker is running. If none is, the finding has the state ifNone.
func (w sourceWorkers) liveness(ifNone string) finding {
	const remedy = "start the worker, or read its log"
	switch {
	case w.FleetErr != nil:
		return finding{Check: w.Entity(), State: stateUnknown, Detail: "not checked: the worker's registration: " + plain(w.FleetErr.Error())}
	case len(w.setups) == 0:
		return finding{w.Entity(), ifNone, "no worker is registered", remedy + "; check --cosmos-database"}
	case !w.setups[0].Live(w.Fleet.Now):
		return finding{w.Entity(), ifNone, "no worker is live; the last was seen at " + formatTime(w.setups[0].Workers[0].LastSeen), remedy}
	}
	r := w.setups[0]
	if stalled := overview.Stalled(w.Fleet, w.Entity()); stalled != nil {
		f := findingOf(stalled[0], "", "")
		if r.Workers[0].Stalled != "" {
			f.State = ifNone
		}
		return f
	}
	return finding{Check: w.Entity(), State: stateHolds, Detail: plain(fmt.Sprintf("worker %s is live, with -format %s", r.Workers[0].ID, r.Format))}
}

// notChecked returns the part of a summary line that states how many checks could not be made.
func notChecked(findings []finding) string {
	n := len(slices.DeleteFunc(slices.Clone(findings), func(f finding) bool { return f.State != stateUnknown }))
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(", %d not checked", n)
}
