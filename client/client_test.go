package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/oneeffecttest"
)

// transport serves requests in process and loses the next lose responses.
type transport struct {
	api          http.Handler
	lose, status int
}

func (tr *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	tr.api.ServeHTTP(w, r)
	if tr.status = w.Code; tr.lose > 0 {
		tr.lose--
		return nil, io.ErrUnexpectedEOF
	}
	return w.Result(), nil
}

func register(w *oneeffect.Worker) {
	oneeffect.Handle(w, "job", oneeffect.Idempotent(24*time.Hour), func(_ context.Context, t oneeffect.Task[map[string]int]) (map[string]int, error) {
		if len(t.Payload) == 0 {
			return nil, oneeffect.Permanent(errors.New("empty"))
		}
		return t.Payload, nil
	})
}

func TestClient_AgainstServices(t *testing.T) {
	oneeffecttest.Run(t, oneeffecttest.Options{Register: register}, func(t *testing.T, sys *oneeffecttest.System) {
		ctx, tr := t.Context(), &transport{api: sys.API(), lose: 1}
		c, err := client.New("http://127.0.0.1", client.Options{Transport: tr})
		check := func(got any, ok bool) {
			t.Helper()
			if err != nil || !ok {
				t.Fatalf("got %+v, %v", got, err)
			}
		}
		check(c, c != nil)
		e, err := c.Submit(ctx, client.Submission{Type: "job", Payload: []byte(`{"n":1}`)})
		check(tr.status, tr.status == http.StatusOK) // the retry created nothing
		e, err = c.Wait(ctx, e.ExecutionID)
		check(e, e.Effect == "applied" && string(e.Result.Value) == `{"n":1}`)

		tr.lose = 1
		batch, err := c.SubmitBatch(ctx, []client.Submission{
			{Type: "job", RunAt: time.Now().Add(time.Hour)}, {Type: "other", ExecutionID: e.ExecutionID},
			{Type: "job", ExecutionID: "a", Payload: []byte("{}")}, {Type: "job", ExecutionID: "b", Payload: []byte("{}")},
		})
		check(batch, len(batch) == 4 && batch[0].Status == http.StatusOK && errors.Is(batch[1].Problem, client.ErrKeyReused))
		e, err = c.Get(ctx, batch[0].ExecutionID)
		check(e, e.Waiting.Reason == "scheduled")
		tr.lose = 1
		e, err = c.Cancel(ctx, e.ExecutionID, "")
		check(e, e.Status == client.Cancelled)

		sys.Wait("a")
		tr.lose = 1
		_, lost := c.Replay(ctx, "a", client.ReplayOptions{Reason: "again"})
		check(lost, errors.Is(lost, client.ErrUnavailable))
		e, err = c.Wait(ctx, "a")
		check(e, e.Run == 2 && e.Status == client.Failed)
		e, err = c.Resolve(ctx, "a", "ref", "found")
		check(e, e.Result.Ref == "ref")
		e, err = c.Discard(ctx, "b", "test data")
		check(e, e.Discarded)
		_, missing := c.Get(ctx, "missing")
		check(missing, errors.Is(missing, client.ErrNotFound))

		state, err := c.Pause(ctx, "job", "maintenance")
		check(state, state.Paused)
		types, err := c.Types(ctx)
		check(types, len(types) == 1 && types[0].Reason == "maintenance")
		state, err = c.Resume(ctx, "job", "")
		check(state, !state.Paused)
	})
}

func TestList_FollowsPages(t *testing.T) {
	pages := map[string]string{
		"type=job": `{"executions":[{"executionId":"a"}],"next":"/v1/executions?after=a"}`,
		"after=a":  `{"executions":[{"executionId":"b"}]}`,
	}
	c, err := client.New("http://127.0.0.1", client.Options{Transport: &transport{api: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, pages[r.URL.RawQuery])
	})}})
	if err != nil {
		t.Fatal(err)
	}
	var ids string
	for s, err := range c.List(t.Context(), client.ListOptions{Type: "job"}) {
		if err != nil {
			t.Fatal(err)
		}
		ids += s.ExecutionID
	}
	if ids != "ab" {
		t.Errorf("ids = %q, want ab", ids)
	}
}

func TestFilter_WithEmptyValueFails(t *testing.T) {
	oneeffecttest.Run(t, oneeffecttest.Options{Register: register}, func(t *testing.T, sys *oneeffecttest.System) {
		c, err := client.New("http://127.0.0.1", client.Options{Transport: &transport{api: sys.API()}})
		if err != nil {
			t.Fatal(err)
		}
		sys.Wait(sys.Submit("job", struct{}{}))
		sys.Drain()
		var all client.Filter
		for _, f := range []client.Filter{all.WithType("").WithVerdict("safe"), all.WithReason(""), all.WithCause(""), all.WithVerdict("")} {
			if r, err := c.DiscardDeadLetters(t.Context(), client.BulkRequest{Filter: f, Reason: "r"}); err == nil {
				t.Errorf("%+v: got %+v, want an error", f, r)
			}
		}
		for _, f := range []client.Filter{all, all.WithType("job").WithVerdict("safe")} {
			if r, err := c.DiscardDeadLetters(t.Context(), client.BulkRequest{Filter: f, DryRun: true}); err != nil || r.Done != 1 {
				t.Errorf("%+v: got %+v, %v", f, r, err)
			}
		}
	})
}
