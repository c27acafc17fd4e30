package httpcall

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// maxInspected is how many bytes of a request body are hashed to recognise a repeated request.
const maxInspected = 64 << 10

// fingerprint identifies a request, so that a repeat can be recognised. It omits the headers, because those can differ
// in a repeat: SDKs put retry counts, dates and signatures in them.
type fingerprint struct {
	method, url string
	length      int64
	body        [sha256.Size]byte
}

// request is a copy of an outgoing request, with what the transport knows about it.
type request struct {
	*http.Request
	effectful  bool // the request may have an effect
	custom     bool // a Go handler sent it, and interprets its response
	resendable bool // net/http may resend it
	identity   fingerprint
	start      []byte // the start of a Go handler's body
	exact      bool   // the fingerprint in identity covers the whole body
}

// newRequest copies r. If it fails, it has closed r's body.
func newRequest(ctx context.Context, r *http.Request, kind Kind) (*request, error) {
	q := &request{Request: r.WithContext(ctx), custom: kind == Mixed}
	if q.Header = r.Header.Clone(); q.Header == nil {
		q.Header = http.Header{}
	}
	TrimLineBreaks(q.Header)
	q.Method = cmp.Or(q.Method, http.MethodGet)
	read := q.Method == http.MethodGet || q.Method == http.MethodHead
	q.resendable = read && kind != Effects && q.Header["Idempotency-Key"] == nil && q.Header["X-Idempotency-Key"] == nil
	if kind != Mixed || read {
		q.effectful = kind == Effects
		return q, nil
	}
	body, err := q.peekBody()
	if err != nil {
		q.closeBody()
		return q, fmt.Errorf("read the request body: %w", err)
	}
	// The error can be ignored: an invalid Content-Type yields no parameters, and so no boundary.
	mediaType, params, _ := mime.ParseMediaType(q.Header.Get("Content-Type"))
	q.effectful, q.start = !RequestsToken(q.URL, mediaType, body), body
	if boundary := params["boundary"]; boundary != "" { // ignore a multipart boundary, which is random
		body = bytes.ReplaceAll(body, []byte(boundary), nil)
	}
	q.identity = fingerprint{q.Method, q.URL.String(), q.ContentLength, sha256.Sum256(body)}
	return q, nil
}

// key returns the name and value of the request's Idempotency-Key or X-Idempotency-Key header, if it has one.
func (r *request) key() (header, key string) {
	for _, name := range [...]string{"Idempotency-Key", "X-Idempotency-Key"} {
		if key := r.Header.Get(name); key != "" {
			return name, key
		}
	}
	return "", ""
}

// peekBody returns the start of the body without consuming it. It does not use GetBody,
// which in some SDKs returns the same reader as Body. It does not wait for a stream of
// unknown length.
func (r *request) peekBody() ([]byte, error) {
	if r.exact = r.Body == nil || r.Body == http.NoBody; r.exact || r.ContentLength <= 0 {
		return nil, nil
	}
	start, err := io.ReadAll(io.LimitReader(r.Body, maxInspected))
	if err != nil {
		return nil, err
	}
	if r.exact = len(start) < maxInspected; r.exact {
		r.closeBody()
		// Use a plain in-memory reader, because net/http then sends the body together with the headers.
		r.Body = io.NopCloser(bytes.NewReader(start))
		return start, nil
	}
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), r.Body), r.Body}
	return start, nil
}

func (r *request) closeBody() {
	if r.Body != nil {
		_ = r.Body.Close() // nothing more is read from it
	}
}

var oauthGrant = regexp.MustCompile(`^(client_credentials|refresh_token|authorization_code|password|urn:.+)$`)

// RequestsToken reports whether a request asks for an OAuth token, judging by its grant_type. The standard puts
// grant_type in a form body. Some servers accept it in JSON or in the query, but that is recognised only if the
// URL looks like a token endpoint.
func RequestsToken(u *url.URL, mediaType string, body []byte) bool {
	if mediaType == "application/x-www-form-urlencoded" {
		if form, err := url.ParseQuery(string(body)); err == nil && oauthGrant.MatchString(form.Get("grant_type")) {
			return true
		}
	}
	if !strings.HasSuffix(strings.ToLower(strings.TrimRight(u.Path, "/")), "token") {
		return false
	}
	var fields struct {
		Grant string `json:"grant_type"`
	}
	return oauthGrant.MatchString(u.Query().Get("grant_type")) || json.Unmarshal(body, &fields) == nil && oauthGrant.MatchString(fields.Grant)
}
