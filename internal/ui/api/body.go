package api

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/semaphore"
	"golang.org/x/text/encoding/charmap"

	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/tasks/deadletter"
)

// checkContentType rejects a body that is declared as anything but JSON in a known charset.
func checkContentType(r *http.Request) error {
	if r.Method != http.MethodPost && r.Method != http.MethodDelete {
		return nil
	}
	if coding := r.Header.Get("Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		return problem{NotJSON, "the body is encoded as " + strconv.QuoteToASCII(coding) + ": send it uncompressed"}
	}
	switch charsetOf(r) {
	case "", "utf-8", "utf8", "us-ascii", "utf-16", "iso-8859-1":
		if declared := r.Header.Get("Content-Type"); declared == "" || message.IsJSON(declared) {
			return nil
		}
	}
	return problem{NotJSON, "the body is " + strconv.QuoteToASCII(r.Header.Get("Content-Type")) + ": send application/json in UTF-8"}
}

func charsetOf(r *http.Request) string {
	_, parameters, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // a malformed header yields no charset
	return strings.ToLower(parameters["charset"])
}

// timeout is an error that can report whether it is a timeout, as a net.Error does.
type timeout interface {
	error
	Timeout() bool
}

// readBody decodes a request body. The parameter form describes the expected fields, for error messages.
func readBody(r *http.Request, into any, form string, required bool) error {
	text, err := readText(r)
	if err != nil || len(text) == 0 && !required {
		return err
	}
	return decodeBody(text, into, form)
}

// readText returns the request body as UTF-8.
func readText(r *http.Request) ([]byte, error) {
	var buffer bytes.Buffer
	buffer.Grow(int(max(r.ContentLength, 0)) + bytes.MinRead) // limitBody has checked the length
	if _, err := buffer.ReadFrom(r.Body); err != nil {
		return nil, readProblem(err)
	}
	body := message.UTF8(buffer.Bytes())
	if !utf8.Valid(body) && charsetOf(r) == "iso-8859-1" {
		return charmap.ISO8859_1.NewDecoder().Bytes(buffer.Bytes())
	}
	return body, nil
}

func readProblem(err error) problem {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return problem{BodyTooLarge, fmt.Sprintf("the body has more than %d bytes: split the request, or store the data elsewhere and send a reference", tooLarge.Limit)}
	}
	if netErr, ok := errors.AsType[timeout](err); ok && netErr.Timeout() { // the server's ReadTimeout has passed
		return problem{SlowBody, "the body did not arrive in time: send the request again"}
	}
	return problem{InvalidRequest, "the body is incomplete: send the request again"}
}

func decodeBody(text []byte, into any, form string) error {
	if err := message.Decode(text, into, json.RejectUnknownMembers(true)); err != nil {
		return decodeProblem(err, form)
	}
	return nil
}

// decodeProblem describes an error from decoding a request body in terms of JSON fields instead of Go types.
func decodeProblem(err error, form string) problem {
	if empty, ok := errors.AsType[deadletter.EmptyFieldError](err); ok {
		return problem{InvalidRequest, empty.Error()}
	}
	cause := err.Error()
	if mismatch, ok := errors.AsType[*json.SemanticError](err); ok {
		switch name := mismatch.JSONPointer.LastToken(); {
		case errors.Is(err, json.ErrUnknownName):
			cause = fmt.Sprintf("unknown field %.64q", name)
			for known := range strings.SplitSeq(form, `"`) {
				if known != name && strings.EqualFold(known, strings.ReplaceAll(name, "_", "")) {
					return problem{InvalidRequest, fmt.Sprintf("%s: field names are case-sensitive, write %q", cause, known)}
				}
			}
		case mismatch.JSONPointer == "":
			cause = "it is not a JSON object"
		default:
			cause = fmt.Sprintf("the value at %q has the wrong type or format", mismatch.JSONPointer)
		}
	}
	return problem{InvalidRequest, fmt.Sprintf("the body is not %s: %s", form, cause)}
}

// jsonAnyText replaces invalid UTF-8 instead of failing, because an error may quote a caller's bytes.
var jsonAnyText = jsontext.AllowInvalidUTF8(true)

func writeJSON(w http.ResponseWriter, status int, v any) error {
	body, err := json.Marshal(v, jsonAnyText)
	if err != nil {
		return fmt.Errorf("%w: write JSON: %w", message.ErrRefused, err)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client has disconnected
	_, _ = io.WriteString(w, "\n")
	return nil
}

// DefaultRequestBytes limits the total size of the request bodies that are processed at once. Each byte is
// copied several times on its way to Cosmos DB and Service Bus.
const DefaultRequestBytes = 6 << 20

const (
	maxBody = 1 << 20
	// Bodies up to smallBody do not count towards the limit on request bytes in progress, so that operator actions work
	// during an overload.
	smallBody  = 8 << 10
	budgetWait = 500 * time.Millisecond
)

// bodyBudget is the total size that the request bodies in progress may have.
type bodyBudget struct {
	*semaphore.Weighted
	total int64
}

func newBodyBudget(total int) bodyBudget {
	return bodyBudget{semaphore.NewWeighted(int64(total)), int64(total)}
}

// limitBody limits the size of each request body, and the total size of the bodies of all requests in progress.
func (b bodyBudget) limitBody(limit int64, next handlerFunc) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		r = r.WithContext(orchestrator.WithRequestStart(r.Context()))
		r.Body = http.MaxBytesReader(w, r.Body, limit)
		size, err := bodySize(r, limit)
		if err != nil {
			return readProblem(err)
		}
		if size > smallBody {
			// The semaphore holds only b.total, so a larger body could never acquire its full size.
			// Such a body acquires the whole semaphore instead, and no other large request runs at the same time.
			size = min(size, b.total)
			ctx, cancel := context.WithTimeout(r.Context(), budgetWait)
			defer cancel()
			if err := b.Acquire(ctx, size); err != nil {
				drain(r)
				return problem{Unavailable, "too many large requests are in progress (-max-request-bytes): retry the request"}
			}
			defer b.Release(size)
		}
		return next(w, r)
	}
}

// bodySize returns the most bytes that the body can have.
func bodySize(r *http.Request, limit int64) (int64, error) {
	if r.ContentLength > limit {
		drain(r)
		return 0, &http.MaxBytesError{Limit: limit}
	}
	if r.ContentLength >= 0 {
		return r.ContentLength, nil
	}
	head, err := io.ReadAll(io.LimitReader(r.Body, smallBody+1))
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(head), r.Body))
	if len(head) > smallBody {
		return limit, err
	}
	return int64(len(head)), err
}

// drain discards a rejected body. Many clients read the response only after sending
// everything, and would otherwise see a reset connection.
func drain(r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }

// writeResult responds with v, unless err is set.
func writeResult(w http.ResponseWriter, v any, err error) error {
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, v)
}
