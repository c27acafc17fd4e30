package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/client"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/diagram"
	"oneeffect/internal/execution"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/spf13/cobra"
)

// What a watch is bounded by.
const (
	watchFor   = 30 * time.Minute
	watchGap   = time.Minute // without an answer
	maxWatched = 20

	// How often it is looked at what nobody has told of: claims, which change without
	// the orchestrator, and everything where it tells nothing.
	watchClaims = 5 * time.Second
	watchAll    = time.Second
)

func (a *app) watch() *cobra.Command {
	bound := watchFor
	c := &cobra.Command{
		Use: "watch ID...", Short: "Watch executions until they finish", Args: cobra.RangeArgs(1, maxWatched), ValidArgsFunction: a.completeIDs("RUNNING"),
		Long: `Print changes to executions and their claims until the executions finish. Execution
changes are streamed from the orchestrator, and claims are polled every five seconds.
If streaming is unavailable, both are polled every second. JSON output has one event
per line.

The exit code is 0 if all executions are COMPLETED, and 1 if any fails, is cancelled
or is still running when --for expires.`,
		Example: `  taskctl watch 82f3
  taskctl watch 82f3 welcome-7 --for 5m -o json`,
		RunE: func(c *cobra.Command, args []string) error {
			if bound <= 0 {
				return command.Usage(fmt.Errorf("--for %v: it must be positive", bound), "use a duration such as --for 5m")
			}
			return a.follow(c.Context(), args, bound)
		},
	}
	c.Flags().DurationVar(&bound, "for", bound, "maximum time to watch")
	return c
}

// watched is an execution that is being watched.
type watched struct {
	id      string
	stands  diagram.Timeline
	told    map[string]bool // moments that were printed; a timeline has a bounded number of them
	answers bool            // it was read once
}

func (w *watched) ended() bool { return w.answers && w.stands.Status != execution.Running }

// follow reads the timelines of executions until all have ended: when the orchestrator
// tells that one has changed, and by and by, since what a worker does changes the claim
// only, of which nobody is told.
func (a *app) follow(ctx context.Context, ids []string, bound time.Duration) error {
	all := make([]*watched, len(ids))
	for i, id := range ids {
		all[i] = &watched{id: id, told: map[string]bool{}}
	}
	f := following{app: a, all: all, began: time.Now(), answered: time.Now(), line: a.progress()}
	defer f.line.clear()
	ctx, cancel := context.WithTimeout(ctx, bound)
	var listening sync.WaitGroup
	defer listening.Wait()
	defer cancel()
	var told chan client.Change
	for now := (client.Change{All: true}); ; {
		switch err := f.look(ctx, now); {
		case ctx.Err() != nil:
			f.line.clear()
			return a.unfinished(ctx, all, bound)
		case err != nil:
			return err
		case f.over():
			f.line.clear()
			return conclusion(all)
		}
		if told == nil { // what has ended before takes no stream
			told = make(chan client.Change)
			listening.Go(func() {
				for change := range a.api.Changes(ctx) {
					select {
					case told <- change:
					case <-ctx.Done():
					}
				}
			})
		}
		now = f.next(ctx, told)
	}
}

// following is a watch that goes on.
type following struct {
	*app
	all             []*watched
	began, answered time.Time
	due             time.Time // when all is looked at again
	live            bool      // the orchestrator tells of changes
	line            *progress
}

// look reads what may have changed. That nobody answers is borne for a while.
func (f *following) look(ctx context.Context, n client.Change) error {
	for _, w := range f.all {
		if w.ended() || !n.Affects(w.id) {
			continue
		}
		switch err := f.catchUp(ctx, w, f.line); {
		case err == nil:
			f.answered = time.Now()
		case ctx.Err() != nil:
			return ctx.Err()
		case !w.answers || !isUnreachable(err) || time.Since(f.answered) > watchGap:
			return err
		}
	}
	if n.All {
		f.due = time.Now().Add(watchClaims)
	}
	f.line.update("%s", waiting(f.all, time.Since(f.began)))
	return nil
}

func (f *following) over() bool {
	return !slices.ContainsFunc(f.all, func(w *watched) bool { return !w.ended() })
}

// next waits until there is a reason to look.
func (f *following) next(ctx context.Context, told <-chan client.Change) client.Change {
	wait := time.Until(f.due)
	if !f.live {
		wait = min(wait, watchAll)
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case n := <-told:
		f.live = n.Connected
		return n
	case <-timer.C:
	case <-ctx.Done():
	}
	return client.Change{All: true}
}

func isUnreachable(err error) bool {
	p, ok := errors.AsType[*command.Error](err)
	return ok && p.Code == command.ExitUnreachable
}

// catchUp reads one timeline and prints what is new in it.
func (a *app) catchUp(ctx context.Context, w *watched, line *progress) error {
	t, _, err := a.readTimeline(ctx, w.id)
	if err != nil {
		return err
	}
	w.stands, w.answers = t, true
	for _, m := range t.Entries {
		if err := a.tell(w, m, line); err != nil {
			return err
		}
	}
	return nil
}

