package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"oneeffect/client"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
)

const (
	defaultWatchTime = 30 * time.Minute
	maxOutage        = time.Minute // how long a watch tolerates an unreachable orchestrator
	maxWatched       = 20

	// Workers change claims without the orchestrator, so claims are always polled. Executions are polled every
	// pollPeriod only while the orchestrator's event stream is disconnected.
	claimPollPeriod = 5 * time.Second
	pollPeriod      = time.Second
)

func (a *app) watch() *cobra.Command {
	timeout := defaultWatchTime
	c := &cobra.Command{
		Use: "watch ID|KEY...", Short: "Watch executions until they finish", Args: cobra.RangeArgs(1, maxWatched), ValidArgsFunction: a.completeIDs("RUNNING"),
		Long: `Print changes to executions and their claims until the executions finish. Execution
changes are streamed from the orchestrator, and claims are polled every five seconds.
If streaming is unavailable, both are polled every second. JSON output has one event
per line.

The exit code is 0 if all executions are COMPLETED, and 1 if any fails, is cancelled
or is still running when --for expires.`,
		Example: `  taskctl watch 82f3
  taskctl watch 82f3 welcome-7 --for 5m -o json`,
		RunE: func(c *cobra.Command, args []string) error {
			if timeout <= 0 {
				return command.Usage(fmt.Errorf("--for %v: it must be positive", timeout), "use a duration such as --for 5m")
			}
			return a.follow(c.Context(), args, timeout)
		},
	}
	c.Flags().DurationVar(&timeout, "for", timeout, "maximum time to watch")
	return c
}

type watched struct {
	id       string
	timeline tasks.Timeline
	printed  map[string]bool // the events printed so far; this stays small, because a timeline has a limited number of events
	loaded   bool            // the timeline was read at least once
}

func (w *watched) name() string { return plain(cmp.Or(truncate(w.timeline.Key, maxShownKey), w.id)) }

// stillRunning returns the executions that are not known to have finished.
func stillRunning(all []*watched) []*watched {
	return slices.DeleteFunc(slices.Clone(all), func(w *watched) bool { return w.loaded && w.timeline.Status != tasks.Running })
}

// follow prints the timelines of executions until all have finished.
func (a *app) follow(ctx context.Context, ids []string, timeout time.Duration) error {
	all := make([]*watched, len(ids))
	for i, id := range ids {
		all[i] = &watched{id: id, printed: map[string]bool{}}
	}
	f := watcher{app: a, all: all, started: time.Now(), lastResponse: time.Now(), line: a.progress()}
	defer f.line.clear()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	var streaming sync.WaitGroup
	defer streaming.Wait()
	defer cancel()
	var changes chan client.Change
	for change := (client.Change{All: true}); ; {
		switch err := f.refresh(ctx, change); {
		case ctx.Err() != nil:
			return a.unfinished(ctx, all, timeout)
		case err != nil:
			return err
		case len(stillRunning(all)) == 0:
			return watchResult(all)
		}
		if changes == nil { // the stream is opened only now, because finished executions need none
			changes = make(chan client.Change)
			streaming.Go(func() {
				for change := range a.api.Changes(ctx) {
					select {
					case changes <- change:
					case <-ctx.Done():
					}
				}
			})
		}
		change = f.next(ctx, changes)
	}
}

// watcher is the state of a running watch.
type watcher struct {
	*app
	all                   []*watched
	started, lastResponse time.Time
	nextPoll              time.Time // when all executions are read again
	connected             bool      // the orchestrator's event stream is connected
	line                  *progress
}

// refresh reads the executions that may have changed.
func (f *watcher) refresh(ctx context.Context, change client.Change) error {
	for _, w := range stillRunning(f.all) {
		if !change.Affects(w.id) {
			continue
		}
		switch err := f.printNewEvents(ctx, w, f.line); {
		case err == nil:
			f.lastResponse = time.Now()
		case ctx.Err() != nil:
			return ctx.Err()
		case !w.loaded || !isUnreachable(err) || time.Since(f.lastResponse) > maxOutage:
			return err
		}
	}
	if change.All {
		f.nextPoll = time.Now().Add(claimPollPeriod)
	}
	f.line.update("%s", statusLine(f.all, time.Since(f.started)))
	return nil
}

