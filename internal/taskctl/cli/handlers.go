package cli

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/spf13/cobra"

	"oneeffect/internal/call/yamlhandler"
	"oneeffect/internal/core/cron"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
)

func (a *app) handlers() *cobra.Command {
	var path string
	c := command.Group("handlers", "Validate, preview and verify YAML handlers", a.validateHandlers(&path), a.renderHandler(&path), a.verifyHandler(&path))
	c.PersistentFlags().StringVarP(&path, "file", "f", "handlers.yaml", "path of the handlers file")
	return c
}

func (a *app) validateHandlers(path *string) *cobra.Command {
	return &cobra.Command{
		Use: "validate [FILE]", Short: "Report all errors and warnings in a handlers file", Args: cobra.MaximumNArgs(1),
		Long: `Load a handlers file as a worker does, and report all errors and warnings with their
lines. The variables and secret files that it names must exist. No request is sent.
For each schedule, the command prints the next three times in the schedule's zone.`,
		RunE: func(_ *cobra.Command, args []string) error {
			name := append(args, *path)[0]
			f, err := os.Open(name)
			if err != nil {
				return command.FileError(err)
			}
			defer f.Close()
			unused := func() (azcore.TokenCredential, error) { return nil, nil } // validation makes no call, so needs no token
			loaded, err := yamlhandler.Load(name, f, yamlhandler.Options{Getenv: a.Env.Get, NewCredential: unused})
			if err != nil {
				return command.Failed(err, "correct these lines; docs/reference/yaml-handlers.md describes every field")
			}
			report := struct {
				Types    []string                 `json:"types"`
				Warnings []string                 `json:"warnings"`
				Upcoming map[string]cron.Upcoming `json:"upcoming,omitempty"` // by type
			}{Warnings: loaded.Warnings, Upcoming: map[string]cron.Upcoming{}}
			var schedules [][]string
			for _, h := range loaded.Handlers {
				if h.IsPrevious {
					continue
				}
				report.Types = append(report.Types, h.Type)
				if h.Schedule != nil {
					times, _ := cron.Parse(h.Schedule.Expression(), h.Schedule.Zone) // Load has validated it
					report.Upcoming[h.Type] = times.Upcoming(time.Now())
					schedules = append(schedules, []string{fmt.Sprintf("next times of %s: %s", plain(h.Type), report.Upcoming[h.Type])})
				}
			}
			for _, warning := range loaded.Warnings {
				fmt.Fprintln(a.Stderr, "warning:", warning)
			}
			return a.Print(report, nil, append(schedules, []string{"valid: " + cmp.Or(strings.Join(report.Types, ", "), "no handlers")}))
		},
	}
}

// sampleTask is the task for which "taskctl handlers render" and "taskctl handlers verify" build requests.
type sampleTask struct {
	id, step, earlier, message string // the execution id, and the values of --step, --steps and --message

	requests  []yamlhandler.Request
	task      handler.Call
	exclusive func(context.Context, handler.Call) (string, error)      // nil if the handler has no exclusive key
	labels    func(context.Context, []byte) (map[string]string, error) // nil if it has no labels
}

func (s *sampleTask) register(c *cobra.Command) {
	c.Flags().StringVar(&s.step, "step", "", "name of one step or compensation of the handler")
	c.Flags().StringVar(&s.earlier, "steps", "{}", `results of earlier steps, as JSON or @FILE: {"NAME":{"ref":"c7","value":{"id":"c7"}}}`)
	c.Flags().StringVar(&s.message, "message", "{}", "fields of the task's message on an existing queue, as JSON or @FILE: "+messageExample)
}

const messageExample = `{"subject": "Placed", "messageId": "m1", "properties": {"tenant": "acme"}}`

