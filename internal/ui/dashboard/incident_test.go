package dashboard_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

func TestPages_ShowAnIncident(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"a","type":"letter.print","payload":{}}`)
		d.submit(`{"executionId":"b","type":"letter.print","payload":{}}`)
		d.fail("a", message.DownstreamRejected)
		d.submit(`{"executionId":"c","type":"letter.print","payload":{}}`)
		d.fail("c", message.OutcomeUnknown)
		d.DLQ.Messages = []delivery.Dead{{Sequence: 7, Reason: "Garbled"}, {Sequence: 8, Reason: "Other"}}
		garbled := deadletter.IDOf(d.DLQ.Messages[0].Ref()).String()
		for _, step := range []struct {
			path string
			form url.Values
			want string
		}{
			{"/overview", nil, "2 failed, peak 2"},
			{"/", nil, "queued"},
			{"/executions/b", nil, "Waiting for a worker"},
			{"/dead-letters", nil, "2 in total"},
			{"/dead-letters?reason=Garbled", nil, "1 in total"},
			{"/dead-letters?since=yesterday", nil, "UTC time"},
			{"/dead-letters/discard", url.Values{"filter": {`{"reason":"Garbled"}`}}, `name="ids" value="` + garbled + `"`},
			{"/dead-letters/replay", url.Values{"filter": {`{}`}}, "0 to replay, 2 skipped"},
			{"/dead-letters/replay", url.Values{"filter": {`{}`}}, "skipped execution"},
			{"/dead-letters", nil, "message " + garbled + "<"},
			{"/executions/c", nil, "after 2000-"},
			{"/executions/c/replay", url.Values{"reason": {"again"}}, "assertion"},
			{"/dead-letters/discard", url.Values{"confirm": {"yes"}}, "reload"},
			{"/executions/a/discard", url.Values{"reason": {"obsolete"}, "halfDone": {"yes"}}, "?done=discard"},
			{"/executions/a", nil, "was discarded"},
		} {
			method := http.MethodGet
			if step.form != nil {
				method = http.MethodPost
			}
			if w := d.do(method, step.path, step.form); !strings.Contains(w.Body.String()+w.Header().Get("Location"), step.want) {
				t.Errorf("%s %s: want %q in\n%s", method, step.path, step.want, w.Body)
			}
		}
	})
}

func TestBulkDiscard_AsksToCheckTheCompensationOfAResolvedStep(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.failAt("a", journal.Failure{Reason: message.WorkflowFailed, Outcome: journal.EffectCompensated}, func(c *claim.Claim) {
			c.Steps, c.Plan, c.Resolutions = nil, journal.NoStep(), []journal.Resolution{{Step: "reserve"}}
			c.Workflow = &journal.Workflow{Undoing: "declined", UndoFinished: true, Entries: []journal.Entry{
				{Name: "reserve", Ref: "res-1"}, {Name: "release", Kind: journal.KindUndo, Undoes: 1},
			}}
		})
		stored, err := d.Store.Load(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		m, err := stored.Execution.Task(1, stored.ETag).Message("a", stored.At)
		if err != nil {
			t.Fatal(err)
		}
		d.DLQ.Messages = []delivery.Dead{{Sequence: 1, Reason: message.WorkflowFailed, Body: m.Body}}

		const step = "reference res-1"
		d.expect(d.page("a"), step, "operator’s value", "First check", "!Nothing remains")
		d.expect(d.post("/dead-letters/discard", url.Values{}, "filter", `{}`), "0 to discard, 1 skipped", step)
		d.expect(d.post("/dead-letters/discard", url.Values{}, "filter", `{"reason":"WorkflowFailed"}`), `id="unverified"`, "1 of the 1", step)
	})
}

func TestBulkDiscard_PreviewShowsUnknownOutcomes(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"a","type":"letter.print","payload":{}}`)
		d.fail("a", message.OutcomeUnknown)
		stored, err := d.Store.Load(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		m, err := stored.Execution.Task(1, stored.ETag).Message("a", stored.At)
		if err != nil {
			t.Fatal(err)
		}
		d.DLQ.Messages = []delivery.Dead{{Sequence: 1, Reason: message.OutcomeUnknown, Body: m.Body}}
		d.expect(d.do(http.MethodGet, "/dead-letters?reason=OutcomeUnknown", nil).Body.String(), "Check each", "Discard…", "!Replay", "!assertNothingApplied")
		const verdict = ">outcome unknown</td>"
		d.expect(d.post("/dead-letters/discard", url.Values{}, "filter", `{}`), verdict, "0 to discard, 1 skipped")
		d.expect(d.post("/dead-letters/discard", url.Values{}, "filter", `{"reason":"OutcomeUnknown"}`), verdict, "1 to discard", `id="unknown"`, "1 of the 1")
	})
}
