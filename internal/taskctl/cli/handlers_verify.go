package cli

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"oneeffect/internal/call/yamlhandler"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
)

const maxVerifyRequests = 50

func (a *app) verifyHandler(path *string) *cobra.Command {
	var s sampleTask
	var concurrent, sequential int
	var confirmed bool
	c := &cobra.Command{
		Use: "verify TYPE PAYLOAD", Short: "Check that an API deduplicates requests (creates real resources)", Args: cobra.ExactArgs(2),
		Long: `Send one request concurrently and then repeatedly under a new idempotency key, and
compare the results. This creates at least one real resource, so use a sandbox.
It exits with 0 only if the API deduplicates. It cannot check the key window.
If the handler writes its own key, pass a payload or message that gives an unused one.
PAYLOAD is JSON, @FILE, or - for standard input.`,
		RunE: func(c *cobra.Command, args []string) error {
			if min(concurrent, sequential) < 1 || max(concurrent, sequential) > maxVerifyRequests {
				return command.Usage(errors.New("--concurrent or --repeat is out of range"), fmt.Sprintf("set each between 1 and %d", maxVerifyRequests))
			}
			s.id = "verify-" + rand.Text()
			if err := a.loadSample(c, &s, *path, args[0], args[1]); err != nil {
				return err
			}
			request := s.requests[0]
			if len(s.requests) > 1 {
				return command.Usage(fmt.Errorf("%s has several steps", args[0]), "verify each one, starting with --step "+request.Step)
			}
			if request.ReadOnly {
				return command.Usage(errors.New("the step has readOnly: true, so it sends no key"), "verify a step that has an effect")
			}
			if !request.Idempotent {
				return command.Usage(errors.New("the call has honoured: false, so it sends no key"), "declare how the API accepts a key, then verify it")
			}
			target, err := request.Render(c.Context(), s.call(request))
			if err != nil {
				return renderError(c.Context(), *path, err)
			}
			fmt.Fprintf(a.Stderr, "This sends %d requests to %s %s as execution %s.\nIt creates a real resource, or up to %[1]d if the API does not deduplicate.\n",
				concurrent+sequential, target.Method, target.URL, s.id)
			_, interactive := command.Terminal(a.Stderr)
			if !confirmed && (!interactive || !a.confirm(c, "continue")) {
				return command.Usage(errors.New("not confirmed: nothing was sent"), "type yes at the prompt, or add --yes")
			}
			options := yamlhandler.Options{UserAgent: "taskctl", Getenv: a.Env.Get, NewCredential: process.Identity}
			v, err := request.Verify(c.Context(), options, s.call(request), concurrent, sequential)
			if err != nil {
				return command.Failed(err, "")
			}
			return a.printVerification(v)
		},
	}
	s.register(c)
	c.Flags().IntVar(&concurrent, "concurrent", 4, "number of requests to send at the same time")
	c.Flags().IntVar(&sequential, "repeat", 2, "number of requests to send one by one after the concurrent ones")
	c.Flags().BoolVar(&confirmed, "yes", false, "send the requests without asking for confirmation")
	return c
}

func (a *app) printVerification(v yamlhandler.Verification) error {
	rows := make([][]string, len(v.Trials))
	for i, t := range v.Trials {
		rows[i] = []string{"repeated", strconv.Itoa(t.Status), message.Line(cmp.Or(t.Error, t.Ref, "-"))}
		if t.Concurrent {
			rows[i][0] = "concurrent"
		}
	}
	if err := a.Print(v, []string{"REQUEST", "STATUS", "RESULT"}, rows); err != nil {
		return err
	}
	a.Summarize(fmt.Sprintf("%s: %s", v.Finding, v.Reason))
	switch v.Finding {
	case yamlhandler.Duplicates:
		return command.Failed(errors.New("honoured: true is unsafe for this call"), "delete the listed resources; correct the key's placement, or set honoured: false and add a lookup")
	case yamlhandler.Inconclusive:
		return command.Failed(errors.New("honoured: true is not verified"), "count the created resources in the API itself")
	}
	return nil
}
