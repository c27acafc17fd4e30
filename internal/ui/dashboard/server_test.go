package dashboard_test

import (
	"encoding/json/jsontext"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/ui/api"
	"oneeffect/internal/ui/dashboard"
	"oneeffect/test/fixture/apitest"
)

// testDashboard is a dashboard in front of an orchestrator's API.
type testDashboard struct {
	*apitest.Env
	server *dashboard.Server
	caller *api.Principal // nil is anonymous
}

// withDashboard runs a test in virtual time, with live updates running.
func withDashboard(t *testing.T, test func(t *testing.T, d *testDashboard)) {
	t.Helper()
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		server, err := dashboard.New(dashboard.Options{API: env.Handler(), Workers: env.WorkerReport, MaxSubscribers: 3, Log: env.Log})
		env.Fixture.Must(err)
		env.Changed, env.Watched = server.Live.Publish, server.Live.HasSubscribers
		env.Fixture.Go(env.Follow)
		env.Fixture.Go(server.Run)
		time.Sleep(2 * time.Second)
		test(t, &testDashboard{Env: env, server: server})
	})
}

// do sends a request as a browser would.
func (d *testDashboard) do(method, path string, form url.Values, header ...string) *httptest.ResponseRecorder {
	d.T.Helper()
	r := httptest.NewRequest(method, path, strings.NewReader(form.Encode()))
	r.Header.Set("Accept", "text/html,application/xhtml+xml,*/*;q=0.8")
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	if d.caller != nil {
		r = r.WithContext(api.WithPrincipal(r.Context(), *d.caller))
	}
	w := httptest.NewRecorder()
	d.server.Handler().ServeHTTP(w, r)
	return w
}

// submit creates an execution and waits until the list shows it.
func (d *testDashboard) submit(body string) {
	d.T.Helper()
	r := httptest.NewRequest(http.MethodPost, "/v1/executions", strings.NewReader(body))
	w := httptest.NewRecorder()
	d.server.Handler().ServeHTTP(w, r)
	if w.Code != http.StatusCreated {
		d.T.Fatalf("%d %s", w.Code, w.Body)
	}
	time.Sleep(2 * time.Second)
}

// fail delivers a failure event for an execution.
func (d *testDashboard) fail(id, reason string) {
	d.T.Helper()
	d.failWith(id, journal.Failure{Reason: reason, Description: "the call failed", Outcome: journal.EffectUnknown})
}

func (d *testDashboard) failWith(id string, f journal.Failure) {
	d.T.Helper()
	event := message.Event{Failed: &message.Failed{ExecutionID: id, Run: 1, Fence: 1, Reason: f.Reason, Description: f.Description, Outcome: f.Outcome}}
	m, err := event.Message(time.Now())
	if err != nil {
		d.T.Fatal(err)
	}
	if s := d.Handle(d.T.Context(), delivery.Delivery{Body: m.Body, MessageID: m.ID, Count: 1}); s.Action != delivery.Complete {
		d.T.Fatalf("%+v", s)
	}
	time.Sleep(2 * time.Second)
}

func TestList_FiltersAndSearches(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"82f3","type":"customer.create","payload":{"name":"Ada"}}`)
		d.submit(`{"executionId":"82f4","type":"letter.print","payload":{"to":"Ada"}}`)
		d.fail("82f4", message.OutcomeUnknown)
		row := regexp.MustCompile(`data-id="([^"]*)"`)
		for path, want := range map[string]string{
			"/": "82f4 82f3", "/?status=FAILED": "82f4", "/?type=customer.create&q=": "82f3", "/?q=Outcome": "82f4", "/?q=82f": "82f4 82f3", "/?status=CANCELLED": "",
		} {
			w := d.do(http.MethodGet, path, nil)
			var got []string
			for _, found := range row.FindAllStringSubmatch(w.Body.String(), -1) {
				got = append(got, found[1])
			}
			if w.Code != http.StatusOK || strings.Join(got, " ") != want {
				t.Errorf("%s: %d %q, want %q", path, w.Code, got, want)
			}
			if limited := strings.Contains(w.Body.String(), "whole key"); limited != strings.HasPrefix(path, "/?q=") {
				t.Errorf("%s says where its search ends: %t", path, limited)
			}
		}
		if w := d.do(http.MethodGet, "/?q=82f3", nil); w.Code != http.StatusSeeOther || w.Header().Get("Location") != "/executions/82f3" {
			t.Errorf("exact ID: %d to %s", w.Code, w.Header().Get("Location"))
		}
		if w := d.do(http.MethodGet, "/?status=DONE", nil); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), `role="alert"`) || !strings.Contains(w.Body.String(), "unknown status") {
			t.Errorf("unknown status: %d %s", w.Code, w.Body)
		}
		if w := d.do(http.MethodGet, "/", nil, "Accept", "*/*"); !strings.HasPrefix(w.Body.String(), "oneeffect orchestrator") {
			t.Errorf("without Accept: text/html: %s", w.Body)
		}
		if w := d.do(http.MethodGet, "/executions/unknown", nil); w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "no execution") {
			t.Errorf("unknown execution: %d", w.Code)
		}
	})
}

