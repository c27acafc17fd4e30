package dashboard_test

import (
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/ui/api"
)

// previewCancel previews a bulk cancel, checks that the page contains want, and returns the confirmation form.
func (d *testDashboard) previewCancel(selection url.Values, want string) url.Values {
	d.T.Helper()
	page := d.postCancel(selection, http.StatusOK, want)
	form := url.Values{"confirm": {"yes"}, "reason": {"wrong file"}}
	for _, field := range hiddenField.FindAllStringSubmatch(page, -1) {
		form.Set(field[1], html.UnescapeString(field[2]))
	}
	return form
}

func (d *testDashboard) postCancel(form url.Values, status int, want string, header ...string) string {
	d.T.Helper()
	w := d.do(http.MethodPost, "/cancellations", form, header...)
	if w.Code != status || !strings.Contains(w.Body.String(), want) {
		d.T.Errorf("%v: want %d and %q, got %d %.4000s", form, status, want, w.Code, w.Body)
	}
	return w.Body.String()
}

func (d *testDashboard) wantStatus(want execution.Status, ids ...string) {
	d.T.Helper()
	for _, id := range ids {
		if got := d.Load(id).Execution.Status; got != want {
			d.T.Errorf("%s is %s, want %s", id, got, want)
		}
	}
}

func TestBulkCancel_ReachesEveryPageOfThePreviewedPeriod(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.CreatePrint("early")
		time.Sleep(time.Minute)
		since := time.Now().UTC().Format("2006-01-02T15:04")
		for i := range 203 {
			d.CreatePrint(fmt.Sprint("task-", i))
		}
		d.Create("other-type")
		time.Sleep(time.Second)
		confirm := d.previewCancel(url.Values{"type": {"letter.print"}, "since": {since}, "until": {"2999-01-01T00:00"}}, " 203 to cancel")
		d.wantStatus(execution.Running, "task-0")

		d.CreatePrint("late")
		d.fail("task-1", "DownstreamRejected")
		d.ArmExecutions(control.Rule{Match: control.Match{Key: "task-2"}, Do: "answer", Status: http.StatusForbidden, Times: 1})
		d.expect(d.postCancel(confirm, http.StatusOK, "201 cancelled"), "0 skipped", "1 failed", "1 had finished")
		d.postCancel(confirm, http.StatusOK, `task-2</a></th><td data-label="Result">failed`) // submitting the form again shows the same result, and cancels nothing more
		d.wantStatus(execution.Running, "early", "other-type", "late", "task-2")
		d.wantStatus(execution.Cancelled, "task-0", "task-202")
		if e := d.Load("task-0").Execution; e.CancelledBy().Reason != "wrong file" {
			t.Errorf("cancelled by %+v", e.CancelledBy())
		}
	})
}

func TestBulkCancel_RejectsBadInputAndOtherCallers(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.CreatePrint("task")
		time.Sleep(time.Second)
		confirm := d.previewCancel(url.Values{"type": {"letter.print"}}, " 1 to cancel")
		for field, c := range map[string]struct{ value, want string }{
			"reason":    {" ", "reason is required"},
			"filter":    {`{"type":"letter.print"}`, "reload the page"},
			"previewed": {"", "reload the page"},
		} {
			form := maps.Clone(confirm)
			form.Set(field, c.value)
			d.postCancel(form, http.StatusBadRequest, c.want)
		}
		d.postCancel(url.Values{"type": {"t"}, "since": {"today"}}, http.StatusBadRequest, "UTC time")
		if page := d.postCancel(url.Values{"type": {"<i>"}}, http.StatusBadRequest, "type"); strings.Contains(page, "<i>") {
			t.Errorf("text became markup in %s", page)
		}
		if form := d.previewCancel(url.Values{"type": {"t"}}, " 0 to cancel"); form.Has("filter") {
			t.Error("an empty preview can be confirmed")
		}
		d.postCancel(confirm, http.StatusForbidden, "", "Sec-Fetch-Site", "cross-site")

		d.caller = &api.Principal{Name: "reader", Roles: []api.Role{api.Read}}
		if role := api.Needs(httptest.NewRequest(http.MethodPost, "/cancellations", nil)); role != api.Operate {
			t.Errorf("package auth would require the role %s", role)
		}
		if w := d.do(http.MethodGet, "/", nil); w.Code != http.StatusOK || strings.Contains(w.Body.String(), "/cancellations") {
			t.Errorf("a reader gets %d %s", w.Code, w.Body)
		}
		d.wantStatus(execution.Running, "task")
	})
}
