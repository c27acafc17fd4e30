package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/taskctl/taskfile"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

const shownUnfinished = 20

func (a *app) markDone() *cobra.Command {
	var r queues.MarkRequest
	var given decoder.Options
	var file taskfile.Options
	var path string
	t := &target{app: a, readsClaims: true}
	c := &cobra.Command{
		Use: "mark-done KEY... | --file FILE", Short: "Record keys that were processed elsewhere, so that workers drop them",
		Long: `Record keys of one message type as done elsewhere. Workers drop every message with that
type and key, whatever its payload: for good, unless they have -forget. A mark cannot be
removed: start with --dry-run. The command needs only Cosmos DB, and can be repeated.

A running or failed task stays as it is, and the command then exits with 1. A finished one
counts as existing, so do a task's work by hand only if its key counts as marked.

Until a worker of the source has registered, pass its --format, --key and --type-from,
and its --consumer if it has one. They decide under which ids it looks for the marks.
The next worker does not start if any of the first three differs.`,
		Example: `  taskctl mark-done 1042 --queue orders --message-type order.place --reason 'shipped before'
  taskctl mark-done --queue orders --message-type order.place --file done.csv \
    --key-column orderId --format json --key .body.orderId --type-from .body.type --dry-run`,
		Args: func(c *cobra.Command, args []string) error {
			if (len(args) > 0) == (path != "") {
				return command.Usage(errors.New("specify either keys as arguments, or --file"), "see taskctl mark-done --help")
			}
			ofFile := []string{"key-column", "columns", "separator", "encoding", "skip-lines", "accept-lines"}
			if i := slices.IndexFunc(ofFile, c.Flags().Changed); i >= 0 && path == "" {
				return command.Usage(fmt.Errorf("--%s applies only to --file", ofFile[i]), "pass the file's name as --file, because an argument is a key")
			}
			return checkAction(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			err := t.requireSource(c)
			if r.Keys, r.Untyped = args, r.MessageType == "" && c.Flags().Changed("message-type"); err == nil && path != "" {
				r.Keys, err = a.readKeys(c.Context(), path, c.InOrStdin(), file)
			}
			if err != nil {
				return err
			}
			return t.markDone(c.Context(), given, r)
		},
	}
	t.addReadingFlags(c, &given)
	flags := c.Flags()
	flags.StringVar(&t.consumer, "consumer", "", "the worker's -consumer (default: as registered, or the source's path)")
	flags.StringVar(&r.MessageType, "message-type", "", "type of the keys' messages, as taskctl peek lists it; '' if they have none")
	flags.StringVar(&r.Reason, "reason", "", "reason to record with each key (required, except with --dry-run)")
	flags.BoolVar(&r.DryRun, "dry-run", false, "count what would be marked, and write nothing")
	flags.StringVar(&path, "file", "", "file with one key per line, or a table with --key-column; - for standard input")
	flags.StringVar(&file.KeyColumn, "key-column", "", "column or JSON field of --file that has the keys")
	addTableFlags(c, &file)
	return c
}

// readKeys reads a whole file of keys.
func (a *app) readKeys(ctx context.Context, path string, source io.Reader, o taskfile.Options) ([]string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // stops the goroutine that reads the input
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, command.FileError(err)
		}
		defer f.Close()
		source = f
	}
	keys, notes, err := taskfile.Keys(ctx, interruptible(ctx, source), o)
	if err != nil {
		e, _ := errors.AsType[*command.Error](fileError(err))
		e.Next = "nothing was marked: check --file, and run the command again"
		return nil, e
	}
	for _, note := range notes {
		fmt.Fprintln(a.Stderr, plain(note))
	}
	return keys, nil
}

func (t *target) markDone(ctx context.Context, given decoder.Options, r queues.MarkRequest) error {
	a := t.app
	op, err := t.open(ctx)
	if err != nil {
		return err
	}
	if _, own := op.Records.Connections(); own != "" { // another deployment's workers do not read these marks
		consumer := op.ConsumerName()
		op.Fleet.Registrations = slices.DeleteFunc(slices.Clone(op.Fleet.Registrations), func(r registry.Registration) bool {
			return r.Namespace != "" && r.Namespace != own && r.Consumer != consumer
		})
	}
	if r.Setup, err = t.markSetup(op, given); err != nil {
		return err
	}
	r.Unconfirmed = !t.hasLiveWorker(op.Fleet)
	line := a.progress()
	r.OnProgress = func(done, total int) { line.bar(done, total, "") }
	marks, err := op.MarkDone(ctx, r)
	line.clear()
	if tasks.IsFinal(err) {
		return command.Failed(errors.New(plain(err.Error())), "nothing was marked: check the keys and --message-type against taskctl peek; pass --message-type '' for messages without a type")
	}
	if marks.Existing > 0 {
		fmt.Fprintf(a.Stderr, "warning: %d of the keys already have a finished task or a mark: read each with taskctl get before you do its work by hand\n", marks.Existing)
	}
	if err := cmp.Or(t.explain(err), t.printMarks(marks, op.ConsumerName(), r.Keys)); err != nil || marks.Unfinished == 0 {
		return err
	}
	return command.Failed(fmt.Errorf("%d of the keys have a running or failed task, which is unchanged and may repeat the effect", marks.Unfinished),
		"check what each has applied, then cancel or resolve it: "+commandLine("get", []string{marks.UnfinishedTasks[0].Claim}, t.flags()))
}

