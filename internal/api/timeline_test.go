package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/test/fixture/apitest"

	"oneeffect/internal/message"

	"go.opentelemetry.io/otel/propagation"
)

func TestATimelineMergesWhatHappenedToExecutionAndClaim(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.Ctx = propagation.TraceContext{}.Extract(t.Context(), propagation.MapCarrier{"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"})
		env.CreatePrint("82f3")
		time.Sleep(time.Second)
		env.FailPrint("82f3", message.OutcomeUnknown)
		time.Sleep(time.Second)
		if w := env.Do(http.MethodPost, "/v1/executions/82f3/resolve", `{"reason":"seen","resultRef":"tray/7"}`); w.Code != http.StatusOK {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		line := apitest.Decode[struct {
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
		for _, e := range line.Entries {
			got = append(got, fmt.Sprintf("%s %s %d %s %s", e.Source, e.What, e.Fence, e.By, e.End))
		}
		want := []string{"execution created 0 anonymous ", "claim granted 1  ", "execution failed 1  ", "claim granted 2  resolved", "execution resolved 2 anonymous "}
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if line.TraceID != "0af7651916cd43dd8448eb211c80319c" || line.Status != "COMPLETED" || line.Claim.Status != "COMPLETED" || line.Claim.Fence != 2 || len(line.Dispatches) != 1 || line.Dispatches[0].State != "sent" {
			t.Errorf("%+v", line)
		}
	})
}

func TestATimelineShowsWhatWaitsToBeSent(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.FailSends(message.ErrTransient)
		env.CreatePrint("82f3")
		w := env.Do(http.MethodGet, "/v1/executions/82f3/timeline", "")
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"dispatches":[{"run":1,"messageId":"82f3","state":"waiting"}]`) || strings.Contains(w.Body.String(), `"claim":`) {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}

// It has no task: those of its parts are in their own timelines.
func TestATimelineOfAnOrchestrationShowsNoTaskOfItsOwn(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for id, want := range map[string]string{"82f3": `"dispatches":[]`, env.CreateFanOut(1)[0]: `"messageId":"82f3:0"`} {
			if w := env.Do(http.MethodGet, "/v1/executions/"+id+"/timeline", ""); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
				t.Errorf("%s: %d %s, want %s", id, w.Code, w.Body, want)
			}
		}
	})
}

func TestATimelineShowsThatATaskWasSentAgain(t *testing.T) { // E5
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		show := func() string { return env.Do(http.MethodGet, "/v1/executions/82f3/timeline", "").Body.String() }
		if line := show(); strings.Contains(line, "redispatched") {
			t.Errorf("before: %s", line)
		}
		for times, age := range []time.Duration{env.ReconcileAge, 2 * env.ReconcileAge} {
			time.Sleep(age)
			env.ReconcileFor(apitest.OneSweep)
			if line, want := show(), fmt.Sprintf(`"redispatched":{"run":1,"times":%d,"ageSeconds":`, times+1); !strings.Contains(line, want) {
				t.Errorf("%s, want %s", line, want)
			}
		}
	})
}

// The entry of a part stands in its orchestration.
func TestATimelineOfAPartShowsThatItsTaskWaits(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.FailSends(message.ErrTransient)
		part := env.CreateFanOut(2)[1]
		if w := env.Do(http.MethodGet, "/v1/executions/"+part+"/timeline", ""); !strings.Contains(w.Body.String(), `"dispatches":[{"run":1,"messageId":"82f3:1","state":"waiting"}]`) {
			t.Errorf("%d %s", w.Code, w.Body)
		}
		env.FailSends(nil)
		env.RelayFor(2 * time.Minute)
		if w := env.Do(http.MethodGet, "/v1/executions/"+part+"/timeline", ""); !strings.Contains(w.Body.String(), `"state":"sent"`) {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}
