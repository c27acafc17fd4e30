package devtool

import (
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/support/prose"
)

func TestSend_FillsAQueueOfDev(t *testing.T) {
	t.Chdir(t.TempDir())
	env, stop := startDev(t, "-queue=orders")
	defer stop()
	if url := env.Get("ONEEFFECT_TASKCTL_PROJECTOR_URL"); url == "" || strings.HasSuffix(url, ":0") {
		t.Errorf("projector URL = %q, want the actual address", url)
	}
	valid := strings.Fields("send -subject=ship orders {} text")
	if err := run(t.Context(), valid, env, io.Discard); err != nil {
		t.Fatal(err)
	}
	if err := run(t.Context(), valid, nil, io.Discard); err == nil || !strings.Contains(err.Error(), "does not name an emulator") {
		t.Errorf("without variables: error = %v", err)
	}
	const saved = "\ufeff{\r\n}"
	if err := os.WriteFile("order.json", []byte(saved), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := (Tool{Stderr: io.Discard}).readBodies([]string{"@order.json", "@name"}); err != nil || string(got[0]) != saved || string(got[1]) != "@name" {
		t.Errorf("bodies = %q, %v; want the file's bytes, and text", got, err)
	}
	for args, want := range map[string]string{
		"send orders":                  "at least one body",
		"send orders {} -subject=ship": "flags first",
		"send -property=a orders {}":   "NAME=TEXT",
		"send orders {} @missing.json": "correct the path",
		"send missing {}":              `queue or topic "missing" does not exist: correct the name, or create it with -queue`,
	} {
		if err := run(t.Context(), strings.Fields(args), env, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", args, err, want)
		}
	}
	manager, err := servicebus.Manage(servicebus.Options{ConnectionString: env.Get("SERVICEBUS_CONNECTION_STRING")})
	if err != nil {
		t.Fatal(err)
	}
	if n, err := manager.Active(t.Context(), "orders"); err != nil || n != 2 {
		t.Errorf("the queue has %d messages, want 2 (%v)", n, err)
	}
}

func TestSend_GivesEachMessageItsOwnTimeout(t *testing.T) {
	const timeout = 3 * time.Second
	f := fixture.New(t, fixture.Options{ServiceBus: fixture.Deployed(t), NoDatabase: true})
	// The first five sends together take longer than the timeout. The sixth gets no response.
	send := control.Match{Service: "servicebus", Operation: "send"}
	f.Arm(control.Rule{Match: send, Do: "delay", Delay: control.Duration(timeout / 4), Times: 5})
	f.Arm(control.Rule{Match: send, Do: "hold", Nth: 6})
	var out strings.Builder
	tool := Tool{Env: process.Environment{"SERVICEBUS_CONNECTION_STRING=" + f.ListenServiceBus()}, Stdout: &out, Stderr: io.Discard, sendTimeout: timeout}
	err := tool.Run(t.Context(), strings.Fields("send tasks 1 2 3 4 5 6 7"))
	if err == nil || !strings.HasPrefix(err.Error(), "stopped at message 6 of 7: ") || strings.Count(out.String(), "sent ") != 5 {
		t.Errorf("error %v after:\n%s", err, &out)
	}
}

func TestContentType_FollowsTheBody(t *testing.T) {
	for body, want := range map[string]string{
		`{"orderId":1}`: "application/json", "\ufeff[1]": "application/json", `{"specversion":"1.0"}`: "application/cloudevents+json", "text": "",
	} {
		if got := contentType([]byte(body)); got != want {
			t.Errorf("contentType(%s) = %q, want %q", body, got, want)
		}
	}
}

func TestSend_FollowsTheTierOfDev(t *testing.T) {
	t.Chdir(t.TempDir())
	check := func(env process.Environment, size int, want string) {
		t.Helper()
		for _, entity := range []string{"orders", "shop"} {
			err := run(t.Context(), []string{"send", entity, strings.Repeat("x", size)}, env, io.Discard)
			if (err == nil) != (want == "") || err != nil && (!prose.Names(err.Error(), want) || strings.Contains(err.Error(), "-tier") != strings.Contains(want, "-tier")) {
				t.Errorf("%d bytes to %s: error = %v, want %q", size, entity, err, want)
			}
		}
	}
	flags := []string{"-queue=orders", "-subscription=shop/all", "-data=data"}
	env, stop := startDev(t, flags...)
	check(env, 600_000, "600000 & 262144 & -tier Premium")
	check(env, 262_140, "262140 & 262144 & properties")
	stop()

	env, stop = startDev(t, append(flags, "-tier=Premium", "-max-message=1040384")...)
	defer stop()
	check(env, 600_000, "")
	check(env, 2_000_000, "2000000 & 1048576 & reference")
	request(t, env, "POST", "/v1/executions", `{"type":"customer.create","payload":{"name":"`+strings.Repeat("x", 600_000)+`"}}`)
}

func TestDev_ValidatesTheTier(t *testing.T) {
	for _, test := range []struct{ variable, args, want string }{
		{"Premium", "-max-message=600000", ""},
		{"Premium", "-max-message=600000 -tier=Standard", "-max-message & 253952 & -tier Premium"},
		{"Premium", "-max-message=1040385", "-max-message & 1040384"},
		{"Basic", "", tierVariable + " & Premium & Basic"},
		{"", "-tier=Any", "-tier & Premium & Any"},
		{"", "-max-message=0", "-max-message"},
	} {
		_, err := parseDev(strings.Fields(test.args), process.Environment{tierVariable + "=" + test.variable}, io.Discard)
		if (err == nil) != (test.want == "") || err != nil && !prose.Names(err.Error(), test.want) {
			t.Errorf("%+v: error = %v", test, err)
		}
	}
}
