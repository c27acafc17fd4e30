package e2e

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// guarded starts a second orchestrator on the same emulators, and returns its URL. That orchestrator requires users
// to sign in with the OpenID Connect provider i.
func (s *system) guarded(i *issuer) string {
	s.t.Helper()
	address := free(s.t)
	program, err := filepath.Abs("../../bin/orchestrator")
	if err != nil {
		s.t.Fatal(err)
	}
	o := exec.Command(program, "-id=guarded", "-listen="+address, "-page-url=http://"+address, "-cosmos-endpoint="+s.store, "-follow-period=100ms", "-log-level=error",
		"-oidc-issuer="+i.URL, "-oidc-audience="+audience, "-oidc-client="+client, "-oidc-scope="+audience)
	o.Env = append(os.Environ(), "COSMOS_KEY="+accountKey, "SSL_CERT_FILE="+i.authority,
		"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://"+s.broker+";SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true")
	o.Stderr = os.Stderr
	out, err := o.StdoutPipe()
	if err == nil {
		err = o.Start()
	}
	if err != nil {
		s.t.Fatalf("%v (make build makes it)", err)
	}
	s.t.Cleanup(func() {
		_ = o.Process.Signal(syscall.SIGTERM)
		_, _ = io.Copy(io.Discard, out)
		_ = o.Wait() // the orchestrator's own tests check its exit status
	})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() == "ready" {
			s.answersAt("http://" + address)
			return "http://" + address
		}
	}
	s.t.Fatal("the orchestrator that asks for tokens did not start")
	return ""
}

// answersAt waits until the orchestrator at the given URL is ready. The orchestrator responds with 503 until it has
// read the OIDC issuer's signing keys.
func (s *system) answersAt(page string) {
	s.t.Helper()
	last := "nothing"
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, page+"/readyz", nil)
		if err != nil {
			s.t.Fatal(err)
		}
		answer, err := http.DefaultTransport.RoundTrip(r) // unlike a Client, follows no redirect
		if err != nil {
			s.t.Fatal(err)
		}
		answer.Body.Close()
		if last = answer.Status; answer.StatusCode != http.StatusServiceUnavailable {
			return
		}
	}
	s.t.Fatalf("%s answers %s for half a minute", page, last)
}

// free returns an unused loopback address.
func free(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// signIn waits for the issuer's form, and signs in as the named user.
func (b *browser) signIn(i *issuer, who string) {
	b.t.Helper()
	b.until(`document.querySelector("#user")`)
	if at := evaluate[string](b, "location.href"); !i.at(at) {
		b.t.Fatalf("signed in at %s, which is not the issuer", at)
	}
	b.do(chromedp.SendKeys(chromedp.CSS("#user"), who), chromedp.Click(chromedp.CSS("button")))
}

// signedIn checks that the dashboard redirects to sign-in and back to the requested page, that roles limit
// the actions, and that signing out works.
func (s *system) signedIn() {
	i := newIssuer(s.t, map[string]user{
		"grace": {[]string{"read", "operate"}, time.Hour}, "ada": {[]string{"read"}, time.Hour},
		"brief": {[]string{"read"}, 5 * time.Second}, "nobody": {[]string{}, time.Hour},
	})
	page := s.guarded(i)
	b := open(s.t, page+"/executions/letter-9")
	b.signIn(i, "grace")
	b.until(`location.pathname === "/executions/letter-9" && document.querySelector("h1 .status.failed")`)
	b.says("form.who", "grace")
	if forms := evaluate[int](b, `document.querySelectorAll("form.act").length`); forms != 3 {
		s.t.Errorf("an operator is offered %d forms, want resolve, discard and the cancel that an erase needs", forms)
	}
	b.until(`document.querySelector("#live.on")`) // the event stream is authenticated too
	if kept := evaluate[string](b, "document.cookie"); kept != "" {
		s.t.Errorf("scripts can read the sign-in: %d characters", len(kept))
	}
	b.shoot("signed-in")

	b.do(chromedp.Click(chromedp.CSS("form.who button")))
	b.until(`document.body?.innerText.includes("signed out")`)
	b.do(chromedp.Navigate(page + "/executions/letter-9"))
	b.signIn(i, "ada")
	b.until(`document.querySelector("h1 .status.failed")`)
	b.says("form.who", "ada")
	if forms := evaluate[int](b, `document.querySelectorAll("form.act").length`); forms != 0 {
		s.t.Errorf("who may only read is offered %d forms", forms)
	}
	b.shoot("reader")
	for _, act := range []string{"/executions/letter-9/replay", "/v1/executions/letter-9/replay", "/executions/letter-9/resolve"} {
		evaluate[bool](b, `(window.answer = 0, fetch("`+act+`", {method: "POST", body: new URLSearchParams({reason: "all the same", assertNothingApplied: "yes"})}).then(r => { window.answer = r.status; document.body.append("") }), true)`)
		b.until("window.answer")
		if got := evaluate[int](b, "window.answer"); got != 403 {
			s.t.Errorf("POST %s by who may only read: %d, want 403", act, got)
		}
	}
	b.do(chromedp.Navigate(page + "/executions/letter-9"))
	b.says("h1 .status", "FAILED")
	b.do(chromedp.Click(chromedp.CSS("form.who button")))
	b.until(`document.body?.innerText.includes("signed out")`)
	s.expiry(i, page)
}

// expiry checks that an expired token leads to a new sign-in, and that a user without a role gets an error
// instead of a redirect loop.
func (s *system) expiry(i *issuer, page string) {
	b := open(s.t, page+"/")
	b.signIn(i, "brief")
	// Wait for the dashboard, or for a new sign-in form if the five-second token has already expired.
	b.until(`document.querySelector("form.who") || document.querySelector("#user")?.value === ""`)
	if i.grants("brief") != 1 {
		s.t.Errorf("%d tokens were given, want 1", i.grants("brief"))
	}
	for !i.at(evaluate[string](b, "location.href")) { // reload until the five-second token has expired
		b.do(chromedp.Navigate(page + "/"))
	}
	b.signIn(i, "nobody")
	b.until(`document.body?.innerText.includes("role read")`)
	if at := evaluate[string](b, "location.href"); !strings.HasPrefix(at, page) {
		s.t.Errorf("who has no role is at %s", at)
	}
}