// The cancel, replay and resolve forms go through the API, so its checks of the ETag, the status and the required
// fields apply to them (dashboard/P2).
func TestForms_GoThroughTheAPI(t *testing.T) {
	withDashboard(t, func(t *testing.T, b *testDashboard) {
		for _, id := range []string{"cancelled", "sure", "unsure", "resolved"} {
			b.submit(`{"executionId":"` + id + `","type":"letter.print","payload":{}}`)
		}
		b.fail("sure", message.DownstreamRejected)
		b.fail("unsure", message.OutcomeUnknown)
		b.fail("resolved", message.OutcomeUnknown)
		time.Sleep(30 * time.Minute)
		etag := func(id string) string {
			found := regexp.MustCompile(`name="etag" value="([^"]*)"`).FindStringSubmatch(b.do(http.MethodGet, "/executions/"+id, nil).Body.String())
			if found == nil {
				t.Fatalf("%s has no form", id)
			}
			return strings.ReplaceAll(found[1], "&#34;", `"`)
		}
		for _, test := range []struct {
			path, id string
			form     url.Values
			status   int
			want     string
		}{
			{"cancel", "cancelled", url.Values{"reason": {"x"}}, http.StatusBadRequest, "reload the page"},
			{"cancel", "cancelled", url.Values{"reason": {"x"}, "etag": {`"another"`}}, http.StatusPreconditionFailed, "has changed"},
			{"cancel", "cancelled", url.Values{"reason": {"x"}, "etag": {etag("cancelled")}}, http.StatusSeeOther, "/executions/cancelled?done=cancel"},
			{"replay", "cancelled", url.Values{"reason": {"x"}}, http.StatusConflict, "not FAILED"},
			{"replay", "sure", url.Values{}, http.StatusBadRequest, "reason is required"},
			{"replay", "sure", url.Values{"reason": {"x"}, "etag": {etag("sure")}}, http.StatusSeeOther, "/executions/sure?done=replay"},
			{"replay", "unsure", url.Values{"reason": {"I think so"}}, http.StatusConflict, "may have succeeded"},
			{"replay", "unsure", url.Values{"reason": {"x"}, "assertNothingApplied": {"yes"}, "back": {"/dead-letters"}}, http.StatusSeeOther, "/dead-letters?done=unsure"},
			{"resolve", "resolved", url.Values{"reason": {"x"}}, http.StatusBadRequest, "result reference has 0"},
			{"resolve", "unknown", url.Values{"reason": {"x"}, "resultRef": {"y"}}, http.StatusNotFound, "no execution"},
		} {
			w := b.do(http.MethodPost, "/executions/"+test.id+"/"+test.path, test.form)
			if w.Code != test.status || !strings.Contains(w.Body.String()+w.Header().Get("Location"), test.want) {
				t.Errorf("%s %s %v: %d %q, want %d and %q", test.path, test.id, test.form, w.Code, w.Header().Get("Location"), test.status, test.want)
			}
		}
		if w := b.do(http.MethodGet, "/executions/cancelled", nil); !strings.Contains(w.Body.String(), "cancelled by anonymous · x") || !strings.Contains(w.Body.String(), ">Operator</text>") {
			t.Error("the timeline does not show who cancelled")
		}
	})
}

