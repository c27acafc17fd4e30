package dashboard

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/ui/api"
)

const messagePath = "/message"

// messagePage is the page of one dead letter of an existing queue.
type messagePage struct {
	layout
	Source     string
	Task       task
	Message    deadletter.Message
	Properties []queues.Property
}

func messageAddress(action, source, id string) string {
	return strings.TrimSuffix(messagePath+"/"+action, "/") + "?" + url.Values{"source": {source}, "id": {id}}.Encode()
}

func findAddress(key string) string { return findPath + "?" + url.Values{"key": {key}}.Encode() }

// queueTask returns the dashboard's view of a task of an existing queue.
func queueTask(source *queues.Source, situation advice.Situation) task {
	from := source.From
	from.RetryQueue = ""
	t, m := task{Situation: situation, sourceFlags: from.Flags()}, situation.Letter
	t.target = func(s advice.Step) (string, []field) {
		switch {
		case s.Letters != nil && !situation.IsAboutTask(s), s.Do == advice.Show && s.Letters != nil:
			return messageAddress("", source.Name(), s.Letters[0]), nil
		case s.Do == advice.Show:
			return findAddress(cmp.Or(s.Task, situation.Key)), nil
		case s.Do == advice.List:
			return findAddress(situation.Key) + "&letters=all", nil
		case s.Do == advice.Resume, s.Do == advice.Pause:
			return sourcesPath + "/" + pathOf(s), []field{{"type", situation.Type}}
		case s.Early:
			return findPath + "/cancel?" + url.Values{"source": {source.Name()}, "key": {s.Task}, "early": {"yes"}}.Encode(), []field{{"nonce", rand.Text()}}
		case s.Do == advice.Cancel, s.NoLetter, pathOf(s) == "signal":
			return findPath + "/" + pathOf(s) + "?" + url.Values{"source": {source.Name()}, "key": {situation.Key}, "claim": {situation.ID}}.Encode(), []field{{"nonce", rand.Text()}}
		case pathOf(s) == "", m == nil, m.ID == "":
			return "", nil
		}
		return messageAddress(pathOf(s), source.Name(), m.ID), []field{{"version", m.Version()}, {"nonce", rand.Text()}, {"taskKey", m.Key()}}
	}
	if t.Stored != nil {
		t.Labels, t.AllChildren = taskLabels{source.Name(), situation.Labels}, childrenPath+"?"+url.Values{"source": {source.Name()}, "claim": {t.ID}}.Encode()
	}
	if m == nil || m.ID == "" {
		return t
	}
	t.Body = showBody(m.Dead, messageAddress("body", source.Name(), m.ID))
	if err := m.Repairable(); err != nil {
		t.CannotRepair = err.Error()
	} else if text, readable := queues.ReadableBody(m.Dead); !readable || len(text) > maxEditable {
		t.CannotRepair, t.Offers.Repair = "a form cannot hold a binary or very large body", false
	}
	return t
}

// readMessage returns the dead letter that the query parameters "source" and "id" select.
func (s *Server) readMessage(r *http.Request) (*queues.Source, deadletter.Message, error) {
	source, err := s.queue(r, r.URL.Query().Get("source"))
	if err != nil {
		return source, deadletter.Message{}, err
	}
	m, err := source.Get(r.Context(), r.URL.Query().Get("id"))
	return source, m, err
}

// showMessage reads the dead letter that the URL names and renders its page, with a rejected form's error, if any.
func (s *Server) showMessage(w http.ResponseWriter, r *http.Request, rejected rejectedForm) {
	if s.showOnlyError(w, r, sourcesPath, rejected) {
		return
	}
	source, m, err := s.readMessage(r)
	if err != nil && rejected.status() == http.StatusNotFound { // the dead letter is gone, so search for its task
		rejected.problem = stale(http.StatusNotFound)
		s.find(w, r, rejected)
		return
	}
	if err != nil {
		s.renderError(w, r, sourcesPath, err)
		return
	}
	data := messagePage{
		layout: s.layout(r, rowOf(source.Name(), queues.LetterOf(m)).Name, sourcesPath), Source: source.Name(),
		Task: queueTask(source, advice.Of(source.DescribeLetter(r.Context(), m))), Message: m, Properties: queues.Properties(m.Dead),
	}
	// To draw a claim that a worker holds, the diagram needs the claim's age, which is not available here.
	if stored := data.Task.Stored; stored != nil && (stored.Claim.Status.Name() != string(tasks.Running) || stored.Claim.Released) {
		data.Task.Timeline = drawTimeline(tasks.TimelineOfClaim(*stored))
	}
	data.Problem, data.Task.CanOperate, data.Task.rejected = rejected.problem, data.CanOperate, rejected
	s.render(w, r, rejected.status(), "message.html", data)
}

// downloadBody responds with a message's unmodified body, as a file download that no browser renders.
func (s *Server) downloadBody(w http.ResponseWriter, r *http.Request) {
	_, m, err := s.readMessage(r)
	if err != nil {
		s.renderError(w, r, sourcesPath, err)
		return
	}
	setSecurityHeaders(w.Header())
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", fmt.Sprintf(`attachment; filename="message-%d.bin"`, m.Sequence))
	_, _ = w.Write(m.Body) // the client may have disconnected
}

const canStillRun = "the task can still run, as after a resend: only a cancel stops it"

// messageConfirmations has the success message of each action on a dead letter of an existing queue.
var messageConfirmations = map[string]string{
	"replay":           "The message was sent to the worker again.",
	"repair":           "The repaired message was sent to the worker.",
	"resolve":          "Resolved as applied. A worker does any remaining steps.",
	"discard":          "Dead letter discarded.",
	"discard-runnable": "Dead letter discarded. " + sentence(canStillRun),
}

// submitMessage handles a form about one dead letter of an existing queue.
func (s *Server) submitMessage(w http.ResponseWriter, r *http.Request) {
	a, err := s.submit(w, r, func(r *http.Request, c *change) error {
		source, m, err := s.readMessage(r)
		if c.source, c.queue, c.letter, c.version = source, source, &m, r.PostForm.Get("version"); err == nil && c.version == "" {
			return errIncomplete
		}
		return err
	})
	if err != nil {
		s.showMessage(w, r, s.rejected(r, err))
		return
	}
	query := url.Values{"source": {r.URL.Query().Get("source")}, "did": {a.confirmation}}
	if api.PrincipalOf(r.Context()).May(api.Read) {
		query.Set("to", a.key)
	}
	http.Redirect(w, r, deadLettersPath+"?"+query.Encode(), http.StatusSeeOther)
}
