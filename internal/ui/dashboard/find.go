package dashboard

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/queues"
)

const (
	findPath       = "/find"
	findSignalPath = findPath + "/signal"
)

type findPage struct {
	layout
	Key      string
	Done     string   // the success message
	Warnings []string // what the operator must know about the search, or a cancel that has succeeded
	Waiting  []earlyCancel
	Results  []keyResult   // one for each source that has the key, or could not be searched
	Early    []earlySignal // forms to signal a workflow that has not started; shown if no source has the key
}

// keyResult is the result of searching one source for a business key.
type keyResult struct {
	letterTable
	Records []record
	Problem string

	AllLetters string // the address of the key's dead letters, if DeadLetters may lack some
	NextChild  int    // where the next page of the children whose name is the key starts; 0 on the last page

	Unsearched bool // only the oldest dead letters were searched
}

// record is one document that a search has found: a receipt, or a claim with a description of its task.
type record struct {
	queues.Found
	Task task
}

// find shows the claims, receipts and dead letters of a business key in every source, with
// the error of a rejected form, if any.
func (s *Server) find(w http.ResponseWriter, r *http.Request, rejected rejectedForm) {
	if s.showOnlyError(w, r, findPath, rejected) {
		return
	}
	query := r.URL.Query()
	data := findPage{layout: s.layout(r, "Search", findPath), Key: cmp.Or(query.Get("key"), rejected.form.Get("taskKey"))}
	data.Done = confirmations[query.Get("done")]
	var sources []*queues.Source
	if data.Key != "" {
		var err error
		if sources, err = s.opts.Queues.Sources(r.Context()); err != nil {
			s.renderError(w, r, findPath, err)
			return
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	if a := s.actions.finished(query.Get("action")); a != nil {
		data.Done, data.Warnings = cmp.Or(a.done, data.Done), slices.Clip(a.warnings)
	}
	for i, found := range searchKey(ctx, sources, data.Key, query) {
		result := s.resultOf(sources[i], found)
		result.layout = data.layout
		for i := range result.Records {
			t := &result.Records[i].Task
			if t.CanOperate = data.CanOperate; t.ID != "" && t.ID == query.Get("claim") {
				t.rejected = rejected
			}
		}
		if data.Results = append(data.Results, result); found.UnsearchedChildren {
			data.Warnings = append(data.Warnings, "in "+result.Source+", "+queues.UnsearchedChildren)
		}
	}
	data.Waiting = s.earlyCancels(ctx, sources, data, query.Get("source"), rejected)
	data.Results = slices.DeleteFunc(data.Results, keyResult.empty)
	for _, result := range data.Results {
		for _, r := range result.Records {
			if r.Claim != nil && r.Claim.Claim.ID == query.Get("cancelled") && r.Task.Status == tasks.Cancelled && (data.Done == "" || r.Task.Effect != "") {
				data.Done = "Task cancelled. What has been applied: " + r.Task.Applied()
			}
		}
	}
	if len(data.Results) == 0 && data.CanOperate && !queues.IsChildKey(strings.TrimSpace(data.Key)) {
		data.Early = earlySignals(sources, data.Key, query.Get("source"), rejected)
	}
	data.Problem = rejected.problem
	s.render(w, r, rejected.status(), "find.html", data)
}

// submitTask handles a form about a task of an existing queue, and returns the user to the task's page.
func (s *Server) submitTask(w http.ResponseWriter, r *http.Request) {
	a, err := s.submit(w, r, s.addressTask)
	if err != nil {
		s.find(w, r, s.rejected(r, err))
		return
	}
	result := url.Values{"key": {r.URL.Query().Get("key")}}
	if actionOf(r) == "erase" { // the key may no longer lead to the task
		result.Set("key", r.URL.Query().Get("claim"))
	}
	if a.done != "" || a.warnings != nil {
		result.Set("action", a.id())
	}
	if a.done == "" {
		result.Set("done", a.confirmation)
	} else if actionOf(r) == "cancel" {
		result.Set("cancelled", r.URL.Query().Get("claim"))
	}
	http.Redirect(w, r, findPath+"?"+result.Encode(), http.StatusSeeOther)
}

// addressTask reads the claim that a form is about, or the key of a message that has not arrived.
func (s *Server) addressTask(r *http.Request, c *change) (err error) {
	query, form := r.URL.Query(), r.PostForm
	c.queue, err = s.queue(r, query.Get("source"))
	if c.source, c.early = c.queue, query.Has("early"); !c.early {
		if c.task.ID = query.Get("claim"); message.CheckExecutionID(c.task.ID) != nil {
			return errIncomplete
		}
		return err
	}
	c.task = tasks.Ref{Key: query.Get("key"), MessageType: strings.TrimSpace(form.Get("messageType"))}
	if c.task.MessageType != "" && (form.Has("untyped") || strings.Trim(c.task.MessageType, `"'`) == "") {
		return invalid("either enter the message type without quotes, or leave it empty and select “The message has no type”")
	}
	c.task.Untyped = c.task.MessageType == "" && (form.Has("untyped") || form.Has("typeKnown"))
	return err
}

func (k keyResult) empty() bool { return len(k.Records)+len(k.DeadLetters) == 0 && k.Problem == "" }

// searchKey searches every source for a key. It reads all dead letters only on request, or if no task has the key.
func searchKey(ctx context.Context, sources []*queues.Source, key string, query url.Values) []queues.Matches {
	from, _ := strconv.Atoi(query.Get("from")) // 0 selects the first page
	found := make([]queues.Matches, len(sources))
	lookUp := func(allLetters bool) {
		_ = concurrency.ForEach(len(sources), maxReading, func(i int) error { // each result has its own error
			if found[i].Key == "" || found[i].UnsearchedLetters {
				found[i] = sources[i].Lookup(ctx, key, from, allLetters)
			}
			return nil
		})
	}
	lookUp(query.Has("letters"))
	if slices.ContainsFunc(found, func(m queues.Matches) bool { return len(m.Records)+len(m.Letters) > 0 }) {
		return found
	}
	if trimmed := strings.TrimSpace(key); trimmed != key && trimmed != "" { // a pasted key may have white space around it
		return searchKey(ctx, sources, trimmed, query)
	}
	lookUp(true)
	return found
}

// resultOf prepares what a source has under a key for the page.
func (s *Server) resultOf(source *queues.Source, m queues.Matches) keyResult {
	result := keyResult{NextChild: m.NextChild, Unsearched: m.UnsearchedLetters}
	result.Source, result.DeadLetters = source.Name(), rowsOf(source.Name(), m.Letters)
	if m.MoreLetters {
		result.AllLetters = deadLettersPath + "?" + url.Values{"source": {result.Source}, "key": {m.Key}}.Encode()
	}
	if m.Err != nil {
		result.Problem = m.Err.Error()
	}
	for _, match := range m.Records {
		r := record{Found: match.Found}
		if match.Claim != nil {
			match.Task.Letters.Lost = s.board.HasLost(source, &match.Claim.Claim)
			r.Task = queueTask(source, advice.Of(match.Task))
			r.Task.eraseAddress = findPath + "/erase?" + url.Values{"source": {result.Source}, "key": {m.Key}, "claim": {match.Task.ID}}.Encode()
			r.Task.Timeline = drawTimeline(tasks.TimelineOfClaim(*match.Claim))
		}
		if match.Message != nil {
			r.Task.Body = showBody(*match.Message, "")
		}
		result.Records = append(result.Records, r)
	}
	return result
}