// tell prints a moment once, and again when the grant that it is has ended.
func (a *app) tell(w *watched, m diagram.Moment, line *progress) error {
	key := fmt.Sprintf("%s %s %d %d %s %s", m.Source, m.What, m.Run, m.Fence, m.At, m.End)
	if w.told[key] {
		return nil
	}
	w.told[key] = true
	line.clear()
	if a.Output == command.JSON {
		return a.PrintJSON(struct {
			ExecutionID string           `json:"executionId"`
			Status      execution.Status `json:"status"`
			Moment      diagram.Moment   `json:"moment"`
		}{w.id, w.stands.Status, m})
	}
	_, err := fmt.Fprintf(a.Stdout, "%s  %-9s  %s\n", plain(w.id), plain(m.Source), a.says(m))
	return err
}

// says is a moment in words.
func (a *app) says(m diagram.Moment) string {
	paint := command.Painter(a.Stdout, a.Env)
	var b strings.Builder
	fmt.Fprintf(&b, "%-24s  ", formatTime(m.At))
	if m.Source == diagram.FromClaim {
		end := m.End
		if end == "" {
			end = "in progress"
		}
		fmt.Fprintf(&b, "%s to %s, fence %d: %s", plain(m.What), plain(m.Owner), m.Fence, plain(end))
		return b.String()
	}
	b.WriteString(plain(m.What))
	if m.To != "" && m.From != m.To {
		b.WriteString(" → " + paint(colourOf(m.To), plain(string(m.To))))
	}
	b.WriteString(by(m.By) + detail(m.Detail))
	return b.String()
}

// waiting says what is waited for.
func waiting(all []*watched, since time.Duration) string {
	var running []string
	for _, w := range all {
		if w.ended() {
			continue
		}
		text := plain(w.id) + " " + string(w.stands.Status)
		if c := w.stands.Claim; c != nil {
			text += fmt.Sprintf(", claim %s, fence %d", plain(string(c.Status)), c.Fence)
		} else if w.answers {
			text += ", not claimed yet"
		}
		running = append(running, text)
	}
	return truncate(fmt.Sprintf("%v  %s", since.Round(time.Second), strings.Join(running, "; ")), 79)
}

// unfinished is a watch that was ended from outside.
func (a *app) unfinished(ctx context.Context, all []*watched, bound time.Duration) error {
	var running []string
	for _, w := range all {
		if !w.ended() {
			running = append(running, w.id)
		}
	}
	why := fmt.Errorf("still running after %v: %s", bound, strings.Join(running, ", "))
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		why = fmt.Errorf("interrupted; still running: %s", strings.Join(running, ", "))
	}
	return command.Failed(why, "taskctl watch "+strings.Join(running, " ")+" resumes watching; taskctl timeline shows the history")
}

// conclusion is how the watched have ended.
func conclusion(all []*watched) error {
	var bad []error
	for _, w := range all {
		if w.stands.Status != execution.Completed {
			why := ""
			if f := w.stands.Failure; f != nil {
				why = fmt.Sprintf(": %s, effect: %s", plain(f.Reason), plain(f.Outcome))
			}
			bad = append(bad, fmt.Errorf("%s is %s%s", plain(w.id), w.stands.Status, why))
		}
	}
	if len(bad) == 0 {
		return nil
	}
	return command.Failed(errors.Join(bad...), "taskctl timeline shows the history; taskctl dead-letters list shows whether a replay is safe")
}

func (a *app) timeline() *cobra.Command {
	columns := -1
	c := &cobra.Command{
		Use: "timeline ID", Short: "Show an execution as a sequence diagram", Args: cobra.ExactArgs(1), ValidArgsFunction: a.completeIDs(),
		Long: `Draw a sequence diagram from an execution's history and its claim's attempts. Steps
that were not recorded are marked as inferred. If the diagram is too wide, each step
is printed on its own line.

JSON output is the API response.`,
		Example: `  taskctl timeline 82f3
  taskctl timeline 82f3 --columns 0 >82f3.txt`,
		RunE: func(c *cobra.Command, args []string) error {
			t, document, err := a.readTimeline(c.Context(), args[0])
			if err != nil {
				return err
			}
			if a.Output == command.JSON {
				return a.Print(document, nil, nil)
			}
			if columns < 0 {
				columns, _ = command.Terminal(a.Stdout)
			}
			_, err = fmt.Fprint(a.Stdout, diagram.Text(diagram.Of(t), columns))
			return err
		},
	}
	c.Flags().IntVar(&columns, "columns", columns, "maximum diagram width; 0 for unlimited, -1 for the terminal width")
	return c
}

func (a *app) readTimeline(ctx context.Context, id string) (t diagram.Timeline, document jsontext.Value, err error) {
	if err := checkID(id); err != nil {
		return t, nil, err
	}
	body, err := a.api.Timeline(ctx, id)
	if err != nil {
		return t, nil, a.apiError(err)
	}
	t, err = decode[diagram.Timeline](a, body)
	return t, jsontext.Value(body), err
}
