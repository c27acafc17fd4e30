package oneeffect

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

func TestConfig_FieldsOverrideFlagsAndVariables(t *testing.T) {
	t.Setenv("ONEEFFECT_WORKER_QUEUE", "orders")
	t.Setenv("ONEEFFECT_WORKER_SLOTS", "3")
	t.Setenv("ONEEFFECT_WORKER_LEASE", "45s")
	c, err := ConfigFromArgs([]string{"-slots=4", "-probes=127.0.0.1:0"})
	if err != nil || c.Queue != "orders" || c.Concurrency != 4 {
		t.Fatalf("config = %+v, %v", c, err)
	}
	c.Queue, c.Concurrency, c.ProbeAddress = "other", 0, ""
	if s := c.service(); s.Queue != "other" || s.Slots != 8 || s.Probes != "" || s.HandlersFile != "" || s.Lease != 45*time.Second {
		t.Errorf("service config = %+v", s)
	}
	t.Setenv("ONEEFFECT_WORKER_SLOT", "3")
	if _, err := ConfigFromEnv(); err == nil {
		t.Error("a misspelt variable was accepted")
	}
}

func TestConfig_KeepMaxAttemptsAndSendTo(t *testing.T) {
	parsed, err := ConfigFromArgs([]string{"-keep=1000h", "-max-attempts=3", "-send-to=a, topics/b,"})
	if err != nil || parsed.Keep != 1000*time.Hour || parsed.MaxAttempts != 3 || fmt.Sprint(parsed.SendTo) != "[a topics/b]" {
		t.Fatalf("config = %+v, %v", parsed, err)
	}
	for want, c := range map[string]Config{
		"0s 8 ": {}, "1000h0m0s 3 a,topics/b": parsed, "1h0m0s 4 c,d": {Keep: time.Hour, MaxAttempts: 4, SendTo: []string{"c", "d"}},
	} {
		if s := c.service(); fmt.Sprintf("%v %d %s", s.Keep, s.MaxAttempts, s.SendTo) != want {
			t.Errorf("got %+v, want %s", s, want)
		}
	}
}

func TestConfigFromFlags_SharesTheProgramsFlagSet(t *testing.T) {
	t.Setenv("ONEEFFECT_WORKER_QUEUE", "orders")
	t.Setenv("ONEEFFECT_WORKER_SLOTS", "3")
	flags := flag.NewFlagSet("shop", flag.ContinueOnError)
	dry := flags.Bool("dry", false, "")
	c, err := ConfigFromFlags(flags, []string{"-servicebus-websockets", "-dry", "-slots", "4", "file"})
	if err != nil || !*dry || !c.ServiceBusWebSockets || c.Queue != "orders" || c.Concurrency != 4 || flags.Arg(0) != "file" {
		t.Errorf("config = %+v, %v", c, err)
	}
	flags = flag.NewFlagSet("shop", flag.ContinueOnError)
	flags.String("queue", "", "")
	if _, err := ConfigFromFlags(flags, nil); !strings.Contains(fmt.Sprint(err), "-queue") {
		t.Errorf("a flag with a worker flag's name: %v", err)
	}
	if _, err := ConfigFromArgs([]string{"file"}); err == nil {
		t.Error("ConfigFromArgs accepted an argument")
	}
}

func TestConfigFromFlags_LeavesANewerFlagToTheProgram(t *testing.T) {
	for name, field := range map[string]func(Config) bool{
		"finish-only": func(c Config) bool { return c.FinishOnly },
		"strict-key":  func(c Config) bool { return !c.AllowNullKeyParts },
	} {
		for _, variable := range []bool{false, true} {
			t.Setenv("ONEEFFECT_WORKER_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_")), fmt.Sprint(variable))
			flags := flag.NewFlagSet("shop", flag.ContinueOnError)
			own := flags.String(name, "", "")
			c, err := ConfigFromFlags(flags, []string{"-" + name, "mine"})
			if err != nil || *own != "mine" || field(c) != variable {
				t.Errorf("-%s with the variable %v: the program got %q and the worker %v, %v", name, variable, *own, field(c), err)
			}
		}
	}
}

func TestConfigFromFlags_LeavesForgetToTheProgram(t *testing.T) {
	t.Setenv("ONEEFFECT_WORKER_FORGET", "2160h")
	flags := flag.NewFlagSet("shop", flag.ContinueOnError)
	own := flags.String("forget", "", "")
	c, err := ConfigFromFlags(flags, []string{"-forget", "mine"})
	if err != nil || *own != "mine" || c.Forget != 2160*time.Hour {
		t.Errorf("the program got %q and the worker %v, %v", *own, c.Forget, err)
	}
}

