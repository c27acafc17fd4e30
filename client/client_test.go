package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/oneeffecttest"
)

// transport serves requests in process. To make it drop the next n responses, set its lose field to n.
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
		check(tr.status, tr.status == http.StatusOK) // 200 instead of 201: the retry found the existing execution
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
		_, twice := c.Resolve(ctx, "a", "other", "found", client.ResolveOptions{All: true}, client.ResolveOptions{Force: true})
		check(twice, twice != nil)
		e, err = c.Resolve(ctx, "a", "ref", "found")
		check(e, e.Result.Ref == "ref")
		e, err = c.Discard(ctx, "b", "test data")
		check(e, e.Discarded)
		_, missing := c.Get(ctx, "missing")
		check(missing, errors.Is(missing, client.ErrNotFound))

		_, unknown := c.Pause(ctx, "Job", "maintenance")
		check(unknown, unknown != nil && strings.Contains(unknown.Error(), "early"))
		state, err := c.PauseEarly(ctx, "job", "maintenance")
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

func TestListPage_CombinesSingleAndSeveralFilters(t *testing.T) {
	var query string
	c, err := client.New("http://127.0.0.1", client.Options{Transport: &transport{api: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		query = r.URL.RawQuery
		_, _ = io.WriteString(w, "{}")
	})}})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.ListPage(t.Context(), client.ListOptions{Status: client.Failed, Statuses: []client.Status{client.Running}, Type: "a", Types: []string{"b"}})
	if want := "status=FAILED&status=RUNNING&type=b&type=a"; err != nil || query != want {
		t.Errorf("requested %q, %v; want %q", query, err, want)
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

func TestIfMatch_RejectsStaleETag(t *testing.T) {
	oneeffecttest.Run(t, oneeffecttest.Options{Register: register}, func(t *testing.T, sys *oneeffecttest.System) {
		ctx, c := t.Context(), newClient(t, sys.API(), client.Options{})
		created, err := c.SubmitJSON(ctx, []byte(`{"type":"job","payload":{}}`), "key")
		if err != nil || created.Response.Status != http.StatusCreated {
			t.Fatalf("submit: %+v, %v", created, err)
		}
		id, stale := created.ExecutionID, created.Response.ETag
		sys.Wait(id)
		sys.Drain()
		wantStale := func(_ client.Execution, err error) {
			t.Helper()
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Status != http.StatusPreconditionFailed {
				t.Fatalf("with a stale ETag: %v, want 412", err)
			}
		}
		wantStale(c.Replay(ctx, id, client.ReplayOptions{Reason: "r", IfMatch: stale}))
		failed, err := c.Get(ctx, id)
		if err != nil {
			t.Fatal(err)
		}
		if e, err := c.Replay(ctx, id, client.ReplayOptions{Reason: "r", IfMatch: failed.Response.ETag}); err != nil || e.Run != 2 {
			t.Errorf("with the current ETag: %+v, %v", e, err)
		}

		later, err := c.Submit(ctx, client.Submission{Type: "job", RunAt: time.Now().Add(time.Hour)})
		if err != nil {
			t.Fatal(err)
		}
		wantStale(c.Cancel(ctx, later.ExecutionID, "", client.CancelOptions{IfMatch: stale}))
	})
}

func newClient(t *testing.T, api http.Handler, o client.Options) *client.Client {
	t.Helper()
	o.Transport = &transport{api: api}
	c, err := client.New("http://127.0.0.1", o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRetry_DefaultAndCustomPolicy(t *testing.T) {
	twice := func(tries int, _ error) (time.Duration, bool) { return time.Second, tries < 2 }
	get := func(c *client.Client) (client.Execution, error) { return c.Get(context.Background(), "a") }
	discard := func(c *client.Client) (client.Execution, error) { return c.Discard(context.Background(), "a", "r") }
	for name, test := range map[string]struct {
		retry func(int, error) (time.Duration, bool)
		call  func(*client.Client) (client.Execution, error)
		want  []int64 // milliseconds at which requests arrive
	}{
		"read":           {nil, get, []int64{0, 500, 1500, 3500}},
		"action":         {nil, discard, []int64{0}},
		"custom, action": {twice, discard, []int64{0, 1000}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []int64
			start := time.Now()
			_, err := test.call(newClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if got = append(got, time.Since(start).Milliseconds()); r.UserAgent() != "test" {
					t.Errorf("%s: User-Agent = %q", name, r.UserAgent())
				}
				w.WriteHeader(http.StatusServiceUnavailable)
			}), client.Options{Retry: test.retry, Header: http.Header{"User-Agent": {"test"}}}))
			if !errors.Is(err, client.ErrUnavailable) || !slices.Equal(got, test.want) {
				t.Errorf("%s: requests at %v ms, %v; want %v", name, got, err, test.want)
			}
		})
	}
}

func TestChanges_ReconnectsAfterLastEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events := map[string]string{ // the stream's content for each value of the Last-Event-ID header
			"":  "id: 7\nevent: changed\ndata: [{\"executionId\":\"a\"}]\n\n",
			"7": "id: 8\nevent: unknown\ndata: x\n\n",
		}
		c := newClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = io.WriteString(w, events[r.Header.Get("Last-Event-ID")])
		}), client.Options{})
		want := []client.Change{{Connected: true}, {Connected: true, ExecutionIDs: []string{"a"}}, {}, {Connected: true}, {Connected: true, All: true}}
		var got []client.Change
		for change := range c.Changes(t.Context()) {
			if got = append(got, change); len(got) == len(want) {
				break
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
