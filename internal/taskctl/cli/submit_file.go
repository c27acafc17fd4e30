package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/taskctl/taskfile"
)

const batchLines = 1000

// fileOptions are the flags of "submit --file".
type fileOptions struct {
	taskfile.Options
	path     string
	scope    string // part of each idempotency key derived from a row, and the prefix of keys from --key-column
	runAt    time.Time
	printIDs bool
	dryRun   bool

	maxMessage int // the orchestrator's -max-message, for a dry run; zero means its default
}

// addTableFlags adds the flags that correct how --file is read.
func addTableFlags(c *cobra.Command, file *taskfile.Options) {
	c.Flags().StringVar(&file.Separator, "separator", "", `character between the columns of a CSV file, or "tab"; detected by default`)
	c.Flags().StringVar(&file.Encoding, "encoding", "", "encoding of a --file that is not Unicode, such as windows-1252")
	c.Flags().StringSliceVar(&file.Columns, "columns", nil, "column names for a CSV --file that has no header row, comma-separated")
	c.Flags().Var(&file.Skip, "skip-lines", "lines of --file to leave out, such as 2,7-9")
	c.Flags().Var(&file.Accept, "accept-lines", "doubtful lines of --file to read as they are, such as 4, or 1- for all")
}

// upload submits the rows of a file, one batch at a time.
type upload struct {
	fileOptions
	app      *app
	progress *progress
	report   *fileReport

	read, size int64 // the bytes read so far, and the file's size (0 for a pipe)

	batch      []client.Submission
	rows       []taskfile.Row // the file's row for each item of batch
	batchBytes int
}

func (a *app) submitFile(ctx context.Context, o fileOptions, source io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // stops the goroutine that reads the input
	u := &upload{fileOptions: o, app: a, progress: a.progress()}
	u.report = &fileReport{app: a, progress: u.progress, printIDs: o.printIDs, seen: map[string]bool{}}
	if o.path != "-" {
		f, err := os.Open(o.path)
		if err != nil {
			return command.FileError(err)
		}
		defer f.Close()
		source = f
		if info, err := f.Stat(); err == nil {
			u.size = info.Size()
		}
	}
	file, err := taskfile.Open(ctx, interruptible(ctx, source), o.Options)
	if err != nil {
		return fileError(err)
	}
	for _, note := range file.Notes {
		fmt.Fprintln(a.Stderr, plain(note))
	}
	if o.dryRun {
		return u.preview(file)
	}
	for row, err := range file.Rows() {
		if err != nil {
			return u.report.finish(fileError(err))
		}
		if s, ok := u.submission(row); ok {
			u.batch, u.rows = append(u.batch, s), append(u.rows, row)
			u.batchBytes += max(len(row.Text), len(s.Payload))
		}
		if len(u.batch) == batchLines || u.batchBytes >= maxPayload {
			if err := u.flush(ctx); err != nil {
				return u.report.finish(err)
			}
		}
	}
	return u.report.finish(u.flush(ctx))
}

// fileError adds an exit code and advice to an error that concerns a whole file.
func fileError(err error) error {
	if errors.Is(err, context.Canceled) {
		return command.Failed(errors.New("interrupted"), "run the same command again; a line with unchanged values is not submitted twice")
	}
	if _, unreadable := errors.AsType[taskfile.ReadError](err); unreadable {
		return command.FileError(err)
	}
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		lines[i] = plain(line)
	}
	return command.Usage(errors.New(strings.Join(lines, "\n")), "nothing was submitted; correct this and run the command again")
}

// keyed returns a row's submission. It derives an idempotency key if the row has neither a key nor an execution ID. A
// key from --key-column is prefixed with o.scope, the value of --idempotency-key, if that is set.
func (o fileOptions) keyed(row taskfile.Row) (s client.Submission, err error) {
	switch s, err = row.Submission, row.Err; {
	case err != nil:
	case s.ExecutionID == "" && s.IdempotencyKey == "":
		s.IdempotencyKey, s.PreviousKeys, err = rowKeys(o.scope, row.Text, row.Identity())
	case row.KeyColumn != "" && o.scope != "":
		s.IdempotencyKey = o.scope + "/" + s.IdempotencyKey
	}
	return s, err
}

// submission gives a row its key and start time, or reports why it is rejected.
func (u *upload) submission(row taskfile.Row) (s client.Submission, ok bool) {
	s, err := u.keyed(row)
	u.read = row.Offset
	if err != nil {
		u.report.reject(row.Line, err)
	} else if row.Warning != "" {
		u.report.note(row.Line, row.Warning)
	}
	if s.RunAt.IsZero() {
		s.RunAt = u.runAt
	}
	return s, err == nil
}

// flush submits the batch, and retries throttled items as long as some get through.
func (u *upload) flush(ctx context.Context) error {
	for stalled := 0; len(u.batch) > 0; {
		results, err := u.app.bulkAPI.SubmitBatch(ctx, u.batch)
		if err != nil {
			return u.app.apiError(err)
		}
		busy := u.record(results)
		if busy == nil {
			continue
		}
		if stalled++; len(u.batch) < len(results) {
			stalled = 0
		}
		if stalled == maxTries || message.Pause(ctx, time.Second) != nil {
			return u.app.apiError(busy)
		}
	}
	u.batchBytes = 0
	bar := ""
	if u.size > 0 {
		bar = fmt.Sprintf("[%-30s] ", strings.Repeat("=", int(min(30, 30*u.read/u.size))))
	}
	u.progress.update("%s%d submitted", bar, u.report.Created+u.report.Existing)
	return nil
}

// record counts the results of a batch. Items that must be submitted again stay in u.batch. If any of them were
// throttled, it returns their error.
func (u *upload) record(results []client.BatchResult) (busy error) {
	kept := 0
	for i, r := range results {
		s, row := u.batch[i], u.rows[i]
		switch {
		case r.Problem != nil && errors.Is(r.Problem, client.ErrUnavailable):
			u.batch[kept], u.rows[kept], busy = s, row, r.Problem
			kept++
		case r.Problem != nil && errors.Is(r.Problem, client.ErrKeyReused) && row.PayloadLF != nil:
			// The key was used with another payload. An earlier release may have submitted this row with LF in place of
			// CRLF, so submit that form instead. This cannot create a second execution, because the key is in use.
			s.Payload, row.PayloadLF = row.PayloadLF, nil
			u.batch[kept], u.rows[kept] = s, row
			kept++
		case r.Problem != nil:
			u.report.reject(row.Line, r.Problem)
		default:
			u.report.accept(row.Line, s.IdempotencyKey, r)
		}
	}
	u.batch, u.rows = u.batch[:kept], u.rows[:kept]
	return busy
}

// interruptible returns a reader that fails once ctx is cancelled, even while source is
// waiting for a pipe or a terminal.
func interruptible(ctx context.Context, source io.Reader) io.Reader {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	go func() {
		_, err := io.Copy(w, source)
		w.CloseWithError(err)
	}()
	return r
}
