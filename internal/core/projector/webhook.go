package projector

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"oneeffect/internal/core/observe"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
)

// Webhooks applies the changes that other systems send over HTTP.
type Webhooks struct {
	Recorder *receipt.Recorder
	Secrets  map[string][][]byte // the signing secrets of each sender; several while a secret is being rotated
	MaxBody  int64               // bytes
	Timeout  time.Duration       // limits the recording of one webhook
	Slots    chan struct{}       // its capacity limits concurrent webhooks
	Counters *Counters
	Log      *slog.Logger
}

// response is the body of a 200 response to a webhook. The webhook's sender need not retry after it.
type response struct {
	Result    string        `json:"result"` // applied, duplicate or stale
	Class     receipt.Class `json:"class"`
	RequestID string        `json:"requestId"`
	Resource  string        `json:"resource"`
	Version   int64         `json:"version"`
	Found     int64         `json:"found"` // the resource's version before the request, or 0 if it was new
}

var results = map[receipt.Class]string{receipt.Applied: "applied", receipt.Duplicate: "duplicate", receipt.Stale: "stale"}

// Handler serves POST /webhooks/{source}.
func (h *Webhooks) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /webhooks/{source}", h.serve)
	return mux
}

func (h *Webhooks) serve(w http.ResponseWriter, r *http.Request) {
	select {
	case h.Slots <- struct{}{}:
		defer func() { <-h.Slots }()
	default:
		unavailable(w, "too many concurrent webhooks: retry later")
		return
	}
	source := r.PathValue("source")
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, h.MaxBody))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		problem(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("the body exceeds the limit of %d bytes", h.MaxBody))
		return
	}
	if err != nil {
		problem(w, http.StatusBadRequest, "the body is incomplete: send the request again")
		return
	}
	if !verify(h.Secrets[source], r.Header.Get(HeaderTimestamp), r.Header.Get(HeaderSignature), body, time.Now()) {
		h.Log.LogAttrs(r.Context(), slog.LevelWarn, "webhook authentication failed", slog.String("source", sanitize(source)), slog.String("reason", "signature"))
		problem(w, http.StatusUnauthorized, "unknown source, invalid signature, or timestamp not within five minutes: sign each attempt with the current time")
		return
	}
	change, err := message.ParseChange(body)
	var event receipt.Event
	if err == nil {
		event, err = receipt.FromWebhook(source, change)
	}
	if err != nil {
		h.Log.LogAttrs(r.Context(), slog.LevelWarn, "webhook rejected as invalid", slog.String("source", source), slog.Any("err", err))
		problem(w, http.StatusBadRequest, err.Error())
		return
	}
	h.record(w, r, change, event)
}

// record applies the change and responds. It finishes even if the sender disconnects.
func (h *Webhooks) record(w http.ResponseWriter, r *http.Request, change message.Change, event receipt.Event) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), h.Timeout)
	defer cancel()
	delivery := sanitize(r.Header.Get(HeaderDelivery))
	d, err := h.Recorder.Record(ctx, event, receipt.Delivery{ID: delivery, Trace: observe.LinkTarget(ctx)})
	report(ctx, h.Log, h.Counters, WebhookSource, event, d, err, slog.String("attempt", delivery))
	switch _, refused := errors.AsType[*receipt.Rejection](err); {
	case refused:
		problem(w, http.StatusUnprocessableEntity, "Cosmos DB cannot store this change, so nothing was changed and sending it again will not help")
	case err != nil:
		unavailable(w, "could not confirm the write to Cosmos DB: send it again with the same requestId")
	case d.Class == receipt.Conflict:
		problem(w, http.StatusConflict, "this requestId was used for other content; nothing was changed")
	default:
		write(w, http.StatusOK, "application/json", response{
			Result: results[d.Class], Class: d.Class, RequestID: change.RequestID,
			Resource: change.Resource, Version: d.Receipt.Version, Found: d.Receipt.Found,
		})
	}
}

// maxName limits the length of a sender-supplied name that is stored or logged.
const maxName = 128

// sanitize returns the first maxName printable ASCII characters of name.
func sanitize(name string) string {
	kept := make([]byte, 0, min(len(name), maxName))
	for i := 0; i < len(name) && len(kept) < maxName; i++ {
		if ' ' <= name[i] && name[i] <= '~' {
			kept = append(kept, name[i])
		}
	}
	return string(kept)
}

// retryAfter is the Retry-After of a 503, in seconds.
const retryAfter = "2"

func unavailable(w http.ResponseWriter, detail string) {
	w.Header().Set("Retry-After", retryAfter)
	problem(w, http.StatusServiceUnavailable, detail)
}

// problem responds with a problem document (RFC 9457).
func problem(w http.ResponseWriter, status int, detail string) {
	write(w, status, "application/problem+json", struct {
		Title  string `json:"title"`
		Status int    `json:"status"`
		Detail string `json:"detail"`
	}{http.StatusText(status), status, detail})
}

func write(w http.ResponseWriter, status int, contentType string, body any) {
	text, err := json.Marshal(body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = w.Write(append(text, '\n'))
}
