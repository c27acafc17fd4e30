package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// consoleHost is the public name of the hosted console. The browser resolves it to loopback.
const consoleHost = "console.test"

const proxyConfig = `daemon off; pid nginx.pid; error_log stderr;
events {}
http {
	access_log off;
	client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
	server { listen %s ssl; ssl_certificate server.pem; ssl_certificate_key server.pem; %s }
}`

func (p programs) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// manualBlock returns the code block of a language on a page of the reference.
func (p programs) manualBlock(page, language string) string {
	manual, err := os.ReadFile("../../docs/reference/" + page)
	p.must(err)
	return regexp.MustCompile("(?s)```" + language + "(.*?)```").FindStringSubmatch(string(manual))[1]
}

// startProxy runs nginx with the manual's configuration, and with the issuer's certificate, which the browser trusts.
// nginx inherits the listener, so nothing has to wait for its start.
func (p programs) startProxy(listener *net.TCPListener, i *issuer, console string) {
	location := p.manualBlock("console.md", "nginx")
	p.write("nginx.conf", fmt.Sprintf(proxyConfig, listener.Addr(), strings.Replace(location, "http://127.0.0.1:8080", console, 1)))
	key, err := x509.MarshalPKCS8PrivateKey(i.TLS.Certificates[0].PrivateKey)
	p.must(err)
	certificate, err := os.ReadFile(i.authority)
	p.must(err)
	p.write("server.pem", string(certificate)+string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	socket, err := listener.File()
	p.must(err)
	defer socket.Close()
	program, err := exec.LookPath("nginx")
	if err != nil {
		program = "/usr/sbin/nginx"
	}
	cmd := exec.Command(program, "-p", p.dir, "-c", "nginx.conf")
	cmd.Stderr, cmd.Env, cmd.ExtraFiles = os.Stderr, []string{"NGINX=3;"}, []*os.File{socket}
	if err := cmd.Start(); err != nil {
		p.t.Fatalf("%v (Debian: apt-get install nginx-light)", err)
	}
	p.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have exited, which its output explains
		if err := cmd.Wait(); err != nil {
			p.t.Errorf("nginx: %v", err)
		}
	})
}

// hostConsole starts a hosted console behind nginx, and returns its public URL and its own.
func (p programs) hostConsole(i *issuer) (page, console string) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	p.must(err)
	defer listener.Close()
	page = "https://" + strings.Replace(listener.Addr().String(), "127.0.0.1", consoleHost, 1)
	p.env = append(p.env, "SSL_CERT_FILE="+i.authority)
	console = strings.TrimSuffix(p.start("taskctl", "console", "--sources=orders", "--page-url="+page,
		"--oidc-issuer="+i.URL, "--oidc-audience="+audience, "--oidc-client="+client, "--oidc-scope="+audience)["Console"], "/")
	(&system{t: p.t}).answersAt(console)
	p.startProxy(listener, i, console)
	return page, console
}

func TestHostedConsole_ReaderFindsAndOperatorSettles(t *testing.T) {
	t.Parallel()
	c := &carrier{shipments: map[int]int{}}
	p, _ := startOrders(t, c)
	p.run("oneeffect", "send", "orders", `{"orderId":1042,"postcode":"9999"}`)
	i := newIssuer(t, map[string]user{"ada": {[]string{"read"}, time.Hour}, "grace": {[]string{"read", "operate"}, time.Hour}})
	page, _ := p.hostConsole(i)

	b := open(t, page+"/find") // the home page would refresh while the test types
	signIn := func(who string) {
		t.Helper()
		b.signIn(i, who)
		b.until(`document.querySelector("form.who")`)
		b.do(chromedp.Reload()) // waits for the load event, before which the ids of nodes can change
	}
	signIn("ada")
	b.fill("#find input", "1042")
	b.follow("#find button")
	b.reloadUntil("#letters tbody a", "1042")
	b.says("form.who", "ada")
	b.says(".applied", "may or may not")
	if forms := evaluate[int](b, `document.querySelectorAll("main form[method=post]").length`); forms != 0 {
		t.Errorf("a reader is offered %d forms", forms)
	}
	evaluate[bool](b, `(fetch("/v1/task/cancel?source=orders&key=1042", {method: "POST"}).then(r => { window.answer = r.status; document.body.append("") }), true)`)
	b.until("window.answer")
	if got := evaluate[int](b, "window.answer"); got != 403 {
		t.Errorf("a reader's cancel: %d, want 403", got)
	}
	b.do(chromedp.Click(chromedp.CSS("form.who button")))
	b.until(`document.body?.innerText.includes("signed out")`)

	b.do(chromedp.Navigate(page + "/find?key=1042"))
	signIn("grace")
	b.fill("#resolve input[name=resultRef]", "shipment/1042")
	b.fill("#resolve input[name=reason]", "the carrier confirms it")
	b.follow("#resolve button")
	b.do(chromedp.Navigate(page + "/find?key=1042"))
	b.says(".found .status", "COMPLETED")
	evaluate[bool](b, `[...document.querySelectorAll("details.more")].every(d => d.open = true)`)
	b.says("main", "resolved\tgrace/") // the end and owner of the last attempt
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.shipments[1042] != 1 {
		t.Errorf("%d shipments, want 1", c.shipments[1042])
	}
}

func TestHostedConsole_NodeExampleCancelsATask(t *testing.T) {
	t.Parallel()
	p, _ := startOrders(t, &carrier{shipments: map[int]int{}})
	p.run("oneeffect", "send", "orders", `{"orderId":1042,"postcode":"9999"}`)
	i := newIssuer(t, nil)
	_, console := p.hostConsole(i)
	signed, err := i.signer.Sign(fmt.Appendf(nil, `{"iss":%q,"aud":%q,"sub":"shop","roles":["operate"],"exp":%d}`, i.URL, audience, time.Now().Add(time.Hour).Unix()))
	p.must(err)
	token, err := signed.CompactSerialize()
	p.must(err)
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if out, err := p.command("taskctl", "get", "1042", "--queue=orders").Output(); err == nil && strings.Contains(string(out), "FAILED") {
			break
		}
	}
	node := exec.Command("node", "--no-warnings", "--input-type=module", "--eval", p.manualBlock("console-api.md", "js"))
	node.Env = append(os.Environ(), "CONSOLE_URL="+console, "TOKEN="+token)
	if out, err := node.CombinedOutput(); err != nil || string(out) != "unknown\n" {
		t.Errorf("node: %v, printed %q, want the effect unknown", err, out)
	}
}