// A replay is rejected if the execution has changed since the operator loaded the page (dashboard/P2).
func TestReplayForm_IsConditionalOnTheVersionShown(t *testing.T) {
	withDashboard(t, func(t *testing.T, b *testDashboard) {
		b.submit(`{"executionId":"82f3","type":"letter.print","payload":{}}`)
		b.fail("82f3", message.DownstreamRejected)
		task := message.Task{ExecutionID: "82f3", Run: 1, Type: "letter.print", Payload: jsontext.Value(`{}`), Deadline: time.Now(), NotAfter: time.Now()}
		m, err := task.Message("82f3", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		b.DLQ.Messages = []delivery.Dead{{Sequence: 1, MessageID: m.ID, Body: m.Body, Reason: message.DownstreamRejected}}
		form := func() url.Values {
			sent := url.Values{"reason": {"x"}}
			for _, hidden := range regexp.MustCompile(`type="hidden" name="([^"]*)" value="([^"]*)"`).FindAllStringSubmatch(b.do(http.MethodGet, "/dead-letters", nil).Body.String(), -1) {
				sent.Set(hidden[1], html.UnescapeString(hidden[2]))
			}
			return sent
		}
		old := form()
		stored, err := b.Store.Load(t.Context(), "82f3")
		if err != nil {
			t.Fatal(err)
		}
		seen := execution.Change{From: execution.Failed, Status: execution.Failed, EndedAt: stored.Execution.EndedAt, Note: execution.Note{At: time.Now(), What: "seen"}}
		if _, err := b.Store.Change(t.Context(), "82f3", seen, stored.ETag); err != nil {
			t.Fatal(err)
		}
		if w := b.do(http.MethodPost, "/executions/82f3/replay", old); w.Code != http.StatusPreconditionFailed {
			t.Errorf("stale ETag: %d to %q", w.Code, w.Header().Get("Location"))
		}
		if w := b.do(http.MethodPost, "/executions/82f3/replay", form()); w.Header().Get("Location") != "/dead-letters?done=82f3" {
			t.Errorf("current ETag: %d to %q", w.Code, w.Header().Get("Location"))
		}
	})
}

// Cross-origin requests and requests that are not forms change nothing (dashboard/P2).
func TestForms_RejectCrossOriginRequests(t *testing.T) {
	withDashboard(t, func(t *testing.T, b *testDashboard) {
		b.submit(`{"executionId":"82f3","type":"customer.create","payload":{}}`)
		for _, header := range [][]string{{"Origin", "https://evil.example"}, {"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Origin", "null"}} {
			for _, path := range []string{"/executions/82f3/cancel", "/v1/executions/82f3/cancel"} {
				w := b.do(http.MethodPost, path, url.Values{"etag": {"*"}}, header...)
				if w.Code != http.StatusForbidden || w.Header().Get("Content-Type") != "application/problem+json" || !strings.Contains(w.Body.String(), "urn:oneeffect:problem:"+string(api.CrossOrigin)) {
					t.Errorf("%s, %q: %d %s", path, header, w.Code, w.Body)
				}
			}
		}
		if w := b.do(http.MethodPost, "/executions/82f3/cancel", url.Values{"etag": {"*"}}, "Content-Type", "text/plain"); w.Code != http.StatusBadRequest {
			t.Errorf("as text: %d", w.Code)
		}
		if w := b.do(http.MethodPost, "/executions/82f3/cancel", url.Values{"reason": {strings.Repeat("x", 20<<10)}}); w.Code != http.StatusBadRequest {
			t.Errorf("too long: %d", w.Code)
		}
		if w := b.do(http.MethodGet, "/executions/82f3", nil); !strings.Contains(w.Body.String(), ">RUNNING<") {
			t.Error("the execution is no longer RUNNING")
		}
		if w := b.do(http.MethodPost, "/executions/82f3/cancel", url.Values{"etag": {"*"}, "back": {"//evil.example"}}, "Sec-Fetch-Site", "same-origin"); w.Header().Get("Location") != "/executions/82f3?done=cancel" {
			t.Errorf("same origin: %d to %s", w.Code, w.Header().Get("Location"))
		}
	})
}

// Package auth enforces the role. The dashboard only hides the forms.
func TestForms_AreHiddenWithoutOperateRole(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"82f3","type":"customer.create","payload":{}}`)
		d.caller = &api.Principal{Name: "ada", Roles: []api.Role{api.Read}}
		w := d.do(http.MethodGet, "/executions/82f3", nil)
		if w.Code != http.StatusOK || strings.Contains(w.Body.String(), "/cancel") || !strings.Contains(w.Body.String(), "ada") {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}

// A user without the Read role who submits a form sees only its result, not the execution's page
// (dashboard/P2).
func TestForms_ShowNoTaskWithoutReadRole(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"82f3","type":"letter.print","payload":{"iban":"DE89"}}`)
		d.fail("82f3", message.OutcomeUnknown)
		for _, roles := range [][]api.Role{{api.Operate}, {api.Operate, api.Read}} {
			d.caller = &api.Principal{Name: "ada", Roles: roles}
			for _, action := range []string{"cancel", "replay", "repair", "resolve", "signal", "discard"} {
				w := d.do(http.MethodPost, "/executions/82f3/"+action, url.Values{"value": {"{"}})
				if page := w.Body.String(); w.Code/100 != 4 || w.Code == http.StatusForbidden || strings.Contains(page, "DE89") != d.caller.May(api.Read) {
					t.Errorf("%s with %v: %d %s", action, roles, w.Code, page)
				}
			}
		}
		d.caller = &api.Principal{Name: "ada", Roles: []api.Role{api.Operate}}
		if w := d.do(http.MethodGet, "/executions/82f3", nil); w.Code != http.StatusForbidden {
			t.Errorf("the API was read without the role: %d", w.Code)
		}
	})
}

