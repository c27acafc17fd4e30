package library_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect"
)

// providers are payment APIs, one at each URL. None knows another's idempotency keys. Each loses its first response to a
// key, and one on the host "busy" applies nothing.
type providers struct{ *migration }

func (p providers) RoundTrip(r *http.Request) (*http.Response, error) {
	response := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(`"ok"`))}
	if r.URL.Host == "busy" {
		response.StatusCode = http.StatusTooManyRequests
		response.Header.Set("Retry-After", "30")
		return response, nil
	}
	if _, err := p.charge(r.URL.Hostname()+r.URL.Path, r.Header.Get("Idempotency-Key"), "a"); err != nil {
		response.StatusCode = http.StatusInternalServerError
	}
	return response, nil
}

func (p providers) connect(c *oneeffect.Config) { c.HTTPTransport = p }

func (p providers) releaseCall(fn func(context.Context, oneeffect.Task[string]) (string, error)) {
	p.release(p.connect, func(w *oneeffect.Worker) {
		oneeffect.Handle(w, "order", oneeffect.Idempotent(24*time.Hour), fn, retryLater)
	})
}

func (p providers) releaseYAML(url, fields string) {
	p.t.Setenv("PAY_URL", url)
	p.release(func(c *oneeffect.Config) {
		p.connect(c)
		c.HandlersYAML = []byte("- {type: order, retry: {backoff: 30s..30s}, steps: [{name: charge, request: {url: '${PAY_URL}/charges'}, idempotency: {honoured: true}" + fields + "}]}")
	})
}

func postTo(url string) func(context.Context, oneeffect.Task[string]) (string, error) {
	return func(ctx context.Context, t oneeffect.Task[string]) (string, error) {
		return oneeffect.PostJSON[string](ctx, t, url+"/charges", t.Payload)
	}
}

// inEveryForm runs a test with each form of a handler that charges at a URL, and has no version.
func inEveryForm(t *testing.T, test func(m *migration, deploy func(url string))) {
	for name, deploy := range map[string]func(p providers, url string){
		"Go": func(p providers, url string) { p.releaseCall(postTo(url)) },
		"Go workflow": func(p providers, url string) {
			p.release(p.connect, orderWorkflow(func(wf *orderFlow) (string, error) {
				return oneeffect.RunStep(wf, "charge", oneeffect.Idempotent(24*time.Hour), postTo(url))
			}))
		},
		"YAML":          func(p providers, url string) { p.releaseYAML(url, "") },
		"YAML workflow": func(p providers, url string) { p.releaseYAML(url, ", when: 'true'") },
	} {
		t.Run(name, func(t *testing.T) {
			inMigration(t, func(m *migration) { test(m, func(url string) { deploy(providers{m}, url) }) })
		})
	}
}

var orderA = oneeffect.Ref{Key: "a", MessageType: "order"}

// A call in doubt is repeated only at the same host, port and path (worker/W30).
func TestMoved_CallInDoubtWaitsForItsPlace(t *testing.T) {
	inEveryForm(t, func(m *migration, deploy func(string)) {
		deploy("https://old")
		m.order("order", "a")
		for _, url := range []string{"https://new", "https://old:8443", "https://old/v2"} {
			deploy(url)
			m.pass(4 * time.Minute)
			m.wantCharges("old/charges:a")
			m.wantState(m.worker, orderA, "RUNNING handler-changed")
		}
		deploy("https://old:443")
		m.pass(5 * time.Minute)
		m.wantCharges("old/charges:a")
		m.wantDone("order", "a")
	})
}

// An operator must judge whether two addresses are one system, and the second may be a previous handler's.
func TestMoved_FailureNamesBothAddresses(t *testing.T) {
	inEveryForm(t, func(m *migration, deploy func(string)) {
		deploy("https://east.example")
		m.order("order", "a")
		deploy("https://west.example")
		m.pass(70 * time.Minute)
		info, err := m.worker.Get(m.t.Context(), orderA)
		if err != nil || info.Failure == nil || !strings.Contains(info.Failure.Description, "east.example") || !strings.Contains(info.Failure.Description, "west.example") {
			m.t.Errorf("got the failure %+v and the error %v, want both hosts", info.Failure, err)
		}
	})
}

func TestMoved_WaitEndsAfterAnHour(t *testing.T) {
	inMigration(t, func(m *migration) {
		providers{m}.releaseCall(postTo("https://old"))
		m.order("order", "a")
		providers{m}.releaseCall(func(ctx context.Context, t oneeffect.Task[string]) (string, error) {
			_, _ = postTo("https://new")(ctx, t)
			return "a result that hides the error", nil
		})
		m.pass(58 * time.Minute)
		m.wantState(m.worker, orderA, "RUNNING handler-changed")
		m.pass(3 * time.Minute)
		m.wantCharges("old/charges:a")
		if info, err := m.worker.Get(m.Context(), orderA); err != nil || info.Failure == nil || info.Failure.Reason != "HandlerChanged" || info.Effect != "unknown" {
			t.Errorf("got %+v, %v; want the failure HandlerChanged with an unknown effect", info, err)
		}
	})
}

func TestMoved_CallThatWasNotAppliedFollowsTheHandler(t *testing.T) {
	inEveryForm(t, func(m *migration, deploy func(string)) {
		deploy("https://busy")
		m.order("order", "a")
		deploy("https://new")
		m.pass(2 * time.Minute)
		m.wantCharges("new/charges:a")
		m.wantDone("order", "a")
	})
}

// The call's requests come in another order in each attempt, after a request that differs every time (worker/W30).
func TestMoved_UnchangedCallIsNotParked(t *testing.T) {
	inMigration(t, func(m *migration) {
		providers{m}.releaseCall(func(ctx context.Context, t oneeffect.Task[string]) (string, error) {
			note := t
			note.IdempotencyKey = ""
			_, _ = oneeffect.PostJSON[string](ctx, note, "https://busy/"+strings.Repeat("x", t.Attempt), t.IdempotencyKey)
			urls := []string{"https://one", "https://two"}
			_, first := postTo(urls[t.Attempt%2])(ctx, t)
			_, second := postTo(urls[1-t.Attempt%2])(ctx, t)
			return "", errors.Join(first, second)
		})
		m.order("order", "a")
		m.wantCharges("one/charges:a two/charges:a")
		m.wantDone("order", "a")
	})
}
