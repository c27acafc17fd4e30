package cosmos

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"

	"oneeffect/internal/message"
)

// translate maps an operation's error to a sentinel such as message.ErrNotFound. An error response is included
// only as text, so that no status code or SDK error type reaches the caller.
func (o *operation) translate(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, message.ErrRefused) {
		return fmt.Errorf("%s: %w", o, err) // already translated
	}
	kind, cause := message.ErrTransient, err
	if rolledBack, ok := errors.AsType[batchError](err); ok {
		kind = classify(rolledBack.status, "")
	} else if response, ok := errors.AsType[*azcore.ResponseError](err); ok {
		kind, cause = classify(response.StatusCode, substatus(response)), errors.New(brief(response))
	}
	if o.status == http.StatusTooManyRequests {
		cause = fmt.Errorf("%w %d times (429): raise the throughput or lower the concurrency: %w", ErrThrottled, o.throttled, cause)
	}
	switch o.status {
	case http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusInternalServerError, http.StatusNotImplemented:
		cause = unsupportedError{cause}
	}
	switch {
	case o.lost:
		kind = message.ErrUnknown
	case o.create && errors.Is(kind, message.ErrNotFound):
		kind = ErrNoContainer
	case !o.reached && !errors.Is(kind, message.ErrTransient) && !errors.Is(kind, message.ErrRefused):
		// The SDK failed to read the account's metadata, and never sent the operation's request. So a status such as
		// 404 says nothing about the item.
		kind = message.ErrRefused
	}
	return fmt.Errorf("%s: %w: %w", o, kind, cause)
}

// batchError is the status of the operation that caused a batch to roll back.
type batchError struct{ status int }

func (r batchError) Error() string { return fmt.Sprintf("%d %s", r.status, http.StatusText(r.status)) }

// Substatus codes.
const (
	writeForbidden     = "3"    // with 403: the write region is changing
	accountNotFound    = "1008" // with 403: also returned while the account's regions change
	partitionFull      = "1014" // with 403: the logical partition has reached its size limit
	metadataDenied     = "5301" // with 403: the identity has no role that allows the metadata request
	dataDenied         = "5302" // with 403: the identity has no role that allows the data request
	sessionUnavailable = "1002" // with 404: no replica has reached the session token
	ownerNotFound      = "1003" // with 404: no such container, or no such database
)

// classify maps a status to an error. After an ambiguous status, such as 408 or 5xx, the request may have been
// applied. translate then replaces this error with message.ErrUnknown.
func classify(status int, substatus string) error {
	switch status {
	case http.StatusConflict:
		return message.ErrExists
	case http.StatusPreconditionFailed:
		return message.ErrConflict
	case http.StatusNotFound:
		switch substatus {
		case sessionUnavailable:
			return message.ErrTransient
		case ownerNotFound:
			return ErrNoContainer
		}
		return message.ErrNotFound
	case http.StatusUnauthorized:
		return errUnauthenticated
	case http.StatusForbidden:
		switch substatus {
		case writeForbidden, accountNotFound:
			return message.ErrTransient
		case metadataDenied, dataDenied:
			return errNoRole
		}
		return message.ErrRefused
	case http.StatusTooManyRequests, statusRetryWith, http.StatusRequestTimeout, http.StatusGone, http.StatusFailedDependency:
		return message.ErrTransient
	}
	if status >= 500 {
		return message.ErrTransient
	}
	return message.ErrRefused
}

// isResult reports whether err means that an item is missing, exists or has changed. Such an error shows that the
// database is working.
func isResult(err error) bool {
	return errors.Is(err, message.ErrNotFound) || errors.Is(err, message.ErrExists) || errors.Is(err, message.ErrConflict)
}

// statusRetryWith is the response to a write that collided with another on the same item.
const statusRetryWith = 449

// Errors with a known fix.
var (
	ErrNoContainer     = fmt.Errorf("%w: the container or its database does not exist: create it", message.ErrRefused)
	errUnauthenticated = fmt.Errorf("%w: authentication failed: correct COSMOS_KEY, or use an Entra ID identity that the account trusts", message.ErrRefused)
	errNoRole          = fmt.Errorf("%w: grant this identity the role Cosmos DB Built-in Data Contributor on the account", message.ErrRefused)
)

func substatus(response *azcore.ResponseError) string {
	if response.RawResponse == nil {
		return ""
	}
	return response.RawResponse.Header.Get(headerSubstatus)
}

// maxCause limits how much of Cosmos DB's error message an error includes.
const maxCause = 240

// errorBodies serialises the calls of errorBody, in which runtime.Payload modifies the response. A response can be
// shared: if the SDK fails to read the account's metadata, every operation that waited for it gets the same error.
var errorBodies sync.Mutex

func errorBody(response *azcore.ResponseError) ([]byte, error) {
	errorBodies.Lock()
	defer errorBodies.Unlock()
	return runtime.Payload(response.RawResponse)
}

// brief reduces the SDK's multi-line error to one line.
func brief(response *azcore.ResponseError) string {
	text := fmt.Sprintf("%d %s", response.StatusCode, http.StatusText(response.StatusCode))
	if response.RawResponse == nil {
		return text
	}
	var decoded struct {
		Message string `json:"message"`
	}
	if body, err := errorBody(response); err == nil && json.Unmarshal(body, &decoded) == nil && decoded.Message != "" {
		line := strings.Join(strings.Fields(decoded.Message), " ")
		text += ": " + strings.ToValidUTF8(line[:min(len(line), maxCause)], "")
	}
	if activity := response.RawResponse.Header.Get(headerActivity); activity != "" {
		text += " (activity " + activity + ")"
	}
	return text
}

// ErrThrottled means that the last response to an operation was 429.
var ErrThrottled = errors.New("throttled")

// ThrottledAdvice is the cause and the fix that commands print for a 429.
const ThrottledAdvice = "Cosmos DB is throttled: raise its throughput, or wait"
