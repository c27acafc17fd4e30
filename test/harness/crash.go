package harness

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	proof "oneeffect/test/evidence"
)

// cellBound is the timeout of one test case of the crash matrix. Only a heavily loaded machine comes near it.
const cellBound = 3 * time.Minute

// crash runs the cells (test cases) of the crash matrix: the combinations of a crash point, a kind of handler and what
// happens to the process there. Several run at a time, each with its own processes. A cell fails if its fault rule
// never fires. The logs of failed cells are retained.
func crash(ctx context.Context, bin string, args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("local crash", flag.ContinueOnError)
	flags.SetOutput(stderr)
	only := flags.String("cells", "", "run only the cells (test cases) whose names match this `regexp`")
	parallel := flags.Int("parallel", 8, "number of cells to run concurrently")
	keep := flags.Bool("keep", false, "also retain the logs and events of cells that pass")
	records := flags.String("evidence", "evidence", "`directory` for evidence, with one subdirectory per run; empty disables evidence")
	list := flags.Bool("list", false, "print the cell names and exit")
	if err := flags.Parse(args); err != nil {
		return err
	}
	pattern, err := regexp.Compile(*only)
	if err != nil {
		return fmt.Errorf("-cells: %w", err)
	}
	if flags.NArg() > 0 || *parallel < 1 {
		return errors.New("crash accepts no positional arguments, and -parallel must be at least 1: see local crash -h")
	}
	var chosen []cell
	for _, c := range cells(matrix) {
		if pattern.MatchString(c.name()) {
			chosen = append(chosen, c)
		}
	}
	if *list {
		for _, c := range chosen {
			fmt.Fprintln(stdout, c.name())
		}
		return nil
	}
	if len(chosen) == 0 {
		return fmt.Errorf("no cell matches %q: -list prints their names", *only)
	}
	folder, err := logFolder("")
	if err != nil {
		return err
	}
	record, err := openRecord(*records)
	if err != nil {
		return err
	}
	r := &crashing{bin: bin, folder: folder, keep: *keep, out: stdout, record: record}
	r.run(ctx, chosen, *parallel)
	return errors.Join(r.closeRecord(), r.conclude(ctx, len(chosen)))
}

// crashing is the state of one run of all crash test cases.
type crashing struct {
	bin    string
	folder string
	keep   bool
	record *proof.Run // the evidence log, which records each test case's result; nil if disabled

	mu     sync.Mutex
	out    io.Writer
	passed int
}

// verdict is the result of one test case of the crash matrix.
type verdict struct {
	cell cell
	saw  outcome
	err  error
	took time.Duration
	dir  string

	fields proof.Fields // the fields of the test case's evidence record
}

func (v verdict) passed() bool { return v.err == nil && same(v.saw, v.cell.want) }

// run runs the chosen test cases on the given number of goroutines, until all have finished or ctx is done.
func (r *crashing) run(ctx context.Context, chosen []cell, parallel int) {
	work := make(chan cell)
	var players sync.WaitGroup
	for range min(parallel, len(chosen)) {
		players.Go(func() {
			for c := range work {
				r.tell(r.play(ctx, c))
			}
		})
	}
	for _, c := range chosen {
		select {
		case work <- c:
			continue
		case <-ctx.Done():
		}
		break
	}
	close(work)
	players.Wait()
}

// notInNames matches the characters of a test case's name that are replaced in its directory name.
var notInNames = regexp.MustCompile(`[^A-Za-z0-9]+`)

