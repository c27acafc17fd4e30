package httpcall

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"fmt"
	"io"
	"math"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"oneeffect/internal/message"

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Response is an HTTP response with the start of its body, decompressed and in UTF-8.
type Response struct {
	Status int
	Header http.Header
	Body   []byte

	unread bool // the body could not be read, or an SDK has consumed it
}

// ReadResponse reads up to limit+1 bytes of the body into r.Body. The extra byte shows that the body exceeds the limit.
// If wrap is not nil, the body is read through it. The reader "rest" returns the remaining bytes, and is nil if there
// is no body to read. An error means that r.Body is incomplete.
func ReadResponse(raw *http.Response, limit int, wrap func(io.Reader) io.Reader) (r Response, rest io.Reader, err error) {
	r = Response{Status: raw.StatusCode, Header: raw.Header}
	if r.Status == http.StatusSwitchingProtocols || raw.Body == nil || raw.Body == http.NoBody {
		// After a 101, the body is the connection itself. Do not read it: the call's context could not stop the read.
		r.unread = raw.Body == nil
		return r, nil, nil
	}
	if rest, err = decompress(raw); err != nil {
		r.unread = true
		return r, nil, fmt.Errorf("decompress the body: %w", err)
	}
	read := func(body io.Reader) ([]byte, error) {
		if body = io.LimitReader(body, int64(limit+1)); wrap != nil {
			body = wrap(body)
		}
		return io.ReadAll(body)
	}
	r.Body, err = read(rest)
	if decoder := r.charset(len(r.Body) <= limit); decoder != nil && err == nil {
		rest = transform.NewReader(io.MultiReader(bytes.NewReader(r.Body), rest), decoder)
		r.Body, err = read(rest)
	}
	r.unread = err != nil
	return r, rest, err
}

// ReadText returns a whole body of at most limit bytes as UTF-8. It does not decompress it.
func ReadText(raw *http.Response, limit int64) (_ []byte, err error) {
	r := Response{Header: raw.Header}
	r.Body, err = io.ReadAll(http.MaxBytesReader(nil, raw.Body, limit))
	if decoder := r.charset(true); decoder != nil && err == nil {
		r.Body, _, err = transform.Bytes(decoder, r.Body)
	}
	return r.Body, err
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
func (r *Response) charset(complete bool) transform.Transformer {
	if complete && utf8.Valid(r.Body) && !bytes.HasPrefix(r.Body, []byte("\ufeff")) && !bytes.ContainsRune(r.Body, 0) {
		return nil
	}
	_, params, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) // an invalid type has no charset
	declared, err := htmlindex.Get(params["charset"])
	if err != nil {
		declared = unicode.UTF8
	}
	return unicode.BOMOverride(declared.NewDecoder())
}

// StatusText returns a status with its name, such as "404 Not Found".
func StatusText(status int) string {
	return strings.TrimSpace(strconv.Itoa(status) + " " + http.StatusText(status))
}

// StatusClass returns the circuit breaker's failure class for an HTTP status. It is empty unless the status
// concerns the downstream as a whole, as a 503 does.
func StatusClass(status int) message.FailureClass {
	switch status {
	case http.StatusUnauthorized:
		return message.FailureUnauthorized
	case http.StatusTooManyRequests:
		return message.FailureThrottled
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return message.FailureUnavailable
	}
	return ""
}

// longestAfter caps the wait that a Retry-After header can request. The task's deadline and key window also apply.
const longestAfter = 30 * 24 * time.Hour

// minUnixTime is the threshold at which a number in Retry-After is read as a Unix time, which many APIs send,
// instead of as a delay in seconds.
const minUnixTime = 1e9

// RetryAfter parses Retry-After (RFC 9110 §10.2.3), which is seconds or a date. It also accepts
// a fraction and a Unix time. A time is compared with the response's Date header, so that clock
// skew does not matter.
func RetryAfter(header http.Header, now time.Time) time.Duration {
	value := strings.TrimSpace(header.Get("Retry-After"))
	if value == "" {
		return 0
	}
	if date, err := http.ParseTime(header.Get("Date")); err == nil {
		now = date
	}
	if until, err := http.ParseTime(value); err == nil {
		return min(max(until.Sub(now), 0), longestAfter)
	}
	seconds, err := strconv.ParseFloat(value, 64)
	if err != nil || math.IsNaN(seconds) {
		return 0
	}
	if seconds > 1000*minUnixTime { // so large a value is a Unix time in milliseconds
		seconds /= 1000
	}
	if seconds > minUnixTime {
		seconds -= float64(now.Unix())
	}
	return time.Duration(min(max(math.Ceil(seconds), 0), longestAfter.Seconds())) * time.Second
}