// next waits for a change or the next poll.
func (f *watcher) next(ctx context.Context, changes <-chan client.Change) client.Change {
	wait := time.Until(f.nextPoll)
	if !f.connected {
		wait = min(wait, pollPeriod)
	}
	select {
	case change := <-changes:
		f.connected = change.Connected
		return change
	case <-time.After(wait):
	case <-ctx.Done():
	}
	return client.Change{All: true}
}

func isUnreachable(err error) bool {
	p, ok := errors.AsType[*command.Error](err)
	return ok && p.Code == command.ExitUnreachable
}

func (a *app) printNewEvents(ctx context.Context, w *watched, line *progress) error {
	t, err := a.executions.Timeline(ctx, tasks.Ref{Key: w.id, Search: true})
	if err != nil {
		return a.apiError(err)
	}
	w.timeline, w.loaded, w.id = t, true, cmp.Or(t.ExecutionID, w.id) // the user may have given a key, so switch to the execution's id
	for _, m := range t.Entries {
		if err := a.printEvent(w, m, line); err != nil {
			return err
		}
	}
	return nil
}

// printEvent prints a timeline event, unless it was printed before. An attempt is printed a second time once it
// has ended.
func (a *app) printEvent(w *watched, m wire.Moment, line *progress) error {
	key := fmt.Sprintf("%s %s %d %d %s %s", m.Source, m.What, m.Run, m.Fence, m.At, m.End)
	if w.printed[key] {
		return nil
	}
	w.printed[key] = true
	line.clear()
	if a.Output == command.JSON {
		return a.PrintJSON(struct {
			Key         string       `json:"key,omitzero"`
			ExecutionID string       `json:"executionId"`
			Status      tasks.Status `json:"status"`
			Moment      wire.Moment  `json:"moment"`
		}{w.timeline.Key, w.id, w.timeline.Status, m})
	}
	_, err := fmt.Fprintf(a.Stdout, "%s  %-9s  %s\n", w.name(), plain(m.Source), a.describe(m))
	return err
}

func (a *app) describe(m wire.Moment) string {
	text := fmt.Sprintf("%-24s  %s", formatTime(m.At), plain(m.What))
	if m.Source == wire.FromClaim {
		return text + fmt.Sprintf(" to %s, fence %d: %s", plain(m.Owner), m.Fence, plain(cmp.Or(m.End, "in progress"))+detail(m.Wait))
	}
	if m.To != "" && m.From != m.To {
		text += " → " + command.Painter(a.Stdout, a.Env)(colourOf(m.To), plain(string(m.To)))
	}
	return text + by(m.By) + detail(m.Detail)
}

func statusLine(all []*watched, since time.Duration) string {
	var running []string
	for _, w := range stillRunning(all) {
		text := w.name() + " " + string(w.timeline.Status)
		if c := w.timeline.Claim; c != nil {
			text += fmt.Sprintf(", claim %s, fence %d", plain(c.Status.Name()), c.Fence)
		} else if w.loaded {
			text += ", not claimed yet"
		}
		running = append(running, text)
	}
	return truncate(fmt.Sprintf("%v  %s", since.Round(time.Second), strings.Join(running, "; ")), 79)
}

// unfinished returns the error for a watch that was interrupted or timed out.
func (a *app) unfinished(ctx context.Context, all []*watched, timeout time.Duration) error {
	var running []string
	for _, w := range stillRunning(all) {
		running = append(running, w.id)
	}
	why := fmt.Errorf("still running after %v: %s", timeout, strings.Join(running, ", "))
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		why = fmt.Errorf("interrupted; still running: %s", strings.Join(running, ", "))
	}
	return command.Failed(why, "taskctl watch "+strings.Join(running, " ")+" resumes watching; taskctl timeline shows the history")
}

// watchResult returns an error unless every execution completed.
func watchResult(all []*watched) error {
	var failures []error
	for _, w := range all {
		if w.timeline.Status != tasks.Completed {
			why := ""
			if f := w.timeline.Failure; f != nil {
				why = fmt.Sprintf(": %s, effect: %s", plain(f.Reason), plain(f.Outcome))
			}
			failures = append(failures, fmt.Errorf("%s is %s%s", w.name(), w.timeline.Status, why))
		}
	}
	if len(failures) == 0 {
		return nil
	}
	return command.Failed(errors.Join(failures...), "taskctl timeline shows the history; taskctl dead-letters list shows whether a replay is safe")
}
