package dashboard_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/test/fixture/apitest"
)

func (d *testDashboard) page(id string) string {
	return d.do(http.MethodGet, "/executions/"+id, nil).Body.String()
}

// answers returns the summary at the top of a task's page, without the timeline and the details.
func answers(page string) string {
	page, _, _ = strings.Cut(page, `<details class="more"`)
	return page
}

// answer returns the first paragraph of the section of a task's page that has the given class.
func answer(page, section string) string {
	_, page, _ = strings.Cut(page, `<section class="`+section+`"`)
	page, _, _ = strings.Cut(page, "</p>")
	return page
}

// expect checks that the page contains each text. A text with the prefix "!" must be absent instead.
func (d *testDashboard) expect(page string, texts ...string) {
	d.T.Helper()
	for _, text := range texts {
		if absent, negated := strings.CutPrefix(text, "!"); strings.Contains(page, absent) == negated {
			d.T.Errorf("want %q in %.6000s", text, page)
		}
	}
}

// fill returns the values to submit for the form in the HTML element with the given id: its hidden fields, and a
// sample reason.
func fill(page, id string) url.Values {
	_, page, _ = strings.Cut(page, ` id="`+id+`"`)
	page, _, _ = strings.Cut(page, "</form>")
	form := url.Values{"reason": {"incident 12"}}
	for _, field := range hiddenField.FindAllStringSubmatch(page, -1) {
		form.Set(field[1], html.UnescapeString(field[2]))
	}
	return form
}

// post sets the given fields and submits the form. It returns the resulting page, or the redirect's address.
func (d *testDashboard) post(path string, form url.Values, fields ...string) string {
	for i := 0; i < len(fields); i += 2 {
		form.Set(fields[i], fields[i+1])
	}
	w := d.do(http.MethodPost, path, form)
	return w.Header().Get("Location") + w.Body.String()
}

// failAt creates an execution whose run has failed at the step "charge", after "reserve".
func (d *testDashboard) failAt(id string, failure journal.Failure, change func(*claim.Claim)) {
	d.CreatePrint(id)
	failure.Description = "the bank said no"
	d.PutPrintClaim(id, func(c *claim.Claim) {
		c.Status, c.Failure = claim.StatusFailed, &failure
		c.Plan.Steps = []journal.PlannedStep{{Name: "reserve"}, {Name: "charge"}, {Name: "ship"}}
		c.Steps = journal.Steps{"reserve": {Ref: "res_1"}}
		c.Attempts[0].End = claim.EndFailed + failure.Reason
		c.Attempts[0].Calls = []claim.CallRecord{
			{Step: "reserve", Effect: "applied", Sent: handler.Sent{Key: "k-reserve", KeyIn: "Idempotency-Key"}},
			{Step: "charge", Error: "the bank said no", Sent: handler.Sent{Key: "k-charge", KeyIn: "Request-Id", Downstream: "POST https://bank.example/charges"}},
		}
		if change != nil {
			change(c)
		}
	})
	d.failWith(id, failure)
}

var offered = regexp.MustCompile(`id="(cancel|signal|replay|repair|resolve|assert|discard)"`)

func TestTask_OffersOnlyWhatCanWork(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.CreatePrint("queued")
		d.CreatePrint("running")
		d.PutPrintClaim("running", func(*claim.Claim) {})
		d.CreatePrint("waiting")
		d.PutPrintClaim("waiting", apitest.AwaitsApproval)
		d.CreatePrint("rejected")
		d.FailPrint("rejected", message.DownstreamRejected)
		d.CreatePrint("no-claim")
		d.fail("no-claim", message.OutcomeUnknown)
		d.CreatePrint("reused")
		d.FailPrint("reused", message.IdempotencyKeyReused)
		d.failAt("partial", journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectPartial}, nil)
		d.expect(d.page("partial"), "fixed: replay", "yourself: resolve", "yourself: discard")
		d.failAt("unknown", journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown}, nil)
		d.failAt("repeatable", journal.Failure{Reason: message.AttemptsExhausted, Outcome: journal.EffectUnknown}, func(c *claim.Claim) { c.Plan.Idempotent = true })
		d.expect(answer(d.page("repeatable"), "next"), "replay", "!resolve", "!downstream")
		d.failAt("undone", journal.Failure{Reason: message.WorkflowFailed, Outcome: journal.EffectCompensated}, func(c *claim.Claim) {
			c.Steps, c.Plan, c.Workflow = nil, journal.NoStep(), &journal.Workflow{Undoing: "declined", UndoFinished: true}
		})
		for id, want := range map[string]string{
			"queued": "cancel", "running": "cancel", "waiting": "signal cancel", "rejected": "replay repair discard resolve", "no-claim": "assert discard",
			"reused": "discard", "partial": "replay resolve discard", "unknown": "resolve assert discard", "undone": "discard",
			"repeatable": "replay discard resolve",
		} {
			var got []string
			for _, found := range offered.FindAllStringSubmatch(d.page(id), -1) {
				got = append(got, found[1])
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s offers %q, want %q", id, got, want)
			}
		}
	})
}

