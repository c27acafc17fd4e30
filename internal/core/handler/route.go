package handler

import (
	"cmp"
	"crypto/sha256"
	"net/url"
	"strings"
	"uuid"

	"oneeffect/internal/message"
)

// KeyForm is how an idempotency key is written.
type KeyForm string

// The forms in which an idempotency key can be sent.
const (
	Bare   KeyForm = "bare"
	Quoted KeyForm = "quoted" // an RFC 8941 string, as in the IETF draft of Idempotency-Key
	UUID   KeyForm = "uuid"   // derived from the key
	Hashed KeyForm = "hashed" // a hash of the key, used as the MessageID when a workflow sends a message
)

// Write returns key in the form f, or "" for an unknown form. Its results must never change between releases,
// because a retry must send the same key.
func (f KeyForm) Write(key string) string {
	switch f {
	case Bare:
		return key
	case Quoted:
		return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(key) + `"`
	case UUID:
		b := sha256.Sum256([]byte("oneeffect:" + key))
		b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80 // marked as version 4, which payment APIs require
		return uuid.UUID(b[:16]).String()
	case Hashed:
		return message.DeriveID(key)
	}
	return ""
}

// Sent records which downstream a call went to, and with which idempotency key.
type Sent struct {
	// Key is the idempotency key as the downstream received it. A non-idempotent call usually has none.
	Key string `json:"key,omitzero"`
	// KeyIn is what carried Key: a header's name, "body field /NAME" or "MessageID". If it is
	// empty, the handler was given Key and decided how to send it.
	KeyIn string `json:"keyIn,omitzero"`
	// Downstream is where the call went. It is an HTTP method and URL, without secrets or payload values. For a Go
	// handler it is the host that was called, and for a sent message it is the queue or topic.
	Downstream string `json:"downstream,omitzero"`
}

// KeyInMessageID is Sent.KeyIn of a step that sends a message. Its Sent.Downstream is then the queue or topic.
const KeyInMessageID = "MessageID"

// Route is what is known about a step's call before it is made. The claim stores it, so that an operator can
// look for the call if the worker dies. Its host also shows whether the step has moved.
type Route struct {
	Sent         // Sent.Key is set only if it cannot be derived from the idempotency key and Form
	Form KeyForm `json:"form,omitzero"` // the format in which the idempotency key is sent, such as quoted or as a UUID
}

// With returns the description of a call that uses this route and the given idempotency key.
func (r Route) With(key string) Sent {
	if r.Form != "" {
		r.Key = r.Form.Write(key)
	}
	return r.Sent
}

// Observed returns the downstream and key of a call, preferring those that its outcome o reports. The result is
// zero if nothing was sent.
func (r Route) Observed(key string, o Outcome) Sent {
	if o.Cause == NotSent {
		return Sent{}
	}
	sent := r.With(key)
	if sent.Downstream = cmp.Or(o.Sent.Downstream, sent.Downstream); o.Sent.Key != "" {
		sent.Key, sent.KeyIn = o.Sent.Key, o.Sent.KeyIn
	}
	return StorableSent(sent)
}

// Length limits for a Sent that is stored in a claim: maxSentKey for its Key, and maxSentText for each other field. No
// key that a worker derives exceeds maxSentKey.
const (
	maxSentKey  = 255
	maxSentText = 160
)

// StorableSent shortens s to fit in a claim. It drops a key that is too long instead of truncating it, because
// an operator who searches the downstream for a truncated key may find nothing.
func StorableSent(s Sent) Sent {
	if len(s.Key) > maxSentKey || message.Line(s.Key) != s.Key {
		s.Key, s.KeyIn = "", ""
	}
	s.KeyIn, s.Downstream = message.Clip(s.KeyIn, maxSentText), message.Clip(s.Downstream, maxSentText)
	return s
}

// MaxPlaces limits how many places a claim stores for one step. A step with more is repeated anywhere.
const MaxPlaces = 16

// PlaceOf returns a short hash of a URL's host, port and path, and of any further parts.
func PlaceOf(u *url.URL, parts ...string) string {
	return message.PlanDigest(append([]string{hostPort(u), u.Path}, parts...)...)[:shortDigest]
}

// hostPort returns the host of an HTTP URL in lower case, with its port or its scheme's.
func hostPort(u *url.URL) string {
	port := "80"
	if u.Scheme == "https" {
		port = "443"
	}
	return strings.ToLower(u.Hostname()) + ":" + cmp.Or(u.Port(), port)
}

// Host returns the hostPort of a YAML step's route, or "" for any other.
func (r Route) Host() string {
	_, address, _ := strings.Cut(r.Downstream, " ")
	scheme, rest, _ := strings.Cut(address, "://")
	host, _, _ := strings.Cut(rest, "/")
	if host == "" || strings.Contains(host, "{") {
		return ""
	}
	return hostPort(&url.URL{Scheme: scheme, Host: host})
}

// Moved returns the outcome of a call that was not made to a downstream, because its earlier call went to another place.
func Moved(downstream string) Outcome {
	return Outcome{Kind: NotApplied, Cause: NotSent, Retry: Free, Moved: true, Sent: Sent{Downstream: downstream}, Report: Report{
		Description: "downstream call skipped: an earlier call may have been applied, and went to another host or path, or had another idempotency key",
	}}
}
