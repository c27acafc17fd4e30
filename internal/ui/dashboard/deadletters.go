package dashboard

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/tasks/overview"
	"oneeffect/internal/tasks/queues"
)

const (
	deadLettersPath = "/dead-letters"
	queuePageSize   = 50
	inputTime       = "2006-01-02T15:04" // the format of <input type="datetime-local">
)

// letterRow is a dead letter in a table. A dead letter of an existing queue has no ExecutionID.
type letterRow struct {
	tasks.Letter
	Name, Link string
}

// rowOf names a dead letter, and links to its page. source is empty for the orchestrator.
func rowOf(source string, l tasks.Letter) letterRow {
	row := letterRow{Letter: l, Name: cmp.Or(l.Key, l.ExecutionID, "message "+l.ID)}
	if source != "" {
		row.Link = messageAddress("", source, l.ID)
	} else if l.ExecutionID != "" {
		row.Link = executionAddress(l.ExecutionID)
	}
	return row
}

func rowsOf(source string, letters []tasks.Letter) (rows []letterRow) {
	for _, l := range letters {
		rows = append(rows, rowOf(source, l))
	}
	return rows
}

// HasReplayForm reports whether the row has a replay button. A replay for which the operator must confirm that
// nothing was applied is offered only on the task's page, which shows what to check.
func (l letterRow) HasReplayForm() bool { return l.ExecutionID != "" && l.Verdict == deadletter.Safe }

// awaitsWorker reports whether the row is a message of an existing queue that no worker could read or handle.
// Such a message can be replayed once the worker is fixed.
func (l letterRow) awaitsWorker(source string) bool {
	return source != "" && l.Verdict == deadletter.Inert && (l.Reason == message.InvalidMessage || l.Reason == message.UnknownTaskType)
}

// isSpent reports whether the dead letter has nothing left to replay, even if the worker is fixed. An example is a task
// whose steps were all compensated.
func (l letterRow) isSpent(source string) bool {
	return l.Verdict == deadletter.Inert && !l.awaitsWorker(source)
}

// Only returns a filter that selects just this dead letter.
func (l letterRow) Only() deadletter.Filter {
	return deadletter.Filter{IDs: []string{l.ID}}
}

// letterTable is the data of the template "letter-table".
type letterTable struct {
	layout
	Source      string // empty for the orchestrator
	DeadLetters []letterRow
}

type deadLettersPage struct {
	letterTable
	Query    url.Values
	Filter   deadletter.Filter
	Verdicts []deadletter.Verdict
	Groups   deadletter.Summary
	Next     string
	Done     string // the id of the execution that the user has just replayed
	Did, To  string // Did is the confirmation of the user's last action; To is the business key that it links to

	overview.Unfinished // only on a source's first, unfiltered page
}

// Tabs returns the links between the views of the page's source.
func (p deadLettersPage) Tabs() sourceTabs { return sourceTabs{p.Source, deadLettersPath} }

// Signals returns the groups of tasks that wait for a signal.
func (p deadLettersPage) Signals() waitGroups { return waitGroups{p.Source, p.Waits.Groups} }

// Filtered reports whether any field of the filter is set.
func (p deadLettersPage) Filtered() bool { return len(executions.Query(p.Filter)) > 0 }

// Link returns the URL of the page that lists one group of dead letters, with the current filter still applied.
func (p deadLettersPage) Link(group deadletter.Filter) string {
	query := maps.Clone(p.Query)
	query.Del("from")
	query.Set("type", group.Type)
	query.Set("reason", group.Reason)
	query.Set("cause", group.Cause)
	if group.Unreadable {
		query.Set("unreadable", "true")
	}
	return deadLettersPath + "?" + query.Encode()
}

// bulkTarget describes the dead letters to which a set of bulk replay and discard buttons applies.
type bulkTarget struct {
	Source string
	Filter deadletter.Filter

	// inert is set if the selected dead letters have nothing to replay. awaitsWorker is set if no worker could read or
	// handle them. Each field is set only if that is known for every selected dead letter.
	inert, awaitsWorker bool
}

// CanReplay is false if a bulk replay would skip the whole selection.
func (t bulkTarget) CanReplay() bool {
	needsAssertion := tasks.UncertainReason(t.Filter.Reason) && t.Filter.Verdict == ""
	return !t.inert && !needsAssertion && (t.Source != "" || !t.Filter.Unreadable)
}

