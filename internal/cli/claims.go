package cli

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/internal/claim"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/diagram"
	"oneeffect/internal/message"
	"oneeffect/internal/wire"
)

func (a *app) claims() *cobra.Command {
	return command.Group("claims", "Inspect the claims stored in Cosmos DB", a.claimsGet())
}

func (a *app) claimsGet() *cobra.Command {
	return &cobra.Command{
		Use: "get ID", Short: "Read the claim of an execution", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeIDs(),
		Long: `Read the claim of an execution directly from Cosmos DB. Requires read access.

The age is the time since the last write, measured by Cosmos DB. Another worker can
take over an expired lease after its -challenger-margin has passed.`,
		Example: `  taskctl claims get 82f3`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := checkID(args[0]); err != nil {
				return err
			}
			db, err := a.OpenStore()
			if err != nil {
				return err
			}
			defer db.Close()
			stored, err := db.Claims().Record(args[0]).Read(c.Context())
			if errors.Is(err, message.ErrNotFound) {
				return command.Failed(fmt.Errorf("no claim exists for %q", args[0]), "taskctl get "+args[0]+" shows whether the execution exists; its task may not have started yet")
			}
			if err != nil {
				return command.EndpointError(a.Endpoint, err)
			}
			return a.showClaim(stored)
		},
	}
}

func leaseState(s claim.Stored) string {
	lease := time.Duration(s.Claim.LeaseSeconds) * time.Second
	switch {
	case s.Claim.Status != claim.StatusInProgress:
		return "none"
	case s.Claim.Released:
		return "released"
	case s.Age > lease:
		return fmt.Sprintf("%v, expired %v ago", lease, (s.Age - lease).Round(time.Second))
	}
	return fmt.Sprintf("%v, %v left", lease, (lease - s.Age).Round(time.Second))
}

func (a *app) showClaim(s claim.Stored) error {
	c, paint := s.Claim, command.Painter(a.Stdout, a.Env)
	colour := command.Yellow
	switch c.Status {
	case claim.StatusCompleted:
		colour = command.Green
	case claim.StatusFailed:
		colour = command.Red
	}
	rows := [][]string{
		{"claim", plain(c.ID)},
		{"type", plain(c.TaskType)},
		{"status", paint(colour, plain(string(c.Status)))},
		{"run", strconv.Itoa(c.Run)},
		{"fence", strconv.FormatInt(c.Fence, 10)},
		{"owner", plain(c.Owner)},
		{"age", s.Age.Round(time.Second).String()},
		{"lease", leaseState(s)},
		{"idempotent", idempotence(&c)},
		{"effect", plain(c.Effect())},
		{"first call", formatTime(c.Pending.FirstCallAt)},
		{"starts", strconv.Itoa(c.Starts)},
	}
	// Idempotent calls never set CallStarted, and a recorded result makes it meaningless.
	if c.Status == claim.StatusInProgress && c.Pending.CallStarted {
		rows = append(rows, []string{"call", "started, with no result recorded yet"})
	}
	notBefore := "not before"
	if w := c.WaitingFor(); w != nil {
		notBefore = untilLabel(w.Reason, notBefore)
		rows = append(rows, []string{"waiting", plain(w.Reason + detail(w.Description))})
	}
	if !c.NotBefore.IsZero() && c.Status == claim.StatusInProgress {
		rows = append(rows, []string{notBefore, formatTime(c.NotBefore)})
	}
	if c.Result != nil {
		rows = append(rows, []string{"result", plain(c.Result.Ref)}, []string{"digest", plain(c.Result.Digest)})
	}
	if c.Failure != nil {
		label := "failure"
		if c.Status != claim.StatusFailed {
			label = "earlier failure"
		}
		rows = append(rows, []string{label, plain(fmt.Sprintf("%s, effect: %s: %s", c.Failure.Reason, c.Failure.Outcome, c.Failure.Description))})
	}
	for _, r := range c.Resolutions {
		rows = append(rows, []string{"resolved", plain("step " + r.Step + by(r.By) + detail(r.Reason))})
	}
	for _, r := range c.Repairs {
		rows = append(rows, []string{"repaired", plain("in run " + strconv.Itoa(r.Run) + by(r.By) + detail(r.Reason))})
		if r.Before != "" {
			rows = append(rows, []string{"  before", truncate(plain(r.Before), 400)})
		}
		if r.After != "" {
			rows = append(rows, []string{"  after", truncate(plain(r.After), 400)})
		}
	}
	rows = append(rows, []string{"etag", plain(string(s.ETag))})
	for _, attempt := range c.Attempts {
		rows = append(rows, []string{"attempt", plain(fmt.Sprintf("fence %d  %s  %s  %s", attempt.Fence, formatTime(attempt.At), attempt.Owner, attempt.End)) + detail(attempt.Wait)})
	}
	workflow := diagram.WorkflowOf(&c)
	err := a.Print(struct {
		Claim      claim.Claim    `json:"claim"`
		ETag       claim.ETag     `json:"etag"`
		AgeSeconds int64          `json:"ageSeconds"`
		Workflow   *wire.Workflow `json:"workflow,omitzero"`
	}{c, s.ETag, int64(s.Age / time.Second), workflow}, nil, rows)
	if err != nil {
		return err
	}
	return a.printWorkflow(workflow)
}

func idempotence(c *claim.Claim) string {
	if c.Workflow != nil {
		return "declared by each step"
	}
	return strconv.FormatBool(c.Plan.Idempotent)
}
