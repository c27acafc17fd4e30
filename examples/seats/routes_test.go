package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

// request fails the test unless the service responds with the wanted status. It decodes the response to a success.
func request[R any](t *testing.T, sys *oneeffecttest.System, method, path, body string, want int) (result R) {
	t.Helper()
	response := httptest.NewRecorder()
	routes(sys.Worker()).ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body)))
	if response.Code != want {
		t.Fatalf("%s %s %.40s: status %d, want %d: %s", method, path, body, response.Code, want, response.Body)
	}
	if want >= http.StatusBadRequest {
		return result
	}
	if err := json.Unmarshal(response.Body.Bytes(), &result); err != nil {
		t.Fatal(err)
	}
	return result
}

func put(t *testing.T, sys *oneeffecttest.System, account, id string, add, want int) task {
	t.Helper()
	return request[task](t, sys, http.MethodPut, "/accounts/"+account+"/changes/"+id, fmt.Sprintf(`{"add":%d}`, add), want)
}

type taskList struct {
	Tasks    []task
	Complete bool
}

func TestPutChange_AppliesARepeatedRequestOnce(t *testing.T) {
	f := newBilling()
	oneeffecttest.Run(t, f.options(), func(t *testing.T, sys *oneeffecttest.System) {
		for range 2 {
			if got := put(t, sys, "42", "c1", 5, http.StatusOK); string(got.Result) != `{"applied":true,"seats":15}` {
				t.Errorf("the task is %s with the result %s, want 15 seats", got.Status, got.Result)
			}
		}
		put(t, sys, "42", "c1", 6, http.StatusConflict)
		put(t, sys, "43", "c1", 1, http.StatusOK) // each account has its own ids
		if counts, _ := f.state(); counts["42"] != 15 || counts["43"] != 11 || f.Effects() != 2 {
			t.Errorf("seats = %v after %d writes, want 15 and 11 after 2", counts, f.Effects())
		}
	})
}

// The second change arrives after the first has read the count, and before it has written it.
func TestPutChange_LosesNoConcurrentChange(t *testing.T) {
	f := newBilling()
	f.writeDelay = 8 * time.Second
	oneeffecttest.Run(t, f.options(), func(t *testing.T, sys *oneeffecttest.System) {
		if got := put(t, sys, "42", "c1", 5, http.StatusAccepted); got.Status != oneeffect.StatusRunning {
			t.Errorf("the first change is %s, want it to run", got.Status)
		}
		put(t, sys, "42", "c2", -3, http.StatusAccepted)
		sys.Drain()
		second := put(t, sys, "42", "c2", -3, http.StatusOK)
		if counts, _ := f.state(); counts["42"] != 12 || string(second.Result) != `{"applied":true,"seats":12}` {
			t.Errorf("seats = %v, and the second result is %s, want 12 in both", counts, second.Result)
		}
	})
}

func TestPutChange_ReportsAChangeThatIsNotApplied(t *testing.T) {
	f := newBilling()
	oneeffecttest.Run(t, f.options(), func(t *testing.T, sys *oneeffecttest.System) {
		if got := put(t, sys, "42", "c1", -11, http.StatusOK); string(got.Result) != `{"applied":false,"seats":10}` || len(sys.DeadLetters()) > 0 {
			t.Errorf("too few seats: the result is %s, want a refusal without a dead letter", got.Result)
		}
		if f.Effects() != 0 {
			t.Errorf("%d writes, want none", f.Effects())
		}
	})
}

// An operator may replay or resolve a failed change, so only a cancel gives the client its 200.
func TestPutChange_KeepsAFailedChangeOpen(t *testing.T) {
	for effect, responses := range map[oneeffect.Effect][]int{
		oneeffect.EffectNone:    {http.StatusBadRequest},
		oneeffect.EffectUnknown: {http.StatusInternalServerError, http.StatusBadRequest},
	} {
		f := newBilling()
		o, writes := f.options(), 0
		o.Downstream = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				f.routes().ServeHTTP(w, r)
				return
			}
			w.WriteHeader(responses[min(writes, len(responses)-1)])
			writes++
		})
		oneeffecttest.Run(t, o, func(t *testing.T, sys *oneeffecttest.System) {
			put(t, sys, "42", "c1", 5, http.StatusAccepted)
			sys.Drain()
			failed := put(t, sys, "42", "c1", 5, http.StatusAccepted)
			listed := request[taskList](t, sys, http.MethodGet, "/accounts/42/tasks", "", http.StatusOK).Tasks
			for _, got := range []task{failed, listed[0]} {
				if got.Status != oneeffect.StatusFailed || got.Effect != effect || got.Advice == "" || got.Result != nil {
					t.Errorf("the task is %+v, want it failed with the effect %s, and advice", got, effect)
				}
			}

			if err := sys.Worker().Cancel(t.Context(), oneeffect.Ref{Key: "42/c1", MessageType: "seats.change"}); err != nil {
				t.Fatal(err)
			}
			got := put(t, sys, "42", "c1", 5, http.StatusOK)
			if got.Status != oneeffect.StatusCancelled || got.Effect != effect || (got.Advice == "") != (effect == oneeffect.EffectNone) {
				t.Errorf("the task is %+v, want it cancelled with the effect %s, and advice unless that is none", got, effect)
			}
		})
	}
}

func TestPutChange_RejectsBadInput(t *testing.T) {
	oneeffecttest.Run(t, newBilling().options(), func(t *testing.T, sys *oneeffecttest.System) {
		for _, body := range []string{"", "{}", `{"add":"5"}`, `{"add":10001}`, `{"add":-10001}`, strings.Repeat(" ", 1<<10) + `{"add":5}`} {
			request[task](t, sys, http.MethodPut, "/accounts/42/changes/c1", body, http.StatusBadRequest)
		}
		put(t, sys, "4%2F2", "c1", 5, http.StatusBadRequest)
		put(t, sys, "42", strings.Repeat("c", 65), 5, http.StatusBadRequest)
		if results := sys.Results(); len(results) > 0 {
			t.Errorf("tasks = %+v, want none", results)
		}
	})
}

func TestListTasks_HasOneAccountsChangesAndInvoicesNewestFirst(t *testing.T) {
	o := newBilling().options()
	o.Schedules = true
	oneeffecttest.Run(t, o, func(t *testing.T, sys *oneeffecttest.System) {
		put(t, sys, "42", "c1", 5, http.StatusOK)
		put(t, sys, "43", "c1", 5, http.StatusOK)
		sys.Advance(24 * time.Hour)
		put(t, sys, "42", "c2", 1, http.StatusOK)

		list := request[taskList](t, sys, http.MethodGet, "/accounts/42/tasks", "", http.StatusOK)
		var types []string
		for _, listed := range list.Tasks {
			types = append(types, listed.Type)
		}
		if !list.Complete || !slices.Equal(types, []string{"seats.change", "billing.invoice", "seats.change"}) || list.Tasks[0].Key != "42/c2" {
			t.Errorf("list = %+v, want c2, January's invoice and c1", list)
		}
		if list := request[taskList](t, sys, http.MethodGet, "/accounts/44/tasks", "", http.StatusOK); len(list.Tasks) > 0 {
			t.Errorf("another account's list = %+v, want it empty", list)
		}
	})
}
