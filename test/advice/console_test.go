package advice_test

import (
	"cmp"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"

	"oneeffect/internal/tasks/advice"
)

// forms has the id of the form that takes each action.
var forms = map[advice.Action]string{
	advice.Signal: "signal", advice.Wake: "wake", advice.Pause: "pause", advice.Resume: "resume", advice.Replay: "replay", advice.Assert: "assert",
	advice.Repair: "repair", advice.Resolve: "resolve", advice.Cancel: "cancel", advice.Discard: "discard",
}

var (
	formAction  = regexp.MustCompile(`<form [^>]*action="([^"]*)"`)
	formField   = regexp.MustCompile(`<(?:input|textarea) [^>]*?name="(\w+)"[^>]*>`)
	markCommand = regexp.MustCompile(`<code>(taskctl mark-done .*?)</code>`)
	fieldValue  = regexp.MustCompile(` value="([^"]*)"`)
)

func (w *world) pageOf(name string) string {
	if w.source == orchestrator {
		return "/executions/" + name
	}
	return "/find?key=" + strings.ReplaceAll(name, orderID, orderKey) // the console finds only a child by its id
}

// findForm checks that the console shows a step, and returns a function that submits its form. It returns nil if the
// step has none. earlier are the lines that taskctl printed before the step.
func (o *operator) findForm(a advised, earlier []string) (submit func()) {
	page, shown := o.request(o.page, nil), string(a.when[1:]) // a sentence starts with a capital
	if a.do == advice.Check {
		shown = "Look for "
	} else if a.when == advice.NoLongerWanted { // the console has only the form of an optional step
		shown = "Cancel"
	}
	if !strings.Contains(html.UnescapeString(page), shown) {
		o.t.Fatalf("%s does not show %q:\n%s", o.page, a.when, page)
	}
	if a.do == advice.MarkDone {
		line := markCommand.FindStringSubmatch(html.UnescapeString(page))
		if line == nil {
			o.t.Fatalf("%s has no command that marks the key:\n%s", o.page, page)
		}
		return func() { o.mustRun(line[1]) }
	}
	id := forms[a.do]
	if n := strings.Count(strings.Join(earlier, "\n"), ": taskctl resolve "); n > 0 && a.do == advice.Resolve {
		id = fmt.Sprint(id, "-", n)
	}
	if a.when == advice.OnlyRenamed { // it follows the plain replay
		id += "-1"
	}
	if id == "" {
		return nil
	} else if a.when == advice.NotReceived {
		id = "waiting0-" + id
	}
	// A step that concerns another dead letter links to that one's page.
	if link := regexp.MustCompile(regexp.QuoteMeta(shown) + `[^<]*<a href="([^"]*)"`).FindStringSubmatch(html.UnescapeString(page)); link != nil {
		page = o.request(link[1], nil)
	}
	_, form, _ := strings.Cut(page, ` id="`+id+`"`)
	form, _, _ = strings.Cut(form, "</form>")
	action := formAction.FindStringSubmatch(form)
	if action == nil {
		o.t.Fatalf("%s has no form %q:\n%s", o.page, id, page)
	}
	return func() { o.request(html.UnescapeString(action[1]), fill(form)) }
}

// fill returns what a browser sends for a form, once the operator has completed the fields that it requires.
func fill(form string) url.Values {
	entered := map[string]string{"value": value, "field0": effectID, "body": repaired, "payload": repaired, "resultRef": effectID, "messageType": taskTypes[0], "reason": "advised"}
	fields := url.Values{}
	for _, field := range formField.FindAllStringSubmatch(form, -1) {
		tag, name, preset := field[0], field[1], ""
		if v := fieldValue.FindStringSubmatch(tag); v != nil {
			preset = html.UnescapeString(v[1])
		}
		if !strings.Contains(tag, `type="checkbox"`) || strings.Contains(tag, " required") {
			fields.Set(name, cmp.Or(preset, entered[name]))
		}
	}
	return fields
}

// request reads a page of the console, or posts a form to it.
func (o *operator) request(address string, form url.Values) (page string) {
	r, w := httptest.NewRequest(http.MethodGet, "http://localhost"+address, strings.NewReader(form.Encode())), httptest.NewRecorder()
	if form != nil {
		r.Method = http.MethodPost
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if o.console.ServeHTTP(w, r); w.Code >= http.StatusBadRequest {
		_, main, _ := strings.Cut(w.Body.String(), "<main")
		o.t.Fatalf("%s %s with %v: status %d: %.1000s", r.Method, address, form, w.Code, main)
	}
	return w.Body.String()
}