func TestConfigFromArgs_KeysAreStrictUnlessTheFlagIsFalse(t *testing.T) {
	for args, allowed := range map[string]bool{"": false, "-strict-key": false, "-strict-key=false": true} {
		if c, err := ConfigFromArgs(strings.Fields(args)); err != nil || c.AllowNullKeyParts != allowed || c.service().AllowNullKeyParts != allowed {
			t.Errorf("%q: AllowNullKeyParts is %v, %v", args, c.AllowNullKeyParts, err)
		}
	}
}

func TestConfig_TrimsCredentialsAndAddressesOnly(t *testing.T) {
	t.Setenv("COSMOS_KEY", "key\r\n")
	c, err := ConfigFromEnv()
	if err != nil || c.CosmosKey != "key" {
		t.Fatalf("CosmosKey = %q, %v", c.CosmosKey, err)
	}
	w := NewWorker(Config{ServiceBusConnectionString: "bus\n", CosmosEndpoint: "https://c\n", Consumer: "orders\n", Queue: "orders\n"})
	if s := w.serviceConfig(); s.Clean() == nil || s.ConnectionString != "bus" || s.Endpoint != "https://c" || s.Consumer != "orders\n" {
		t.Errorf("service config = %+v", s)
	}
	if err := w.Run(t.Context()); !strings.Contains(fmt.Sprint(err), "-queue") || strings.Contains(fmt.Sprint(err), "\n") {
		t.Errorf("error = %q, want one about -queue", err)
	}
}

func TestConfig_ZeroValueNamesWhatIsMissing(t *testing.T) {
	err := NewWorker(Config{}).Run(t.Context())
	for _, want := range []string{"SERVICEBUS_CONNECTION_STRING", "-cosmos-endpoint", "no handlers"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("error = %v, want %q", err, want)
		}
	}
}

func TestOptions_StepsInheritFromTheirTask(t *testing.T) {
	w, down := NewWorker(Config{}), errors.New("down")
	fn := func(context.Context, Task[int]) (int, error) { return 0, nil }
	steps := HandleSteps[int](w, "t", WithVersion("1"), WithTimeout(time.Minute))
	AddStep(steps, "a", Idempotent(time.Hour), fn)
	AddStep(steps, "b", AtMostOnce(), fn, WithVersion("2"), WithHealthCheck(func(context.Context) error { return down }))
	if err := w.handlers[0].check(); err != nil {
		t.Fatal(err)
	}
	h := w.handlers[0].WithDefaults()
	if a, b := h.Steps[0], h.Steps[1]; a.Digest == "" || a.Digest == b.Digest || b.Timeout != time.Minute || h.Retry.Attempts != 50 {
		t.Errorf("handler = %+v", h)
	}
	if a, b := h.Steps[0].Probe(t.Context(), ""), h.Steps[1].Probe(t.Context(), ""); !errors.Is(a, message.ErrNoProbe) || b == nil || b.Error() != down.Error() {
		t.Errorf("probes = %v, %v", a, b)
	}
}

func TestHTTPClient_AtMostOnceNeverReusesAConnection(t *testing.T) {
	var peers sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if _, reused := peers.LoadOrStore(r.RemoteAddr, true); reused {
			t.Error("a connection was reused")
		}
	}))
	defer server.Close()
	w := NewWorker(Config{})
	Handle(w, "t", AtMostOnce(), func(ctx context.Context, t Task[int]) (int, error) {
		return PostJSON[int](ctx, t, server.URL, t.Payload)
	})
	h := w.handlers[0].Steps[0]
	call := handler.Call{Payload: []byte("1")}
	for range 3 {
		if o := h.Call(t.Context(), call); o.Kind != handler.Applied {
			t.Errorf("outcome = %+v", o)
		}
	}
	server.Close()
	if o := h.Call(t.Context(), call); o.Kind != handler.NotApplied || o.Class != message.FailureConnection {
		t.Errorf("outcome of a refused connection = %+v", o)
	}
	if err := h.Probe(t.Context(), message.FailureConnection); !strings.Contains(fmt.Sprint(err), server.Listener.Addr().String()) {
		t.Errorf("probe = %v, want a failure to connect to the same server", err)
	}
}
