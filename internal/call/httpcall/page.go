package httpcall

import (
	"bytes"
	"encoding/json/jsontext"
	"io"
	"mime"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"oneeffect/internal/core/handler"
)

// maxSniffed is how many bytes of a body are examined to recognise HTML that is not declared as such.
const maxSniffed = 4 << 10

// htmlRoot matches the start of an HTML document, also after an XML declaration and comments.
var htmlRoot = regexp.MustCompile(`(?is)^\s*(<\?xml[^>]*>\s*)?(<!--.*?-->\s*)*<(!doctype\s+html|html)[\s>]`)

func declaresHTML(header http.Header) bool {
	mediaType, _, _ := strings.Cut(header.Get("Content-Type"), ";")
	return strings.Contains(strings.ToLower(mediaType), "html")
}

// IsHTML reports whether the response is an HTML page, such as a sign-in, maintenance or error page. JSON and text
// without markup are not, whatever their Content-Type, because many frameworks label everything as text/html. If the
// body is not available, the Content-Type decides.
func (r *Response) IsHTML() bool {
	start := r.Body[:min(len(r.Body), maxSniffed)]
	switch kind := jsontext.Value(r.Body).Kind(); {
	case kind == '{', kind == '[':
		return false
	case declaresHTML(r.Header):
		return r.unread || bytes.ContainsRune(r.Body, '<')
	case htmlRoot.Match(start):
		return true
	}
	// DetectContentType accepts any of several tags, such as <a>, which may also be the root of an XML document.
	return !strings.Contains(strings.ToLower(r.Header.Get("Content-Type")), "xml") && strings.HasPrefix(http.DetectContentType(start), "text/html")
}

// IsErrorPage reports whether the response is an HTML page with the status 404 or 405, which shows nothing about the
// effect (httpcall/H5). A gateway that gives up on a forwarded request looks for its error page. It responds with 404
// if that file is missing, and with 405 if it will not serve a file for the request's method.
func (r *Response) IsErrorPage() bool { return errorPageStatus(r.Status) && r.IsHTML() }

func errorPageStatus(status int) bool {
	return status == http.StatusNotFound || status == http.StatusMethodNotAllowed
}

// ErrorPageNote explains, after the status, why an error page is no rejection.
const ErrorPageNote = " as an HTML page, which a gateway may send after the API has applied the call"

// PageWarning explains why an HTML page does not show that a call was applied.
const PageWarning = "the response is an HTML page, which a gateway may have sent without calling the API"

// UnprovenPage returns the outcome of a 2xx with an HTML page. fix tells the user how to accept the page.
func (r *Response) UnprovenPage(description, fix string) handler.Outcome {
	o := r.Failed(UnknownRetry, description+": "+PageWarning+": "+fix)
	o.Status, o.Cause = r.Status, handler.Unproven
	return o
}

// CheckPage reports whether a Go handler's 2xx has an HTML page that its request did not ask for (httpcall/H10). If so,
// it closes the body, and returns the outcome and the body's start. Otherwise the whole body is left for the handler.
func CheckPage(resp *http.Response) (o handler.Outcome, body []byte, isPage bool) {
	// A body of unknown length may be a stream, so do not wait for it if it is declared as something else.
	mayStream := resp.ContentLength < 0 && resp.Header.Get("Content-Type") != "" && !declaresHTML(resp.Header)
	if mayStream || resp.Body == nil || expectsPage(resp.Request) {
		return o, nil, false
	}
	r := peek(resp)
	if !r.IsHTML() {
		return o, nil, false
	}
	defer resp.Body.Close()
	o = r.UnprovenPage(StatusText(r.Status), "if the API itself sends pages, set the header Accept: text/html and test the body")
	o.Report = Clean(o.Report, secretsOf(resp.Request).redact)
	return o, r.Body, true
}

// expectsPage reports whether a request is a GET or HEAD, or accepts text/html by name. After a redirect, the first
// request decides, because a gateway may redirect a POST to its sign-in page. r may be nil.
func expectsPage(r *http.Request) bool {
	if r == nil {
		return false
	}
	for r.Response != nil && r.Response.Request != nil {
		r = r.Response.Request
	}
	for accepted := range strings.SplitSeq(strings.Join(r.Header.Values("Accept"), ","), ",") {
		if mediaType, params, _ := mime.ParseMediaType(accepted); mediaType == "text/html" {
			if quality, err := strconv.ParseFloat(params["q"], 64); err != nil || quality > 0 {
				return true
			}
		}
	}
	return r.Method == "" || r.Method == http.MethodGet || r.Method == http.MethodHead
}

// peekPage reports whether a Go handler's request got an error page, or an unexpected 2xx that is declared as HTML and
// has markup. It reads the start of only such a body.
func peekPage(req *http.Request, resp *http.Response) bool {
	suspect := errorPageStatus(resp.StatusCode) || resp.StatusCode/100 == 2 && declaresHTML(resp.Header) && !expectsPage(req)
	if !suspect || resp.Body == nil {
		return false
	}
	r := peek(resp)
	return r.IsHTML() && !goRules.Stored(&r)
}

// peek returns the start of a response, and leaves all of its body to be read.
func peek(resp *http.Response) Response {
	if resp.Body == http.NoBody {
		return Response{Status: resp.StatusCode, Header: resp.Header}
	}
	var consumed bytes.Buffer
	peeked := *resp
	peeked.Body = io.NopCloser(io.TeeReader(resp.Body, &consumed))
	r, _, _ := ReadResponse(&peeked, maxSniffed, nil) // the handler gets the same error when it reads the body
	resp.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&consumed, resp.Body), resp.Body}
	return r
}
