package dashboard

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math"
	"net/http"
	"time"

	"oneeffect/internal/tasks/apiclient"
	"oneeffect/internal/tasks/executions"
	"oneeffect/internal/ui/api"
)

// responseRecorder captures the API's response.
type responseRecorder struct {
	status int
	header http.Header
	body   bytes.Buffer
}

func (rec *responseRecorder) Header() http.Header { return rec.header }

func (rec *responseRecorder) WriteHeader(status int) {
	if rec.status == 0 {
		rec.status = status
	}
}

func (rec *responseRecorder) Write(text []byte) (int, error) {
	rec.WriteHeader(http.StatusOK)
	return rec.body.Write(text)
}

// inProcess sends requests to the API as the user in their context, so that the API's rules apply (P2).
type inProcess struct{ api http.Handler }

func (t inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	rec := &responseRecorder{header: http.Header{}}
	// Authentication has checked only the browser's request. This one may need another role.
	if api.PrincipalOf(r.Context()).MaySend(r) {
		r = r.Clone(r.Context())
		r.Body = cmp.Or[io.ReadCloser](r.Body, http.NoBody)
		t.api.ServeHTTP(rec, r)
	} else {
		api.WriteProblem(rec, api.NotPermitted, fmt.Sprintf("this requires the role %q", api.Needs(r)))
	}
	return &http.Response{StatusCode: rec.status, Header: rec.header, Body: io.NopCloser(&rec.body)}, nil
}

// connect returns the source of an orchestrator in this process.
func connect(handler http.Handler) (*executions.Source, error) {
	conn, err := apiclient.New("http://localhost", apiclient.Options{
		Transport: inProcess{handler},
		Timeout:   math.MaxInt64, // the API limits each request itself
		Retry:     func(int, error) (time.Duration, bool) { return 0, false },
	})
	return &executions.Source{Conn: conn}, err
}

// call sends the API a request that is about no single task. body is nil for a GET.
func (s *Server) call(r *http.Request, path string, body, into any) error {
	_, err := s.executions.Conn.Do(r.Context(), apiclient.Request{Path: path, Body: body}, into)
	return err
}
