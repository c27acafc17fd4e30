package auth

import (
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"net"
	"net/http"
)

// Launch is an access check that admits only the browser of the operator who started the process. The process has
// that operator's rights, so listening on loopback is not enough: every local user can connect to a loopback port.
type Launch struct {
	address string
	token   string // the secret in the URL that is printed at startup
	cookie  http.Cookie
}

// NewLaunch returns a Launch with a new token, for a server on a loopback address.
func NewLaunch(address net.Addr) (*Launch, error) {
	host, port, err := net.SplitHostPort(address.String())
	if err != nil || !loopback(host) {
		return nil, fmt.Errorf("%s is not a loopback address", address)
	}
	// Browsers share cookies between the ports of a host, so the name includes the port.
	cookie := http.Cookie{Name: "oneeffect-console-" + port, Value: rand.Text(), Path: "/", HttpOnly: true, SameSite: http.SameSiteLaxMode} //nolint:gosec // loopback has no TLS
	return &Launch{address: address.String(), token: rand.Text(), cookie: cookie}, nil
}

// URL returns the address to open in a browser. It contains the sign-in token, so it must not be logged.
func (l *Launch) URL() string { return "http://" + l.address + "/?token=" + l.token }

// Handler sets a cookie for a browser that opens [Launch.URL] with its token. It passes only requests with that
// cookie to next.
func (l *Launch) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "no-store")
		switch {
		case !loopbackHost(r.Host):
			http.Error(w, "The console accepts only local requests: open it as localhost, 127.0.0.1 or [::1].", http.StatusMisdirectedRequest)
		case r.Method == http.MethodGet && sameSecret(r.URL.Query().Get("token"), l.token):
			http.SetCookie(w, &l.cookie)
			http.Redirect(w, r, "/", http.StatusSeeOther) // takes the token out of the address bar
		case l.hasCookie(r):
			next.ServeHTTP(w, r)
		default:
			http.Error(w, "Open the address that taskctl console printed, including its token. Each start prints a new one.", http.StatusForbidden)
		}
	})
}

func (l *Launch) hasCookie(r *http.Request) bool {
	cookie, err := r.Cookie(l.cookie.Name)
	return err == nil && sameSecret(cookie.Value, l.cookie.Value)
}

func sameSecret(given, want string) bool {
	return subtle.ConstantTimeCompare([]byte(given), []byte(want)) == 1
}
