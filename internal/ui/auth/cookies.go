package auth

import (
	"encoding/base64"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Because of the __Host- prefix, no other host can set these cookies. A browser accepts them only over TLS or loopback,
// and only with Path=/.
const (
	tokenCookie     = "__Host-oneeffect"
	tokenRestCookie = "__Host-oneeffect-rest"       // the part of a token that does not fit in tokenCookie
	signedOutCookie = "__Host-oneeffect-signed-out" // exists from a sign-out until the next sign-in
	flowPrefix      = "__Host-oneeffect-flow-"      // followed by the OAuth state, so that each tab has its own cookie
)

const (
	maxCookie = 3800 // a browser drops a cookie of more than 4,096 bytes, with its name and attributes
	// maxBrowserToken leaves room for 100 group IDs, at 52 bytes each, within the 8 KiB that proxies allow a header.
	maxBrowserToken = 2 * maxCookie

	maxFlows      = 10   // unfinished sign-ins of one browser
	maxFlowBytes  = 4096 // the size of their cookies together
	maxReturnPath = 1400 // two such paths fit in maxFlowBytes

	flowTimeout   = 10 * time.Minute     // how long a user has to complete a sign-in
	signedOutLife = 365 * 24 * time.Hour // meant to outlast the user's session at the issuer
)

// storeToken stores a token of at most maxBrowserToken bytes. An empty token deletes the stored one.
func storeToken(w http.ResponseWriter, token string, life time.Duration) {
	split := min(len(token), maxCookie)
	setCookie(w, tokenCookie, token[:split], life)
	setCookie(w, tokenRestCookie, token[split:], life)
}

// storedToken returns the browser's token, or "".
func storedToken(r *http.Request) string {
	first := cookieValue(r, tokenCookie)
	if len(first) != maxCookie {
		return first
	}
	return first + cookieValue(r, tokenRestCookie)
}

// flow is an unfinished sign-in.
type flow struct {
	state    string // the OAuth state
	verifier string // the PKCE code verifier
	to       string // the path to return to
}

// storeFlow adds a sign-in to those of the browser, and deletes the oldest ones beyond maxFlows and maxFlowBytes.
func storeFlow(w http.ResponseWriter, r *http.Request, f flow) {
	name, value := flowPrefix+f.state, f.verifier+"."+base64.RawURLEncoding.EncodeToString([]byte(f.to))
	setCookie(w, name, value, flowTimeout)
	count, size := 1, len(name)+len(value)
	for _, c := range slices.Backward(flowCookies(r)) { // a browser sends its oldest cookie first
		count, size = count+1, size+len(c.Name)+len(c.Value)
		if count > maxFlows || size > maxFlowBytes {
			deleteCookie(w, c.Name)
		}
	}
}

// storedFlow returns the sign-in that a callback belongs to, if this browser started it.
func storedFlow(r *http.Request) (flow, bool) {
	state := r.URL.Query().Get("state")
	verifier, encoded, found := strings.Cut(cookieValue(r, flowPrefix+state), ".")
	to, err := base64.RawURLEncoding.DecodeString(encoded)
	return flow{state, verifier, localPath(string(to))}, found && err == nil
}

func flowCookies(r *http.Request) []*http.Cookie {
	return slices.DeleteFunc(r.Cookies(), func(c *http.Cookie) bool { return !strings.HasPrefix(c.Name, flowPrefix) })
}

func cookieValue(r *http.Request, name string) string {
	cookie, err := r.Cookie(name)
	if err != nil {
		return ""
	}
	return cookie.Value
}

// setCookie deletes the cookie if the value is empty or maxAge is under a second.
func setCookie(w http.ResponseWriter, name, value string, maxAge time.Duration) {
	seconds := int(maxAge / time.Second)
	if seconds <= 0 || value == "" {
		seconds = -1
	}
	http.SetCookie(w, &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: seconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode})
}

func deleteCookie(w http.ResponseWriter, name string) { setCookie(w, name, "", 0) }
