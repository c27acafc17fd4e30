package downstream

import "net/http"

// Unpooled returns a copy of an *http.Transport that opens a connection for each request
// and therefore never resends one. It returns any other RoundTripper unchanged.
func Unpooled(t http.RoundTripper) http.RoundTripper {
	if pooled, ok := t.(*http.Transport); ok {
		return oneRequestPerConnection(pooled.Clone())
	}
	return t
}