// Input is rendered only as plain text, and pages load only this package's files (dashboard/P1).
func TestPages_EscapeInputAndLoadOnlyOwnAssets(t *testing.T) {
	withDashboard(t, func(t *testing.T, b *testDashboard) {
		const hostile = `</script><script>alert(1)</script>\"'><img src=x onerror=alert(1)>`
		b.submit(`{"executionId":"82f3","type":"letter.print","payload":{"<script>":"` + hostile + `"}}`)
		b.fail("82f3", message.DownstreamRejected)
		b.DLQ.Messages = []delivery.Dead{{Sequence: 1, MessageID: hostile, Reason: hostile, Description: hostile, Body: []byte(hostile)}}
		for _, path := range []string{"/", "/overview", "/executions/82f3", "/dead-letters", "/executions/unknown", "/?q=%3Cscript%3Ealert(1)", "/executions/82f3?done=%3Cscript%3E", "/dead-letters?done=%3Cscript%3E"} {
			w := b.do(http.MethodGet, path, nil)
			text := w.Body.String()
			if p := w.Header().Get("Content-Security-Policy"); !strings.Contains(p, "default-src 'none'") || strings.Contains(p, "unsafe") || w.Header().Get("X-Content-Type-Options") != "nosniff" {
				t.Errorf("%s: policy %q", path, p)
			}
			if strings.Count(text, "<script") != 1 || strings.Contains(text, "<img src=x") || strings.Contains(text, " style=") || strings.Contains(text, "onerror=alert(1)>") || strings.Contains(text, "ZgotmplZ") {
				t.Errorf("%s:\n%s", path, text)
			}
			for _, loaded := range regexp.MustCompile(`(?:src|href|action)="([^"]*)"`).FindAllStringSubmatch(text, -1) {
				if loaded[1] != "" && loaded[1][0] != '/' && loaded[1][0] != '#' {
					t.Errorf("%s leads to %q", path, loaded[1])
				}
			}
		}
		assets := regexp.MustCompile(`/assets/[0-9a-f]{16}/`).FindString(b.do(http.MethodGet, "/", nil).Body.String())
		for name, want := range map[string]string{"page.css": "text/css", "page.js": "javascript", "icon.svg": "image/svg+xml"} {
			path := assets + name
			if w := b.do(http.MethodGet, path, nil); w.Header().Get("Cache-Control") != "private, max-age=31536000, immutable" || w.Code != http.StatusOK || !strings.Contains(w.Header().Get("Content-Type"), want) {
				t.Errorf("%s: %d %s", path, w.Code, w.Header().Get("Content-Type"))
			}
		}
		for _, path := range []string{"/assets/", assets, assets + "../page.go", assets + "nothing", "/assets/page.js", "/assets/0123456789abcdef/page.js", "/executions/82f3/timeline", "/nowhere"} {
			if w := b.do(http.MethodGet, path, nil); w.Code != http.StatusNotFound {
				t.Errorf("%s: %d", path, w.Code)
			}
		}
	})
}
