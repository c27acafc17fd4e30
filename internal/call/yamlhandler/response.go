package yamlhandler

import (
	"bytes"
	"crypto/sha256"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"math"
	"net/http"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// Limits of a response body, after decompression.
const (
	maxStored    = 64 << 10 // the largest body that is a result's value, unless a later step reads it
	maxEvaluated = 4 << 20  // the largest body that the handler's jq expressions can read
	maxDigested  = 8 << 20  // how many more bytes are read to hash a large body, after the search (see maxSearched)
	maxSearched  = 64 << 20 // how many bytes of a body are searched for the value that the step's "result" field selects
)

// response is an HTTP response whose body has been read.
type response struct {
	httpcall.Response
	err    error  // why Body is incomplete
	found  string // the part of the body that the JSON pointer in the step's "result" field selects
	digest string // the hash of a body that is too large to retain
	size   int    // the bytes of the body that were read
	needed bool   // a later step may read the body

	description string // text for errors that names the request and the response's status
	// unproven is the last YAML condition, such as response.rejected, that matched but was ignored, because a gateway
	// in front of the API may have written the response.
	unproven *condition
}

// bodyTooLarge is the error for a body that exceeds a size limit. Its value is that limit, in bytes.
type bodyTooLarge int

func (limit bodyTooLarge) Error() string {
	return fmt.Sprintf("the body is larger than %d bytes", int(limit))
}

// readResponse decodes a body, and searches it for the value at a JSON pointer. Set the parameter "evaluated" if jq
// expressions will read the body. readResponse then retains up to maxEvaluated bytes, and reserves memory for them.
// Set "needed" if a later step may read the body.
func readResponse(raw *http.Response, pointer string, buffers *reservation, evaluated, needed bool) *response {
	limit, reserve := maxStored, (func(io.Reader) io.Reader)(nil)
	if evaluated {
		limit, reserve = maxEvaluated, buffers.reader
	} else if needed {
		limit, reserve = message.MaxStepResult, buffers.reader
	}
	r := &response{needed: needed}
	var rest io.Reader
	if r.Response, rest, r.err = httpcall.ReadResponse(raw, limit, reserve); rest == nil {
		return r
	}
	if r.size = len(r.Body); r.size <= limit {
		r.found = find(bytes.NewBuffer(r.Body), pointer)
		return r
	}
	r.err = bodyTooLarge(limit)
	hash := sha256.New()
	counted := &io.LimitedReader{R: rest, N: math.MaxInt32}
	whole := io.TeeReader(io.MultiReader(bytes.NewReader(r.Body), counted), hash)
	r.found = findInStream(io.LimitReader(whole, maxSearched), pointer)
	if n, err := io.Copy(io.Discard, io.LimitReader(whole, maxDigested)); err == nil && n < maxDigested {
		r.digest = fmt.Sprintf("sha256:%x", hash.Sum(nil))
	}
	r.size += int(math.MaxInt32 - counted.N)
	return r
}

func (r *response) successful() bool { return r.Status >= 200 && r.Status <= 299 }

// structured reports whether the body starts like a JSON object or array.
func (r *response) structured() bool {
	kind := jsontext.Value(r.Body).Kind()
	return kind == '{' || kind == '['
}

// value returns the body if it is JSON that a claim can store. Otherwise it returns nil and the reason, which never
// quotes the body. The reason is "" for an empty body or one that is not meant as JSON. For a body that exceeds a
// limit, value also returns its hash.
func (r *response) value() (value jsontext.Value, digest, reason string) {
	switch {
	case r.err != nil:
		return nil, r.digest, r.err.Error()
	case len(r.Body) > r.maxValue():
		reason = bodyTooLarge(r.maxValue()).Error()
	case len(r.Body) == 0 || !r.structured() && !message.IsJSON(r.Header.Get("Content-Type")):
		return nil, "", ""
	case message.CheckCanonical(r.Body) != nil:
		return nil, "", "the body is not valid JSON with unique field names and finite numbers"
	case message.TooDeep(r.Body):
		reason = fmt.Sprintf("the body is nested more than %d levels", message.MaxDepth)
	default:
		return r.Body, "", ""
	}
	return nil, fmt.Sprintf("sha256:%x", sha256.Sum256(r.Body)), reason
}

func (r *response) maxValue() int {
	if r.needed {
		return message.MaxStepResult
	}
	return maxStored
}

// problem returns why later steps cannot read the JSON that the downstream has sent, or "". The arguments are results
// of value. A body that is not JSON has no value, which is no problem.
func (r *response) problem(digest, reason string) string {
	switch {
	case r.err == nil && digest == "", !r.structured() && !message.IsJSON(r.Header.Get("Content-Type")):
		return ""
	case r.size > message.MaxStepResult && digest == "":
		return fmt.Sprintf("it has at least %d bytes, and the limit is %d (1 MiB)", r.size, message.MaxStepResult)
	case r.size > message.MaxStepResult:
		return message.ResultTooLarge(r.size)
	case r.size > r.maxValue():
		return handler.NoReader
	case r.err != nil:
		return fmt.Sprintf("the response could not be read beyond %d bytes", r.size)
	}
	return reason
}
