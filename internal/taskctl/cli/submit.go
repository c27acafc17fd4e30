package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"
	"time"

	"oneeffect/client"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"

	"github.com/spf13/cobra"
)

// maxPayload is the API's limit for a request body.
const maxPayload = 1 << 20

// submission is the body of POST /v1/executions. The field Tasks is passed on as raw JSON, for the API to
// validate.
type submission struct {
	ExecutionID string         `json:"executionId,omitzero"`
	Type        string         `json:"type,omitzero"`
	Payload     jsontext.Value `json:"payload,omitzero"`
	Tasks       jsontext.Value `json:"tasks,omitzero"`
	RunAt       time.Time      `json:"runAt,omitzero"`
}

func (a *app) submit() *cobra.Command {
	var id, key, tasks string
	var file fileOptions
	var wait, watch bool
	var runAt time.Time
	c := &cobra.Command{
		Use: "submit [TYPE [PAYLOAD]]", Short: "Create an execution", Args: cobra.MaximumNArgs(2),
		Long: `Submit one task, a fan-out (--tasks) or a file of independent tasks (--file).

PAYLOAD is JSON, @FILE, or - for standard input. --tasks takes a list of
{"type":…,"payload":…} in the same ways. Repeating an --idempotency-key or
--execution-id returns the existing execution.

--file takes such objects as JSON Lines or a JSON array, with optional executionId,
idempotencyKey and runAt. With --type, each object or CSV row is a payload; CSV needs a
header row, and its values stay text. A line without an id, a key or --key-column is
identified by its values, the user and --idempotency-key. Spacing, field order and line
order do not matter, so a rerun creates no duplicates, and equal lines are one execution,
even in different files. To run such lines again, use a new --idempotency-key. With
--key-column, that flag is a prefix: the keys are PREFIX/VALUE.

Check a new file with --dry-run. A row that may not be a task, such as a total, stops
the whole file until --skip-lines or --accept-lines names it. A file that is only
{"value":[…]} requires --split if it is a list, or --accept-lines if it is one task.`,
		Example: `  taskctl submit customer.create '{"name":"Ada"}' --execution-id 82f3
  taskctl submit --tasks '@welcome.json' --watch
  taskctl submit --file orders.csv --type order.ship --key-column orderId --dry-run
  taskctl submit --file orders.csv --type order.ship --key-column orderId --print-ids`,
		ValidArgsFunction: func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return a.completeTypes()(c, args, prefix)
		},
		RunE: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("max-message") && (!file.dryRun || file.maxMessage < 1) {
				return command.Usage(errors.New("--max-message requires --dry-run and a positive number"), "omit it: the orchestrator applies its own limit to a real run")
			}
			if file.KeysAsWritten && file.KeyColumn == "" {
				return command.Usage(errors.New("--keys-as-written requires --file and --key-column"), "name the column of keys, or omit the flag")
			}
			if file.path != "" {
				if len(args) > 0 {
					return command.Usage(errors.New("--file takes no TYPE or PAYLOAD"), `pass --type TYPE, or write {"type":…,"payload":…} on each line`)
				}
				if key == "" && c.Flags().Changed("idempotency-key") {
					fmt.Fprintln(a.Stderr, "warning: --idempotency-key is empty, so lines that were submitted with a key run again")
				}
				if file.KeyColumn == "" && c.Flags().Changed("key-column") {
					return command.Usage(errors.New("--key-column is empty"), "set a value or omit the flag")
				}
				file.scope, file.runAt = key, runAt
				return a.submitFile(c.Context(), file, c.InOrStdin())
			}
			if !reflect.ValueOf(file).IsZero() {
				return command.Usage(errors.New("--dry-run, --columns, --skip-lines, --accept-lines, --split, --type, --key-column, --separator, --encoding and --print-ids require --file"), "for one task, run: taskctl submit TYPE PAYLOAD")
			}
			o, err := parseSubmission(args, tasks, c.InOrStdin())
			if err != nil {
				return err
			}
			o.ExecutionID, o.RunAt = id, runAt
			if id == "" && key == "" {
				key = rand.Text()
				fmt.Fprintln(a.Stderr, "warning: this submission has no key, so repeating the command creates another execution; set --execution-id or --idempotency-key")
			}
			body, err := json.Marshal(o)
			if err != nil {
				return command.Usage(err, "provide valid JSON")
			}
			e, err := a.api.SubmitJSON(c.Context(), body, key)
			switch {
			case err != nil:
				return adviseResubmit(a.apiError(err), key)
			case wait:
				return a.awaitResult(c.Context(), e.ExecutionID)
			case watch:
				return a.follow(c.Context(), []string{e.ExecutionID}, defaultWatchTime)
			}
			return a.showSubmitted(e)
		},
	}
	c.Flags().StringVar(&id, "execution-id", "", "id of the execution; derived from the key by default")
	c.Flags().StringVar(&key, "idempotency-key", "", "request key; submissions with the same key create one execution")
	c.Flags().StringVar(&tasks, "tasks", "", "tasks of a fan-out, as a JSON array, @FILE or -")
	c.Flags().BoolVar(&watch, "watch", false, "print events until the execution finishes")
	c.Flags().BoolVar(&wait, "wait", false, "wait for the result; exit with 1 unless it is COMPLETED")
	c.Flags().Var((*timeFlag)(&runAt), "run-at", "start time, such as 2030-01-31T09:00:00Z")
	c.Flags().StringVar(&file.path, "file", "", "file of tasks as JSON Lines, a JSON array or CSV, or - for standard input")
	c.Flags().StringVar(&file.Type, "type", "", "task type of the rows of --file, each of which is then a payload")
	c.Flags().StringVar(&file.KeyColumn, "key-column", "", "column or payload field of --file that has each row's idempotency key")
	c.Flags().BoolVar(&file.KeysAsWritten, "keys-as-written", false, "accept values of --key-column that look reformatted by a spreadsheet, such as 1042.0")
	c.Flags().BoolVar(&file.Split, "split", false, `submit each element of a --file of the form {"value":[…]} as a task`)
	c.Flags().BoolVar(&file.printIDs, "print-ids", false, "print the line number, key and execution id of each accepted row of --file")
	c.Flags().BoolVar(&file.dryRun, "dry-run", false, "show the columns, the count and the first and last tasks of --file, and submit nothing")
	c.Flags().IntVar(&file.maxMessage, "max-message", 0, "the orchestrator's -max-message, in bytes, against which --dry-run checks each row (default: the orchestrator's default)")
	addTableFlags(c, &file.Options)
	_ = c.RegisterFlagCompletionFunc("type", a.completeTypes()) // fails only for an unknown flag
	c.MarkFlagsMutuallyExclusive("file", "wait", "watch")
	c.MarkFlagsMutuallyExclusive("dry-run", "print-ids")
	c.MarkFlagsMutuallyExclusive("file", "tasks")
	c.MarkFlagsMutuallyExclusive("file", "execution-id")
	return c
}