// AfterWorkerFix returns the filter with which to replay the selected dead letters once the worker is fixed. It
// returns nil unless the messages failed because no worker could read or handle them.
func (t bulkTarget) AfterWorkerFix() *deadletter.Filter {
	if !t.awaitsWorker {
		return nil
	}
	t.Filter.Verdict = deadletter.Inert
	return &t.Filter
}

// Within returns what the bulk buttons of a group of dead letters act on: the group's dead letters that also
// match the page's filter. count is the size of the group. Verdicts are known only for the rows on this page.
func (p deadLettersPage) Within(group deadletter.Filter, count int) bulkTarget {
	group.Key, group.Verdict, group.Since, group.Until = p.Filter.Key, p.Filter.Verdict, p.Filter.Since, p.Filter.Until
	var rows []letterRow
	for _, l := range p.DeadLetters {
		if group.Matches(delivery.Dead{Reason: l.Reason, Description: l.Description, EnqueuedAt: l.EnqueuedAt}, l.Type) {
			rows = append(rows, l)
		}
	}
	whole := p.Next == "" && p.Query.Get("from") == "" || len(rows) == count && !p.Groups.Truncated
	inert := whole && len(rows) > 0 && !slices.ContainsFunc(rows, func(l letterRow) bool { return l.Verdict != deadletter.Inert })
	if !whole && group.Reason == message.InvalidMessage && (group.Verdict == "" || group.Verdict == deadletter.Inert) {
		// Some of the group's dead letters may be on other pages, so their verdicts are unknown. Treat them as having
		// nothing to replay, because an unreadable message never has the verdict Safe.
		inert = true
	}
	spent := slices.ContainsFunc(rows, func(l letterRow) bool { return l.isSpent(p.Source) })
	return bulkTarget{p.Source, group, inert, inert && !spent && p.Source != ""}
}

// sectionOf returns the navigation entry of a source's dead letters.
func sectionOf(source string) string {
	if source == "" {
		return deadLettersPath
	}
	return sourcesPath
}

// parseFilter reads the filter form.
func parseFilter(form url.Values) (f deadletter.Filter, err error) {
	f = deadletter.Filter{
		Key: form.Get("key"), Type: form.Get("type"), Reason: form.Get("reason"), Cause: form.Get("cause"),
		Verdict: form.Get("verdict"), Unreadable: form.Get("unreadable") == "true",
	}
	for name, field := range map[string]*time.Time{"since": &f.Since, "until": &f.Until} {
		if form.Get(name) == "" {
			continue
		}
		if *field, err = time.Parse(inputTime, form.Get(name)); err != nil {
			return f, invalid(name + " must be a UTC time such as " + inputTime)
		}
	}
	return f, nil
}

func (s *Server) deadLetters(w http.ResponseWriter, r *http.Request) {
	form := r.URL.Query()
	data := deadLettersPage{Done: form.Get("done"), Did: messageConfirmations[form.Get("did")], To: form.Get("to"), Query: form, Verdicts: deadletter.Verdicts()}
	for _, name := range []string{"done", "did", "to"} {
		form.Del(name)
	}
	data.Source = form.Get("source")
	data.layout = s.layout(r, cmp.Or(data.Source, "Dead letters"), sectionOf(data.Source))
	source, err := s.source(r, data.Source)
	filter, filterErr := parseFilter(form)
	var page []tasks.Letter
	var next string
	if data.Filter, err = filter, cmp.Or(err, filterErr); err == nil {
		limit, _ := strconv.Atoi(form.Get("limit"))
		page, next, err = source.DeadLetters(r.Context(), filter, form.Get("from"), min(cmp.Or(max(limit, 0), queuePageSize), deadletter.MaxPage))
		data.DeadLetters = rowsOf(strings.ToLower(data.Source), page)
	}
	if filter.Verdict = ""; err == nil {
		data.Groups, err = source.Groups(r.Context(), filter)
	}
	if err != nil {
		s.renderError(w, r, data.Section, err)
		return
	}
	if queue, ok := source.(*queues.Source); ok && !data.Filtered() && form.Get("from") == "" {
		data.Unfinished = s.board.Unfinished(r.Context(), queue)
	}
	if next != "" {
		form.Set("from", next)
		data.Next = deadLettersPath + "?" + form.Encode()
	}
	s.render(w, r, http.StatusOK, "letters.html", data)
}
