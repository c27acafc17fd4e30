package dashboard

import (
	"maps"
	"net/http"
	"net/url"
	"time"

	"oneeffect/internal/api"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/execution"
)

const (
	deadLettersPath = "/dead-letters"
	inputTime       = "2006-01-02T15:04" // the format of <input type="datetime-local">
)

type deadLettersPage struct {
	layout
	Query       url.Values
	Filter      deadletter.Filter
	Verdicts    []deadletter.Verdict
	Groups      deadletter.Summary
	DeadLetters []deadLetterRow
	Next        string
	Done        string // the execution that was replayed
}

// Link is the address of a group's messages, within the current filter.
func (p deadLettersPage) Link(group deadletter.Filter) string {
	query := maps.Clone(p.Query)
	query.Del("from")
	query.Del("done")
	query.Set("type", group.Type)
	query.Set("reason", group.Reason)
	query.Set("cause", group.Cause)
	if group.Unreadable {
		query.Set("unreadable", "true")
	}
	return deadLettersPath + "?" + query.Encode()
}

// Within narrows a group to the current filter.
func (p deadLettersPage) Within(group deadletter.Filter) deadletter.Filter {
	group.Verdict, group.Since, group.Until = p.Filter.Verdict, p.Filter.Since, p.Filter.Until
	return group
}

type deadLetterRow struct{ deadletter.Task }

// CanReplay reports whether the row offers a replay.
func (l deadLetterRow) CanReplay() bool { return l.Verdict == deadletter.Safe || l.Unknown() }

// Unknown reports whether a replay needs the operator's assertion.
func (l deadLetterRow) Unknown() bool {
	return l.Verdict == deadletter.OutcomeUnknown && l.Status == execution.Failed
}

// Only selects this message alone.
func (l deadLetterRow) Only() deadletter.Filter {
	return deadletter.Filter{Sequences: []int64{l.Sequence}}
}

// parseFilter converts the filter form to the API's filter and query.
func parseFilter(form url.Values) (deadletter.Filter, url.Values, error) {
	f := deadletter.Filter{
		Type: form.Get("type"), Reason: form.Get("reason"), Cause: form.Get("cause"),
		Verdict: deadletter.Verdict(form.Get("verdict")), Unreadable: form.Get("unreadable") == "true",
	}
	query := url.Values{}
	for _, name := range []string{"from", "limit", "type", "reason", "cause", "verdict"} {
		if value := form.Get(name); value != "" {
			query.Set(name, value)
		}
	}
	if f.Unreadable {
		query.Set("unreadable", "true")
	}
	for name, field := range map[string]*time.Time{"since": &f.Since, "until": &f.Until} {
		if form.Get(name) == "" {
			continue
		}
		at, err := time.Parse(inputTime, form.Get(name))
		if err != nil {
			return f, nil, invalid(name + " must be a UTC time such as " + inputTime)
		}
		*field = at
		query.Set(name, at.Format(time.RFC3339))
	}
	return f, query, nil
}

func (s *Server) deadLetters(w http.ResponseWriter, r *http.Request) {
	form := r.URL.Query()
	filter, query, err := parseFilter(form)
	data := deadLettersPage{layout: s.layout(r, "Dead letters", deadLettersPath), Done: form.Get("done"), Query: maps.Clone(form), Filter: filter}
	data.Verdicts = []deadletter.Verdict{
		deadletter.Safe, deadletter.OutcomeUnknown, deadletter.RejectionStored, deadletter.HandlerChanged,
		deadletter.AlreadyDone, deadletter.HorizonExpired, deadletter.PayloadConflict, deadletter.Inert,
	}
	var list api.DeadLetterPage
	if err == nil {
		err = s.get(r, "/v1/dead-letters?"+query.Encode(), &list)
	}
	if err == nil {
		for _, name := range []string{"from", "limit", "verdict"} {
			query.Del(name)
		}
		err = s.get(r, "/v1/dead-letters/groups?"+query.Encode(), &data.Groups)
	}
	if err != nil {
		s.renderError(w, r, deadLettersPath, err)
		return
	}
	for _, l := range list.DeadLetters {
		data.DeadLetters = append(data.DeadLetters, deadLetterRow{l})
	}
	if next, err := url.Parse(list.Next); err == nil && list.Next != "" {
		form.Set("from", next.Query().Get("from"))
		form.Del("done")
		data.Next = deadLettersPath + "?" + form.Encode()
	}
	s.render(w, r, http.StatusOK, "letters.html", data)
}
