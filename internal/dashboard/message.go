package dashboard

import (
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"oneeffect/internal/deadletter"
	"oneeffect/internal/delivery"
	"oneeffect/internal/standalone"

	"github.com/go-json-experiment/json/jsontext"
)

const messagePath = "/message"

// How much of a body a page shows, in bytes. The download has all of it.
const (
	maxShownText   = 64 << 10
	maxShownBinary = 1 << 10
	maxEditable    = 1 << 20
)

// messagePage is the page of one dead letter of an existing queue.
type messagePage struct {
	layout
	Source       string
	Message      deadletter.Message
	Body         shownBody
	Properties   []standalone.Property
	Permits      deadletter.Permits
	Editable     string // the body, if it can be repaired
	CannotRepair string
	CannotSend   string // why no action can send the message
	Rejected     string // the action that was rejected
	form         url.Values
}

type shownBody struct {
	Text              string
	Binary, Truncated bool
}

func showBody(dead delivery.Dead) shownBody {
	text, readable := standalone.ReadableBody(dead)
	switch {
	case !readable:
		return shownBody{hex.Dump(dead.Body[:min(len(dead.Body), maxShownBinary)]), true, len(dead.Body) > maxShownBinary}
	case len(text) > maxShownText:
		return shownBody{Text: strings.ToValidUTF8(text[:maxShownText], ""), Truncated: true}
	case len(text) <= maxPayload:
		text, _ = pretty(jsontext.Value(text))
	}
	return shownBody{Text: text}
}

func messageAddress(action, source, id string) string {
	return strings.TrimSuffix(messagePath+"/"+action, "/") + "?" + url.Values{"source": {source}, "id": {id}}.Encode()
}

// Address is where an action on this message is requested.
func (p messagePage) Address(action string) string {
	return messageAddress(action, p.Source, p.Message.ID)
}

// FormValue returns what the user entered in a rejected form, so that it need not be retyped.
func (p messagePage) FormValue(action, field string) string {
	if p.Rejected != action {
		return ""
	}
	return p.form.Get(field)
}

// formFields are what every form on the page has.
type formFields struct{ Version, Nonce, Reason string }

// Fields returns those of an action's form.
func (p messagePage) Fields(action string) formFields {
	return formFields{p.Message.Version(), p.Nonce(), p.FormValue(action, "reason")}
}

// readMessage returns the dead letter that the address of r names.
func (s *Server) readMessage(r *http.Request) (Source, deadletter.Message, error) {
	source, err := s.source(r, r.URL.Query().Get("source"))
	if err != nil {
		return source, deadletter.Message{}, err
	}
	m, err := source.Get(r.Context(), r.URL.Query().Get("id"))
	return source, m, queueProblem(err)
}

// showMessage renders the current message, with the error of a rejected form, if any.
func (s *Server) showMessage(w http.ResponseWriter, r *http.Request, rejected rejectedForm) {
	if s.showOnlyError(w, r, sourcesPath, rejected) {
		return
	}
	source, m, err := s.readMessage(r)
	if err != nil {
		s.renderError(w, r, sourcesPath, err)
		return
	}
	data := messagePage{
		layout: s.layout(r, messageRow(source.Name, m).Name, sourcesPath), Source: source.Name, Message: m, Body: showBody(m.Dead),
		Properties: standalone.Properties(m.Dead), Permits: m.Permits(), Rejected: rejected.action, form: rejected.form,
	}
	text, readable := standalone.ReadableBody(m.Dead)
	unsendable := source.CheckReplay(standalone.Action{}, deadletter.ReplayOptions{})
	switch err := m.Repairable(); {
	case unsendable != nil:
		data.CannotSend, data.Permits.Replay = s.problemOf(r, queueProblem(unsendable)).Detail, false
	case err != nil:
		data.CannotRepair = err.Error()
	case !readable || len(text) > maxEditable:
		data.CannotRepair = "a form cannot hold a binary or very large body"
	default:
		data.Editable = text
	}
	status := http.StatusOK
	if data.Problem = rejected.problem; data.Problem != nil {
		status = data.Problem.Status
	}
	s.render(w, r, status, "message.html", data)
}

// downloadBody sends the body as it is in the queue, as a file that no browser renders.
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
