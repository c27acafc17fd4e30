package process

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestProfiles_ServeWhatGoToolsRead(t *testing.T) {
	const gzip = "\x1f\x8b"
	for path, want := range map[string]string{
		"": "/debug/pprof/allocs", "heap?gc=1": gzip, "goroutine?debug=2": "goroutine ", "profile?seconds=0.001": gzip, "trace?seconds=0.001": "go 1.",
		"heap?seconds=5": "this profile is a snapshot", "profile?seconds=-1": "seconds must be", "nothing": "404",
	} {
		w := httptest.NewRecorder()
		profiles().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/debug/pprof/"+path, nil))
		if !strings.HasPrefix(w.Body.String(), want) {
			t.Errorf("%s: %d %.40q, want %q", path, w.Code, w.Body, want)
		}
	}
}
