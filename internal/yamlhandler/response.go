package yamlhandler

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"crypto/sha256"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"oneeffect/internal/message"
)

// Limits of a response body, after decompression.
const (
	maxStored    = 64 << 10 // stored as the result's value
	maxEvaluated = 4 << 20  // visible to expressions
	maxDigested  = 8 << 20  // read after the result was found, to digest the body
	maxSearched  = 64 << 20 // streamed in search of the result
)

// response is an HTTP response with its body in UTF-8.
type response struct {
	status int
	header http.Header
	body   []byte
	err    error  // why body is incomplete
	found  string // the value at the result pointer
	digest string // of a body that is too large to hold
}

// bodyTooLarge is the limit, in bytes, that a body exceeds.
type bodyTooLarge int

func (limit bodyTooLarge) Error() string {
	return fmt.Sprintf("the body is larger than %d bytes", int(limit))
}

// readResponse decodes a body and searches it for the result pointer. With a
// reservation, it retains as much as expressions can see.
func readResponse(raw *http.Response, pointer string, buffers *reservation) *response {
	r := &response{status: raw.StatusCode, header: raw.Header}
	if r.status == http.StatusSwitchingProtocols || raw.Body == nil || raw.Body == http.NoBody {
		return r // after 101 the body is the connection, which outlives the call's context
	}
	limit := maxStored
	if buffers != nil {
		limit = maxEvaluated
	}
	rest, err := decompress(raw)
	if err != nil {
		r.err = fmt.Errorf("decompress the body: %w", err)
		return r
	}
	r.body, r.err = buffers.readAll(rest, limit+1)
	if decoder := r.charset(len(r.body) <= limit); decoder != nil && r.err == nil {
		rest = transform.NewReader(io.MultiReader(bytes.NewReader(r.body), rest), decoder)
		r.body, r.err = buffers.readAll(rest, limit+1)
	}
	if len(r.body) <= limit {
		r.found = find(bytes.NewBuffer(r.body), pointer)
		return r
	}
	r.err = bodyTooLarge(limit)
	hash := sha256.New()
	whole := io.TeeReader(io.MultiReader(bytes.NewReader(r.body), rest), hash)
	r.found = findInStream(io.LimitReader(whole, maxSearched), pointer)
	if n, err := io.Copy(io.Discard, io.LimitReader(whole, maxDigested)); err == nil && n < maxDigested {
		r.digest = fmt.Sprintf("sha256:%x", hash.Sum(nil))
	}
	return r
}

func decompress(raw *http.Response) (io.Reader, error) {
	switch name := strings.ToLower(raw.Header.Get("Content-Encoding")); name {
	case "gzip", "x-gzip":
		return gzip.NewReader(raw.Body)
	case "deflate":
		return zlib.NewReader(raw.Body)
	case "br", "zstd":
		return nil, fmt.Errorf("%s is not supported: send Accept-Encoding: gzip", name)
	}
	return raw.Body, nil
}

// charset returns a decoder to UTF-8, or nil if the body needs none. Valid UTF-8
// overrides the declared charset, which is often a server's default.
func (r *response) charset(complete bool) transform.Transformer {
	if complete && utf8.Valid(r.body) && !bytes.HasPrefix(r.body, []byte("\ufeff")) && !bytes.ContainsRune(r.body, 0) {
		return nil
	}
	_, params, _ := mime.ParseMediaType(r.header.Get("Content-Type")) // an invalid type has no charset
	declared, err := htmlindex.Get(params["charset"])
	if err != nil {
		declared = unicode.UTF8
	}
	return unicode.BOMOverride(declared.NewDecoder())
}

func (r *response) successful() bool { return r.status >= 200 && r.status <= 299 }

// structured reports whether the body starts like a JSON object or array.
func (r *response) structured() bool {
	kind := jsontext.Value(r.body).Kind()
	return kind == '{' || kind == '['
}

// isHTML recognises a sign-in, maintenance or error page.
func (r *response) isHTML() bool {
	declared := strings.ToLower(r.header.Get("Content-Type"))
	switch {
	case r.structured() || !bytes.ContainsRune(r.body, '<'):
		return false
	case strings.Contains(declared, "html"):
		return true
	}
	return !strings.Contains(declared, "xml") && strings.HasPrefix(http.DetectContentType(r.body), "text/html")
}

// value returns the body if it is JSON that a claim can store. Otherwise it returns
// the reason, without quoting the body, and the digest of a body that exceeds a limit.
func (r *response) value() (value jsontext.Value, digest, reason string) {
	switch {
	case r.err != nil:
		return nil, r.digest, r.err.Error()
	case len(r.body) > maxStored:
		reason = fmt.Sprintf("the body is larger than %d bytes", maxStored)
	case len(r.body) == 0 || !r.structured() && !message.IsJSON(r.header.Get("Content-Type")):
		return nil, "", ""
	case message.CheckCanonical(r.body) != nil:
		return nil, "", "the body is not valid JSON with unique field names and finite numbers"
	case message.TooDeep(r.body):
		reason = fmt.Sprintf("the body is nested more than %d levels", message.MaxDepth)
	default:
		return r.body, "", ""
	}
	return nil, fmt.Sprintf("sha256:%x", sha256.Sum256(r.body)), reason
}