// awaitResult prints an execution once it has finished.
func (a *app) awaitResult(ctx context.Context, id string) error {
	e, err := a.bulkAPI.Wait(ctx, id)
	if err != nil {
		return command.Unreachable(fmt.Errorf("submitted, but stopped waiting: %w", a.apiError(err)), "taskctl watch -- "+id)
	}
	if err := a.showSubmitted(e); err != nil || e.Status == client.Completed {
		return err
	}
	return command.Failed(fmt.Errorf("%s is %s", id, e.Status), "taskctl timeline -- "+id)
}

// adviseResubmit adds advice to the error of a submission that may have been accepted: submit the task again with
// the same idempotency key.
func adviseResubmit(err error, key string) error {
	e, ok := errors.AsType[*command.Error](err)
	if _, rejected := rejectionKind(err); !ok || key == "" || errors.Is(err, client.ErrInvalidHeader) || rejected && e.Code != command.ExitUnreachable {
		return err
	}
	return &command.Error{Code: e.Code, Err: err, Next: "submit it again with --idempotency-key " + shellWord(key) + ", which creates it once, and never without it; " + e.Next}
}

func parseSubmission(args []string, tasks string, stdin io.Reader) (submission, error) {
	const advice = `specify TYPE and PAYLOAD, for example: taskctl submit customer.create '{"name":"Ada"}'; or --tasks`
	if (tasks == "") == (len(args) == 0) {
		return submission{}, command.Usage(errors.New("specify either a task type or --tasks"), advice)
	}
	var o submission
	var err error
	if tasks != "" {
		o.Tasks, err = readJSON(tasks, stdin)
		return o, err
	}
	o.Type = args[0]
	if len(args) == 2 {
		o.Payload, err = readJSON(args[1], stdin)
	}
	return o, err
}

// readJSON reads an argument that is JSON, @FILE, or - for standard input.
func readJSON(from string, stdin io.Reader) (jsontext.Value, error) {
	text, err := readArgument(from, stdin)
	if err != nil {
		return nil, err
	}
	var v jsontext.Value
	if err := json.Unmarshal(bytes.TrimSpace(text), &v); err != nil {
		return nil, command.Usage(fmt.Errorf("invalid JSON: %w", err), `provide JSON, quoted for the shell: '{"name":"Ada"}'`)
	}
	return v, nil
}

// readArgument returns the argument itself, the contents of @file, or standard input for "-".
func readArgument(from string, stdin io.Reader) ([]byte, error) {
	text := []byte(from)
	var err error
	path, named := strings.CutPrefix(from, "@")
	switch {
	case from == "-":
		text, err = io.ReadAll(io.LimitReader(stdin, maxPayload+1))
	case named:
		var f *os.File
		if f, err = os.Open(path); err == nil {
			defer f.Close()
			text, err = io.ReadAll(io.LimitReader(f, maxPayload+1))
		}
	}
	if err != nil {
		return nil, command.FileError(err)
	}
	if len(text) > maxPayload {
		return nil, command.Usage(fmt.Errorf("input exceeds the API limit of %d bytes", maxPayload), "include only what the handler reads, or put the data elsewhere and submit a reference to it")
	}
	return message.UTF8(text), nil
}
