package httpcall

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
)

// minRedacted is the length of the shortest path or query that is worth hiding.
const minRedacted = 8

var absoluteURL = regexp.MustCompile(`(?i)\b(https?://)(?:[^\s"/?#]*@)?([^\s"/?#]+)(?:[/?#](?:\\"|[^\s"])*)?`)

// Redact reduces each URL in an error text to its origin, and hides the paths and queries
// of the call's requests. In a Go handler's URL, any part of those may be a secret (H4).
func (c *Call) Redact(text string) string {
	if text == "" {
		return ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, u := range c.urls {
		for _, part := range []string{u.RequestURI(), u.EscapedPath(), u.Path, u.RawQuery} {
			if len(part) < minRedacted {
				continue
			}
			hidden := "***"
			if part[0] == '/' {
				hidden = "/***"
			}
			text = strings.ReplaceAll(text, part, hidden)
			text = strings.ReplaceAll(text, strings.ReplaceAll(part, "/", `\/`), hidden) // as PHP writes JSON
		}
	}
	return absoluteURL.ReplaceAllString(text, "$1$2")
}

// WithoutURL removes the URL, which may contain a secret, from an error of net/url or
// http.Client.
func WithoutURL(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	return err
}