// play runs one test case, and kills all of its processes before it returns.
func (r *crashing) play(ctx context.Context, c cell) verdict {
	started := time.Now()
	name := strings.Trim(notInNames.ReplaceAllString(c.name(), "-"), "-")
	v := verdict{cell: c, dir: filepath.Join(r.folder, name)}
	if v.err = os.MkdirAll(v.dir, 0o755); v.err != nil {
		return v
	}
	bounded, cancel := context.WithTimeoutCause(ctx, cellBound, fmt.Errorf("the cell timed out after %v", cellBound))
	defer cancel()
	s := r.stage(c, v.dir)
	defer s.leave()
	v.saw, v.err = s.play(bounded)
	v.took = time.Since(started)
	v.fields = s.fields(v.saw, v.err)
	if !v.passed() || r.keep {
		kept, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		v.err = errors.Join(v.err, s.keepEvents(kept))
	} else {
		v.err = os.RemoveAll(v.dir)
	}
	return v
}

// stage returns the environment for one test case. Each has its own emulators, so all can use the same execution
// ID.
func (r *crashing) stage(c cell, dir string) *stage {
	return &stage{system: &system{bin: r.bin, dir: dir}, cell: c, id: "cell-1", events: &controller{}}
}

// tell prints a test case's result, and appends it to the evidence log.
func (r *crashing) tell(v verdict) {
	if r.record != nil {
		v.err = errors.Join(v.err, r.record.Append(v.record())) // a test case fails if it cannot be recorded
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if v.passed() {
		r.passed++
		fmt.Fprintf(r.out, "cell %s (%.1f s) passed\n", v.cell.name(), v.took.Seconds())
		return
	}
	fmt.Fprintf(r.out, "cell %s (%.1f s) FAILED\n  row   %s\n  want  %s\n", v.cell.name(), v.took.Seconds(), v.cell.row, v.cell.want)
	if v.err != nil {
		fmt.Fprintf(r.out, "  got   %s\n", strings.ReplaceAll(v.err.Error(), "\n", "\n        "))
	} else {
		fmt.Fprintf(r.out, "  got   %s\n", v.saw)
	}
	fmt.Fprintf(r.out, "  logs, events and rules are in %s\n", v.dir)
}

// closeRecord closes and verifies the evidence log, and writes its HTML report. The log's records form a hash chain.
// The last hash is printed, because it is needed to detect later changes to the records.
func (r *crashing) closeRecord() error {
	if r.record == nil {
		return nil
	}
	head, err := r.record.Close()
	if err != nil {
		return err
	}
	report, err := proof.Verify(r.record.Dir(), head)
	if err != nil {
		return err
	}
	if len(report.Problems) > 0 {
		return fmt.Errorf("evidence verification failed: %v", report.Problems)
	}
	var page bytes.Buffer
	if err := proof.WritePage(&page, report, time.Now()); err != nil {
		return err
	}
	path := filepath.Join(r.record.Dir(), proof.PageFile)
	if err := os.WriteFile(path, page.Bytes(), 0o640); err != nil {
		return fmt.Errorf("write the evidence report: %w", err)
	}
	fmt.Fprintf(r.out, "page %s\nhead %s (store this hash where writers of the records cannot change it; check it with local evidence verify --head)\n", path, head)
	return nil
}

// conclude prints the totals. A test case that did not run counts as failed.
func (r *crashing) conclude(ctx context.Context, wanted int) error {
	failed := wanted - r.passed
	fmt.Fprintf(r.out, "crash: %d cells, %d passed, %d failed\n", wanted, r.passed, failed)
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted before all cells had run")
	case failed > 0:
		return fmt.Errorf("%d of %d cells failed; their logs are in %s", failed, wanted, r.folder)
	case !r.keep:
		return os.RemoveAll(r.folder)
	}
	fmt.Fprintf(r.out, "logs are in %s\n", r.folder)
	return nil
}

// String describes the outcome, for printing and for the evidence log.
func (o outcome) String() string {
	if o.Status == "" {
		return plural(o.Effects, "effect")
	}
	text := fmt.Sprintf("%s, %s in run %d, %s, %s", plural(o.Effects, "effect"), o.Status, o.Runs, plural(o.Completions, "completion"), plural(o.Failures, "failure"))
	if len(o.DeadLetters) > 0 {
		text += ", dead-lettered: " + strings.Join(o.DeadLetters, ", ")
	}
	return text
}