func TestTask_NamesTheKeyToLookFor(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		unknown := journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown}
		d.failAt("a", unknown, nil)
		page := answers(d.page("a"))
		d.expect(answer(page, "applied"), "Confirmed: step “reserve”", "“charge” may")
		d.expect(answer(page, "next"), "key", "“charge”")
		d.expect(page, "<dt>Request-Id</dt><dd><code>k-charge<", "<code>POST https://bank.example/charges<", "Idempotency-Key: k-reserve", ">not run<",
			"<button>It is there<", "<button disabled>It is not there<", "!assertNothingApplied", "Ada",
			"!fence", "!lease", "!owner", "!ETag", "!verdict", "!claim")
		if n := strings.Count(page, "the bank said no"); n != 1 {
			t.Errorf("the error appears %d times", n)
		}
		time.Sleep(30 * time.Minute)
		d.expect(d.post("/executions/a/replay", fill(d.page("a"), "assert")), "/executions/a?done=replay")

		d.failAt("b", unknown, func(c *claim.Claim) { c.Attempts[0].Calls = nil })
		page = answers(d.page("b"))
		d.expect(answer(page, "next"), "“charge”", "downstream", "!key")
		d.expect(page, "No idempotency key", "!<code>b")
	})
}

func TestTask_PrefillsAndChecksTheValueOfAResolve(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		const example, anyway = `{"id":""}`, `name="force"`
		for _, test := range []struct {
			id, value string
			fields    []string
			want      []string
		}{
			{"unedited", `{ "id": "" }`, nil, []string{"still the example", `name="unchanged"`, "!" + anyway}},
			{"unedited-forced", example, []string{"force", "yes"}, []string{"still the example"}},
			{"meant", example, []string{"unchanged", "yes"}, []string{"?done=resolve-running"}},
			{"no-reason", `{"id":"ch_1"}`, []string{"reason", ""}, []string{"reason is required", "!" + anyway}},
			{"guessed", `{"chargeId":"ch_1"}`, nil, []string{"expected fields", "chargeId", anyway}},
			{"empty", "", nil, []string{"is empty", anyway}},
			{"mistyped", `{"id":42}`, nil, []string{"wrong JSON type", anyway}},
			{"forced", `{"chargeId":"ch_1"}`, []string{"force", "yes"}, []string{"?done=resolve-running"}},
			{"right", `{"id":"ch_1"}`, nil, []string{"?done=resolve-running"}},
			{"all", example, []string{"all", "yes"}, []string{"?done=resolve"}},
		} {
			d.failAt(test.id, journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown}, func(c *claim.Claim) {
				c.Plan.Steps[1].Expects.JSON = example
			})
			page := d.page(test.id)
			d.expect(page, html.EscapeString(example)+"</textarea>", "!"+anyway, `!name="unchanged"`)
			d.expect(d.post("/executions/"+test.id+"/resolve", fill(page, "resolve"), append(test.fields, "resultRef", "ch_1", "step", "charge", "value", test.value)...), test.want...)
		}
	})
}

func TestStaleForm_ShowsTheTaskAsItIsNow(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.failAt("a", journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown}, nil)
		time.Sleep(30 * time.Minute)
		page := d.page("a")
		d.expect(d.post("/executions/a/resolve", fill(page, "resolve"), "resultRef", "ch_1", "all", "yes"), "?done=resolve")
		d.expect(answers(d.post("/executions/a/replay", fill(page, "assert"))), "Nothing was done", "task completed", "!(412)", "!Precondition", "!ETag")
	})
}
