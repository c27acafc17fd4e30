package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/wiring/process"
)

// This file chooses the source of a command that has no flag for one, and lists the sources that its user may mean.

var sourceFlagNames = []string{"queue", "topic", "subscription"}

func sourceVariable(flag string) string { return process.Variable("taskctl", flag) }

// namesSubscription reports whether an entry of the environment is one of the variables of a subscription.
func namesSubscription(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	return name == sourceVariable("topic") || name == sourceVariable("subscription")
}

// sourceFromEnvironment sets the flags of a command's source from their variables, unless the command line names one. A
// variable must not narrow "workers wait", after which a user relies on every worker having stopped.
func (a *app) sourceFromEnvironment(c *cobra.Command) (err error) {
	if c.Flags().Lookup("topic") == nil || c.CommandPath() == "taskctl workers wait" || slices.ContainsFunc(sourceFlagNames, c.Flags().Changed) {
		return nil
	}
	if c.Flags().Changed("sources") {
		a.Queue = ""
		return nil
	}
	for _, flag := range sourceFlagNames {
		if value := a.Env.Line(sourceVariable(flag)); value != "" {
			err = errors.Join(err, c.Flags().Set(flag, value))
		}
	}
	return err
}

// checkFallback refuses to use an orchestrator without workers while other sources have some, because its empty lists
// would hide their tasks.
func (t *target) checkFallback(ctx context.Context) error {
	if t.everywhere || t.changed("queue") {
		return nil
	}
	fleet := t.app.registrations(ctx)
	choices := sourceChoices(fleet)
	if choices == "" || slices.ContainsFunc(fleet.Setups(), func(s registry.Setup) bool { return !s.Standalone() && s.Service != registry.ServiceProjector }) {
		return nil
	}
	return command.Usage(errors.New("no source is selected, and no worker of the orchestrator has registered in 30 days"),
		fmt.Sprintf("add %s; %s can name a queue for every command; for the orchestrator, add --queue %s", choices, sourceVariable("queue"), message.Tasks))
}

// nameSources adds the registered sources to the advice of err, if the orchestrator did not respond or has no such task.
// taskctl does not try those by itself, because the operator's key may identify a different task there.
func (a *app) nameSources(ctx context.Context, err error) error {
	format := "for an existing queue, add %s; for the orchestrator, %s"
	if errors.Is(err, client.ErrNotFound) || errors.Is(err, executions.ErrNoSuchKey) {
		format = "for a task on an existing queue, add %s; %s"
	} else if !errors.Is(err, errNoOrchestrator) {
		return err
	}
	if e, ok := errors.AsType[*command.Error](err); ok {
		if choices := sourceChoices(a.registrations(ctx)); choices != "" {
			return &command.Error{Code: e.Code, Err: err, Next: fmt.Sprintf(format, choices, e.Next)}
		}
	}
	return err
}

// registrations returns the registered workers, or none if the database cannot be read within registrationTimeout.
func (a *app) registrations(ctx context.Context) (fleet registry.Fleet) {
	// The user has set the orchestrator's URL, but no Cosmos DB endpoint. The default endpoint is local, so its
	// database would belong to another deployment.
	if !a.storeGiven && a.OrchestratorURL != defaultOrchestratorURL {
		return fleet
	}
	db, err := a.OpenStore()
	if err != nil {
		return fleet
	}
	ctx, cancel := context.WithTimeout(ctx, registrationTimeout)
	defer cancel()
	fleet, _ = db.Fleet(ctx) // if Cosmos DB is failing, the command's own requests report that
	return fleet
}

// sourceChoices lists, for each existing queue or subscription with a registered worker, the command-line flags
// that select it. It returns "" if there is none.
func sourceChoices(fleet registry.Fleet) string {
	var choices []string
	for _, s := range fleet.Setups() {
		if s.Standalone() {
			choices = append(choices, plain(sourceOf(s).Flags()))
		}
	}
	return strings.Join(sortedSet(choices), ", or ")
}