// readSampleMessage parses the value of --message.
func readSampleMessage(c *cobra.Command, value string) (message.Source, error) {
	text, err := readJSON(value, c.InOrStdin())
	if err != nil {
		return nil, err
	}
	var given struct {
		Properties    map[string]jsontext.Value `json:"properties"`
		MessageID     string                    `json:"messageId"`
		Subject       string                    `json:"subject"`
		CorrelationID string                    `json:"correlationId"`
		SessionID     string                    `json:"sessionId"`
	}
	if json.Unmarshal(text, &given, json.RejectUnknownMembers(true)) != nil {
		return nil, command.Usage(fmt.Errorf("--message %s: not an object with some of the fields %s", text, strings.Join(content.FieldNames, ", ")), "write it as "+messageExample)
	}
	m := message.Original{Properties: map[string]any{}, MessageID: given.MessageID, Subject: given.Subject, CorrelationID: given.CorrelationID, SessionID: given.SessionID}
	for name, value := range given.Properties {
		m.Properties[name] = value
	}
	return m, nil
}

func (a *app) loadSample(c *cobra.Command, s *sampleTask, path, taskType, payload string) error {
	f, err := os.Open(path)
	if err != nil {
		return command.Usage(err, "set --file to the path of the handlers file")
	}
	defer f.Close()
	declared, err := yamlhandler.ReadHandlers(f, a.Env.Get)
	if err != nil {
		return command.Failed(fmt.Errorf("%s: %w", path, err), "correct these lines")
	}
	i := slices.IndexFunc(declared, func(d yamlhandler.Declared) bool { return d.Type == taskType && !d.Previous })
	if i < 0 {
		return command.Usage(fmt.Errorf("%s has no HTTP handler of type %q", path, taskType), "taskctl handlers validate lists the types")
	}
	for _, warning := range declared[i].Warnings {
		fmt.Fprintf(a.Stderr, "warning: %s: %s\n", path, warning)
	}
	s.task = handler.Call{Task: s.id, Type: taskType, FirstCallAt: time.Now(), Results: map[string]message.StepResult{}}
	if s.task.Payload, err = readJSON(payload, c.InOrStdin()); err != nil {
		return err
	}
	if s.task.Source, err = readSampleMessage(c, s.message); err != nil {
		return err
	}
	text, err := readJSON(s.earlier, c.InOrStdin())
	if err != nil {
		return err
	}
	var earlier map[string]struct {
		Ref   string         `json:"ref"`
		Value jsontext.Value `json:"value"`
	}
	if json.Unmarshal(text, &earlier, json.RejectUnknownMembers(true)) != nil {
		return command.Usage(fmt.Errorf("--steps %s: not an object of step results", text), `write it as {"NAME":{"ref":"c7","value":{"id":"c7"}}}`)
	}
	for name, result := range earlier {
		s.task.Results[name] = message.StepResult{Ref: result.Ref, Value: result.Value}
	}
	s.exclusive, s.labels = declared[i].Exclusive, declared[i].Labels
	s.requests = slices.DeleteFunc(declared[i].Requests, func(r yamlhandler.Request) bool { return s.step != "" && r.Step != s.step })
	if len(s.requests) == 0 {
		return command.Usage(fmt.Errorf("%s has no step %q", taskType, s.step), "correct or omit --step")
	}
	return nil
}

func (s *sampleTask) call(r yamlhandler.Request) handler.Call {
	c := s.task
	c.Step, c.Key = r.Step, message.Key(c.Task, r.Step)
	return c
}

// renderError adds advice to the error of building a request.
func renderError(ctx context.Context, path string, err error) error {
	advice := "correct the payload, or supply the message's fields with --message and the results of earlier steps with --steps"
	switch {
	case ctx.Err() != nil:
		advice = "the command was interrupted: run it again"
	// The texts are compared because masking secrets replaces the error, so errors.Is would not match.
	case strings.Contains(err.Error(), jq.ErrInternal.Error()):
		advice = "include the handler's expressions in the report"
	}
	return command.Failed(fmt.Errorf("%s: %w", path, err), advice)
}

