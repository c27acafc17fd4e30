package dashboard_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

func TestResolveForm(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		for _, id := range []string{"step", "all"} {
			d.submit(`{"executionId":"` + id + `","type":"order","payload":{}}`)
			d.fail(id, message.OutcomeUnknown)
			if _, err := d.Claims.Store.Record(id).Create(t.Context(), claim.Claim{
				ID: id, Status: claim.StatusFailed, Run: 1, Fence: 1, TTL: 3600,
				Journal: journal.Journal{
					Plan:    journal.Plan{Steps: []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}}},
					Pending: journal.Pending{Unrecorded: 1},
					Failure: &journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown},
				},
			}); err != nil {
				t.Fatal(err)
			}
		}
		for _, test := range []struct{ method, path, form, want string }{
			{http.MethodGet, "/executions/step", "", `value="charge"`},
			{http.MethodGet, "/executions/step", "", "steps: ship"},
			{http.MethodPost, "/executions/step/resolve", "step=charge&value={id", "not JSON"},
			{http.MethodPost, "/executions/step/resolve", `step=charge&value={"id":4711}`, "?done=resolve-running"},
			{http.MethodGet, "/executions/step?done=resolve-running", "", "A worker does the remaining steps"},
			{http.MethodGet, "/executions/step", "", "4711"},
			{http.MethodPost, "/executions/all/resolve", "step=charge&all=yes", "?done=resolve"},
			{http.MethodGet, "/executions/all", "", "FAILED → COMPLETED"},
		} {
			var form url.Values
			if test.form != "" {
				form, _ = url.ParseQuery("reason=found&resultRef=ch_1&" + test.form)
			}
			if w := d.do(test.method, test.path, form); !strings.Contains(w.Body.String()+w.Header().Get("Location"), test.want) {
				t.Errorf("%s %s %s: %d without %q", test.method, test.path, test.form, w.Code, test.want)
			}
		}
	})
}

func TestResolveForm_AnnouncesNoRunForACancelledParentsChild(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"p","tasks":[{"type":"order","payload":{}},{"type":"order","payload":{}}]}`)
		etag := regexp.MustCompile(`name="etag" value="([^"]*)"`).FindStringSubmatch(d.do(http.MethodGet, "/executions/p", nil).Body.String())[1]
		d.fail("p:0", message.OutcomeUnknown) // changes the parent after its page was loaded
		if _, err := d.Claims.Store.Record("p:0").Create(t.Context(), claim.Claim{
			ID: "p:0", Status: claim.StatusFailed, Run: 1, Fence: 1, TTL: 3600,
			Journal: journal.Journal{
				Plan:    journal.Plan{Steps: []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}}},
				Pending: journal.Pending{Unrecorded: 1},
				Failure: &journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown},
			},
		}); err != nil {
			t.Fatal(err)
		}
		if w := d.do(http.MethodPost, "/executions/p/cancel", url.Values{"etag": {html.UnescapeString(etag)}}); w.Code != http.StatusSeeOther {
			t.Fatalf("cancel: %d %s", w.Code, w.Body)
		}
		d.expect(d.page("p:0"), "stays FAILED", "steps: ship", "!A worker then does")
	})
}

func TestResolveForm_DescribesAWorkflow(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		for id, test := range map[string]struct{ undoing, want, absent string }{
			"step":         {"", "continues", "is completed"},
			"compensation": {"declined", "remaining compensations", `name="all"`},
		} {
			d.submit(`{"executionId":"` + id + `","type":"order","payload":{}}`)
			d.fail(id, message.OutcomeUnknown)
			if _, err := d.Claims.Store.Record(id).Create(t.Context(), claim.Claim{ID: id, Status: claim.StatusFailed, Run: 1, Fence: 1, TTL: 3600, Journal: journal.Journal{
				Workflow: &journal.Workflow{Undoing: test.undoing}, Plan: journal.Plan{Workflow: true, Steps: []journal.PlannedStep{{Name: id}}},
				Failure: &journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown},
			}}); err != nil {
				t.Fatal(err)
			}
			if page := d.do(http.MethodGet, "/executions/"+id, nil).Body.String(); !strings.Contains(page, test.want) || strings.Contains(page, test.absent) {
				t.Errorf("%s: want %q and no %q in %s", id, test.want, test.absent, page)
			}
		}
	})
}

func TestReplayForm_IsOfferedForAnInertVerdictThatTheAPIAccepts(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"a","type":"order","payload":{}}`)
		d.fail("a", message.WorkflowFailed)
		if _, err := d.Claims.Store.Record("a").Create(t.Context(), claim.Claim{ID: "a", Status: claim.StatusFailed, Run: 1, Fence: 1, TTL: 3600, Journal: journal.Journal{
			Workflow: &journal.Workflow{Undoing: "declined", UndoFinished: true, Entries: []journal.Entry{{Name: "charge", Ref: "ch_1"}}}, Plan: journal.Plan{Workflow: true},
			Failure: &journal.Failure{Reason: message.WorkflowFailed, Outcome: journal.EffectPartial},
		}}); err != nil {
			t.Fatal(err)
		}
		if page := d.do(http.MethodGet, "/executions/a", nil).Body.String(); !strings.Contains(page, "<dd>inert</dd>") || !strings.Contains(page, `id="replay"`) {
			t.Errorf("want the verdict inert and a replay form in %s", page)
		}
		if w := d.do(http.MethodPost, "/executions/a/replay", url.Values{"reason": {"added a compensation"}}); w.Code != http.StatusSeeOther {
			t.Errorf("replay: %d %s", w.Code, w.Body)
		}
	})
}

func TestResolveForm_SuppliesALargeValue(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"big","type":"order","payload":{}}`)
		d.fail("big", message.InvalidPayload)
		if _, err := d.Claims.Store.Record("big").Create(t.Context(), claim.Claim{
			ID: "big", Status: claim.StatusFailed, Run: 1, Fence: 1, TTL: 3600,
			Journal: journal.Journal{
				Plan:    journal.Plan{Steps: []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}}},
				Pending: journal.Pending{Unrecorded: 1},
				Steps:   journal.Steps{"charge": {Ref: "ch_1", Large: message.LargeValue{Problem: message.ResultTooLarge(2_000_000)}}},
				Failure: &journal.Failure{Reason: message.InvalidPayload, Outcome: journal.EffectPartial, Lacks: "charge"},
			},
		}); err != nil {
			t.Fatal(err)
		}
		d.expect(d.page("big"), "2000000", `value="charge"`, `value="ch_1"`, "steps: ship")
		value := `"<b>first` + strings.Repeat("{", message.MaxStepResult-10) + `"`
		for range 2 {
			w := d.do(http.MethodPost, "/executions/big/resolve", url.Values{"reason": {"r"}, "resultRef": {"ch_1"}, "step": {"charge"}, "value": {value}})
			if w.Code != http.StatusSeeOther {
				t.Fatalf("resolve: %d %.3000s", w.Code, w.Body)
			}
		}
		d.expect(d.page("big"), "1048576", "&lt;b&gt;first", "!<b>first")
	})
}