func (t *target) hasLiveWorker(fleet registry.Fleet) bool {
	return slices.ContainsFunc(fleet.Current(t.source.Entity()), func(r registry.Registration) bool { return r.Live(fleet.Now) })
}

// markSetup returns how the source's workers read messages: as they have registered, or else as the flags specify.
// The flags may differ from the registration of stopped workers, which their successors will replace.
func (t *target) markSetup(op *queues.Source, given decoder.Options) (registry.Setup, error) {
	setup, _ := op.WorkflowSetup()
	var projections []registry.Projection
	current := op.Fleet.Current(t.source.Entity())
	for _, r := range current {
		if !r.Standalone() {
			return setup, command.Usage(fmt.Errorf("%s is %s", t.source.Entity(), taskQueue), "pass an existing queue as --queue")
		}
		projections = append(projections, r.Projections...)
	}
	if len(current) == 0 && given.Format == "" {
		return setup, command.Usage(fmt.Errorf("no worker of %s has registered, so its settings are unknown", t.source.Entity()),
			"check the source's name, or pass the --format, --key and --type-from that the worker will run with")
	}
	if len(current) > 0 && setup.Format == "" { // they have only projections, or another consumer name
		setup = current[0].Setup
	}
	var differing []string
	for _, f := range []struct {
		name, given string
		registered  *string
	}{
		{"format", given.Format, &setup.Format}, {"key", given.Key, &setup.Key}, {"type-from", given.TypeFrom, &setup.TypeFrom},
		{"type", given.Type, &setup.Type}, {"consumer", t.consumer, &setup.Consumer},
	} {
		if t.changed(f.name) && f.given != *f.registered && (f.name != "key" || !setup.KeyFunc) {
			differing = append(differing, fmt.Sprintf("--%s %q, not %q", f.name, *f.registered, f.given))
			*f.registered = f.given
		}
	}
	setup.Consumer, setup.Projections = op.ConsumerName(), projections
	if len(differing) == 0 {
		return setup, nil
	}
	reading := decoder.Options{Format: setup.Format, Key: setup.Key, TypeFrom: setup.TypeFrom}
	if setup.KeyFunc {
		reading.Key = ".messageId" // a stand-in for the Go function
	}
	if err := checkReading(reading); err != nil {
		return setup, err
	}
	switch difference := fmt.Sprintf("the workers of %s have registered %s", t.source.Entity(), strings.Join(differing, ", and ")); {
	case t.hasLiveWorker(op.Fleet):
		return setup, command.Usage(errors.New(difference), "nothing was marked: if the marks are for those workers, omit those flags, or stop the workers; "+
			"for another deployment, connect taskctl to its namespace")
	case len(current) > 0:
		op.Warn(difference + ": the marks are for a worker with your flags")
	case !t.changed("type-from"):
		op.Warn("the marks are for a worker without -type-from: if yours has it, repeat the command with --type-from")
	}
	return setup, nil
}

func (t *target) printMarks(m queues.Marks, consumer string, keys []string) error {
	rows := [][]string{
		{"consumer", plain(consumer)}, {"first key", strconv.Quote(keys[0])}, {"last key", strconv.Quote(keys[len(keys)-1])},
		{pastTense("marked", m.DryRun), strconv.Itoa(m.Marked)}, {"existing", strconv.Itoa(m.Existing)}, {"unfinished", strconv.Itoa(m.Unfinished)},
	}
	for _, task := range m.UnfinishedTasks[:min(m.Unfinished, shownUnfinished)] {
		rows = append(rows, []string{"  " + task.Status, plain(task.Key + ", claim " + task.Claim)})
	}
	if m.Unfinished > shownUnfinished {
		rows = append(rows, []string{"  …", "-o json lists them all"})
	}
	return t.app.Print(m, nil, rows)
}