func (a *app) renderHandler(path *string) *cobra.Command {
	var s sampleTask
	c := &cobra.Command{
		Use: "render TYPE PAYLOAD", Short: "Print the requests for a payload, with secrets masked", Args: cobra.ExactArgs(2),
		Long: `Print the requests that a handler would send, with secrets masked. Nothing is sent.
PAYLOAD is JSON, @FILE, or - for standard input. The task's exclusive key and labels
go to standard error.

Each call is followed by its poll, lookup and compensation. In a poll URL,
FROM-RESPONSE stands for a value from the call's response. If the response names another
origin, the poll goes there, without the call's headers and credentials.`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := a.loadSample(c, &s, *path, args[0], args[1]); err != nil {
				return err
			}
			if s.exclusive != nil {
				key, err := s.exclusive(c.Context(), s.task)
				if cause, ok := errors.AsType[*exclusive.KeyError](err); ok {
					err = errors.New(cause.Text())
				}
				if err != nil {
					return renderError(c.Context(), *path, fmt.Errorf("the task would have no exclusive key, because %w", err))
				}
				fmt.Fprintln(a.Stderr, "exclusive key:", plain(key))
			}
			if s.labels != nil {
				l := tasks.NewLabelling(s.labels(c.Context(), s.task.Payload))
				a.warn(l.Warning)
				for _, row := range labelRows(l.Labels) { // not on standard output, which has only the requests
					fmt.Fprintln(a.Stderr, strings.Join(row, ": "))
				}
			}
			var all []yamlhandler.Rendered
			supplied, decided := maps.Clone(s.task.Results), map[string]yamlhandler.Rendered{}
			for _, request := range s.requests {
				r, err := request.RenderAll(c.Context(), s.call(request))
				if err != nil {
					return renderError(c.Context(), *path, err)
				}
				if r.Undecided = lackingResults(request, supplied, decided); r.Undecided == nil {
					decided[r.Step] = r
				}
				if all = append(all, r); a.Output != command.JSON {
					a.printRendered(r)
				}
				if _, given := s.task.Results[r.Step]; r.Skipped && r.Undecided == nil {
					delete(s.task.Results, r.Step)
				} else if !given && !r.Skipped && r.Compensates == "" {
					s.task.Results[r.Step] = message.StepResult{Ref: "REF-OF-" + r.Step}
				}
			}
			return a.Print(all, nil, nil)
		},
	}
	s.register(c)
	c.Flags().StringVar(&s.id, "execution-id", "sample", "execution id from which the idempotency key is derived")
	return c
}

// lackingResults returns the earlier steps whose results r's condition reads, but which the user has not supplied. The
// argument "decided" holds the steps that are already known to run or to be skipped.
func lackingResults(r yamlhandler.Request, supplied map[string]message.StepResult, decided map[string]yamlhandler.Rendered) (steps []string) {
	for _, read := range r.ConditionReads() {
		result, given := supplied[read.Step]
		earlier, known := decided[read.Step]
		if !earlier.Skipped && (!given && (!known || read.Ref) || read.Value && result.Value == nil) {
			steps = append(steps, read.Step)
		}
	}
	return steps
}

func (a *app) printRendered(r yamlhandler.Rendered) {
	switch {
	case r.Undecided != nil:
		fmt.Fprintf(a.Stdout, "### step %s may run or be skipped: its condition reads the result of %s, so supply that with --steps\n", r.Step, strings.Join(r.Undecided, " and "))
		if r.Skipped {
			return
		}
	case r.Skipped && r.Compensates != "":
		return
	case r.Skipped:
		fmt.Fprintf(a.Stdout, "### step %s is skipped: its condition is false\n", r.Step)
		return
	case r.Compensates != "":
		fmt.Fprintf(a.Stdout, "### compensation %s, if a step after %s is rejected\n", r.Step, r.Compensates)
	case r.Step != "":
		fmt.Fprintln(a.Stdout, "### step", r.Step)
	}
	a.printRequest(r)
	if r.Poll != nil {
		fmt.Fprintln(a.Stdout, "### poll, if the response starts a long-running operation")
		a.printRequest(*r.Poll)
	}
	if r.Lookup != nil {
		fmt.Fprintln(a.Stdout, "### lookup, if the call would fail with an unknown outcome")
		a.printRequest(*r.Lookup)
	}
}

func (a *app) printRequest(r yamlhandler.Rendered) {
	fmt.Fprintln(a.Stdout, r.Method, r.URL)
	for _, name := range slices.Sorted(maps.Keys(r.Headers)) {
		fmt.Fprintf(a.Stdout, "%s: %s\n", name, r.Headers[name])
	}
	fmt.Fprintf(a.Stdout, "\n%s\n", r.Body)
}
