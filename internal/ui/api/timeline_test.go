package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/propagation"

	"oneeffect/internal/message"
	"oneeffect/test/fixture/apitest"
)

func TestTimeline_MergesExecutionAndClaim(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Ctx = propagation.TraceContext{}.Extract(t.Context(), propagation.MapCarrier{"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"})
		env.CreatePrint("82f3")
		time.Sleep(time.Second)
		env.FailPrint("82f3", message.OutcomeUnknown)
		time.Sleep(time.Second)
		if w := env.Do(http.MethodPost, "/v1/executions/82f3/resolve", `{"reason":"seen","resultRef":"tray/7"}`); w.Code != http.StatusOK {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		timeline := apitest.Decode[struct {
			TraceID string `json:"traceId"`
			Status  string `json:"status"`
			Claim   struct {
				Status string `json:"status"`
				Fence  int64  `json:"fence"`
			} `json:"claim"`
			Dispatches []struct{ State string } `json:"dispatches"`
			Entries    []struct {
				Source, What, By, End string
				Fence                 int64
			} `json:"entries"`
		}](t, env.Do(http.MethodGet, "/v1/executions/82f3/timeline", ""), http.StatusOK)
		var got []string
		for _, e := range timeline.Entries {
			got = append(got, fmt.Sprintf("%s %s %d %s %s", e.Source, e.What, e.Fence, e.By, e.End))
		}
		want := []string{"execution created 0 anonymous ", "claim granted 1  ", "execution failed 1  ", "claim granted 2  resolved", "execution resolved 2 anonymous "}
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if timeline.TraceID != "0af7651916cd43dd8448eb211c80319c" || timeline.Status != "COMPLETED" || timeline.Claim.Status != "COMPLETED" || timeline.Claim.Fence != 2 || len(timeline.Dispatches) != 1 || timeline.Dispatches[0].State != "sent" {
			t.Errorf("%+v", timeline)
		}
	})
}

func TestTimeline_ShowsUnsentTask(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.FailSends(message.ErrTransient)
		env.CreatePrint("82f3")
		w := env.Do(http.MethodGet, "/v1/executions/82f3/timeline", "")
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"dispatches":[{"run":1,"messageId":"82f3","state":"waiting"}]`) || strings.Contains(w.Body.String(), `"claim":`) {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}

func TestTimeline_ParentHasNoDispatch(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for id, want := range map[string]string{"82f3": `"dispatches":[]`, env.CreateFanOut(1)[0]: `"messageId":"82f3:0"`} {
			if w := env.Do(http.MethodGet, "/v1/executions/"+id+"/timeline", ""); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s: %d %s, want %s", id, w.Code, w.Body, want)
			}
		}
	})
}

// The timeline shows that the reconciler has resent a task (orchestrator/E5).
func TestTimeline_ShowsResends(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		show := func() string { return env.Do(http.MethodGet, "/v1/executions/82f3/timeline", "").Body.String() }
		if timeline := show(); strings.Contains(timeline, "redispatched") {
			t.Errorf("before: %s", timeline)
		}
		for times, age := range []time.Duration{env.ReconcileAge, 2 * env.ReconcileAge} {
			time.Sleep(age)
			env.ReconcileFor(apitest.OneSweep)
			if timeline, want := show(), fmt.Sprintf(`"redispatched":{"run":1,"times":%d,"ageSeconds":`, times+1); !strings.Contains(timeline, want) {
				t.Errorf("%s, want %s", timeline, want)
			}
		}
	})
}

// The timeline of a child execution shows its unsent task, although that outbox entry is stored with the parent.
func TestTimeline_ShowsUnsentChildTask(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.FailSends(message.ErrTransient)
		child := env.CreateFanOut(2)[1]
		if w := env.Do(http.MethodGet, "/v1/executions/"+child+"/timeline", ""); !strings.Contains(w.Body.String(), `"dispatches":[{"run":1,"messageId":"82f3:1","state":"waiting"}]`) {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		env.FailSends(nil)
		env.RelayFor(2 * time.Minute)
		if w := env.Do(http.MethodGet, "/v1/executions/"+child+"/timeline", ""); !strings.Contains(w.Body.String(), `"state":"sent"`) {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}

// A duplicate completion event is not stored in Cosmos DB, so the timeline takes it from the orchestrator's memory
// (execution/E1, E2).
func TestTimeline_ShowsNoOpEvents(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Create("82f3")
		env.Deliver(apitest.Completion("82f3", "", "sha256:1"), 1)
		entries := func() string {
			timeline := apitest.Decode[struct {
				Entries []struct{ Source, What string } `json:"entries"`
			}](t, env.Do(http.MethodGet, "/v1/executions/82f3/timeline", ""), http.StatusOK)
			var all []string
			for _, e := range timeline.Entries {
				all = append(all, e.Source+" "+e.What)
			}
			return strings.Join(all, ", ")
		}
		if got, want := entries(), "execution created, execution completed"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		time.Sleep(time.Second)
		env.Deliver(apitest.Completion("82f3", "", "sha256:1"), 2)
		time.Sleep(time.Second)
		env.Deliver(apitest.Completion("82f3", "", "sha256:2"), 1)
		if got, want := entries(), "execution created, execution completed, seen no-op, seen contradiction"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		for range 20 {
			env.Deliver(apitest.Completion("82f3", "", "sha256:1"), 2)
		}
		if got := strings.Count(entries(), "seen"); got != 8 {
			t.Errorf("%d no-op events are retained, want the newest 8", got)
		}
	})
}

// A worker whose write was fenced reports that in its completion event. The timeline shows the fencing once,
// before the event's own entry, whether or not the event changed the execution (execution/E1).
func TestTimeline_ShowsFencedWorker(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		entries := func(id string) string {
			timeline := apitest.Decode[struct {
				Entries []struct {
					Source, What, Detail string
					Fence                int64
				} `json:"entries"`
			}](t, env.Do(http.MethodGet, "/v1/executions/"+id+"/timeline", ""), http.StatusOK)
			var all []string
			for _, e := range timeline.Entries {
				all = append(all, strings.TrimSpace(fmt.Sprint(e.Source, " ", e.What, " ", e.Detail)))
				if e.Source == "seen" && e.Fence > 0 {
					all[len(all)-1] += fmt.Sprint(" of fence ", e.Fence)
				}
			}
			return strings.Join(all, ", ")
		}
		second := apitest.Completion("82f3", "", "sha256:1")
		second.Completed.Fenced = 1
		env.Create("82f3")
		env.Deliver(apitest.Completion("82f3", "", "sha256:1"), 1)
		time.Sleep(time.Second)
		for range 2 {
			env.Deliver(second, 1)
		}
		if got, want := entries("82f3"), "execution created, execution completed, seen fenced TaskCompleted of fence 1, seen no-op, seen no-op"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		first := apitest.Completion("83f3", "", "sha256:1")
		first.Completed.Fenced = 1
		env.Create("83f3")
		env.Deliver(first, 1)
		if got, want := entries("83f3"), "execution created, execution completed, seen fenced TaskCompleted of fence 1"; got != want {
			t.Errorf("completing event: %s, want %s", got, want)
		}
	})
}
