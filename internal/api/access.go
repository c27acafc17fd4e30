package api

import "net/http"

// Needs returns the role that a request requires, or "" for the health probes. It goes by
// method instead of a list of routes, so that a new route is never open by oversight.
func Needs(r *http.Request) Role {
	look := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case look && (r.URL.Path == "/livez" || r.URL.Path == "/readyz"):
		return "" // probes have no token
	case look:
		return Read
	case r.Method == http.MethodPost && (r.URL.Path == "/v1/executions" || r.URL.Path == "/v1/batches"):
		return Submit
	}
	return Operate
}
