package auth

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func launchAt(t *testing.T, port int) (*Launch, func(method, url string, cookies ...*http.Cookie) *httptest.ResponseRecorder) {
	t.Helper()
	l, err := NewLaunch(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
	if err != nil {
		t.Fatal(err)
	}
	handler := l.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }))
	return l, func(method, url string, cookies ...*http.Cookie) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest(method, url, nil), httptest.NewRecorder()
		for _, c := range cookies {
			r.AddCookie(c)
		}
		handler.ServeHTTP(w, r)
		return w
	}
}

func TestLaunch_ExchangesItsTokenForACookie(t *testing.T) {
	const home = "http://127.0.0.1:8090/"
	exchange := func(port int) *http.Cookie {
		l, send := launchAt(t, port)
		return send(http.MethodGet, l.URL()).Result().Cookies()[0]
	}
	l, send := launchAt(t, 8090)
	first := send(http.MethodGet, l.URL())
	own, earlier, otherPort := first.Result().Cookies()[0], exchange(8090), exchange(8091)
	if first.Header().Get("Location") != "/" || !own.HttpOnly || own.SameSite != http.SameSiteLaxMode || own.Name == otherPort.Name {
		t.Errorf("the exchange set %v; another port has the cookie %s", first.Header(), otherPort.Name)
	}
	for name, c := range map[string]struct {
		got  *httptest.ResponseRecorder
		want int
	}{
		"its cookie":               {send(http.MethodPost, home, otherPort, own), http.StatusNoContent},
		"nothing":                  {send(http.MethodGet, home), http.StatusForbidden},
		"an empty token":           {send(http.MethodGet, home+"?token="), http.StatusForbidden},
		"a truncated token":        {send(http.MethodGet, l.URL()[:len(l.URL())-1]), http.StatusForbidden},
		"a POST with the token":    {send(http.MethodPost, l.URL()), http.StatusForbidden},
		"an earlier start":         {send(http.MethodGet, home, earlier), http.StatusForbidden},
		"another host":             {send(http.MethodGet, "http://console.example:8090/", own), http.StatusMisdirectedRequest},
		"another host, with token": {send(http.MethodGet, "http://console.example:8090/?token="+l.token), http.StatusMisdirectedRequest},
	} {
		if c.got.Code != c.want || c.got.Header().Get("Set-Cookie") != "" || strings.Contains(c.got.Body.String(), l.token) {
			t.Errorf("%s: %d %v %s, want %d", name, c.got.Code, c.got.Header(), c.got.Body, c.want)
		}
	}
}

func TestLaunch_RejectsOtherAddresses(t *testing.T) {
	if _, err := NewLaunch(&net.TCPAddr{IP: net.IPv4zero, Port: 8090}); err == nil {
		t.Error("0.0.0.0 was accepted")
	}
}
