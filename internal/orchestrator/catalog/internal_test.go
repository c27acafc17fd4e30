package catalog

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/tasks"
)

func TestReload_KeepsCallers(t *testing.T) {
	var x, loaded index
	x.apply([]execution.Summary{{Caller: "before"}})
	loaded.apply([]execution.Summary{{Caller: "after"}})
	x.replace(&loaded, time.Hour)
	if got := strings.Join(x.recentCallers(), " "); got != "after before" {
		t.Errorf("callers = %q", got)
	}
}

func TestMergeMoments_StartsWithCreationDespiteClockSkew(t *testing.T) {
	now := time.Now()
	got := tasks.MergeMoments([]execution.Note{{What: "created", At: now}}, []claim.Attempt{{Fence: 1, At: now.Add(-time.Millisecond)}})
	if len(got) != 2 || got[0].What != "created" {
		t.Errorf("moments = %+v", got)
	}
}

func TestBlockedByType_ExplainsAnOverdueRetry(t *testing.T) {
	o := Catalog{Orchestrator: &orchestrator.Orchestrator{}}
	o.typeCache.set("", time.Hour, typestate.States{Reports: []typestate.Report{{Type: "t", State: typestate.Open}}})
	for due, want := range map[time.Duration]string{time.Hour: "retrying", -time.Second: tasks.WaitBreakerOpen} {
		if got := o.blockedByType(t.Context(), "t", &wire.Cause{Reason: "retrying", Until: time.Now().Add(due)}, false); got.Reason != want {
			t.Errorf("due in %v: %+v, want %s", due, got, want)
		}
	}
}

func TestBlockedByType_ExplainsADeferredTask(t *testing.T) {
	o := Catalog{Orchestrator: &orchestrator.Orchestrator{}}
	o.typeCache.set("", time.Hour, typestate.States{Reports: []typestate.Report{{Type: "t", State: typestate.Deferring}}})
	for taskType, want := range map[string]bool{"t": true, "other": false} {
		if got := o.blockedByType(t.Context(), taskType, &wire.Cause{Reason: tasks.WaitQueued}, false); got.Reason != tasks.WaitQueued || strings.Contains(got.Description, "held back") != want {
			t.Errorf("%s: %+v", taskType, got)
		}
	}
}
