package library_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/typestate"
	"oneeffect/test/support/prose"
)

var byAccount = oneeffect.WithLabels(func(s script) map[string]string { return map[string]string{"account": s.account()} })

// wantAccount checks the label of a task. An empty account means that the task has no labels.
func (b *branch) wantAccount(task oneeffect.Ref, account string) oneeffect.TaskInfo {
	b.t.Helper()
	want := map[string]string{}
	if account != "" {
		want["account"] = account
	}
	info, err := b.worker.Get(b.Context(), task)
	if err != nil || !maps.Equal(info.Labels, want) {
		b.t.Fatalf("task %s has the labels %v (%v), want %v", task.Key, info.Labels, err, want)
	}
	return info
}

// A repair replaces a task's labels, and an erase removes them for good (claim/C43).
func TestLabels_FollowARepairAndAnErase(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(byAccount)
		b.submit("1", "mistyped refuse")
		info := b.wantAccount(b.ref("1"), "mistyped")
		if info.ID != branchID("1") || info.Ref != b.ref("1") || info.Type != "t" || time.Since(info.UpdatedAt).Abs() > 3*time.Second {
			b.t.Errorf("got %+v, want the id, Ref, type and time of task 1", info)
		}
		b.resubmit(`"acme-ltd repaired"`)
		b.pass(time.Minute)
		b.Must(b.worker.Erase(b.Context(), b.wantAccount(b.ref("1"), "acme-ltd").Ref))

		b.submit("1", "acme-ltd repaired")
		_, err := b.worker.Start(b.Context(), oneeffect.Start{Type: "t", Key: "1", Payload: "acme-ltd repaired"})
		b.Must(err)
		b.pass(time.Minute)
		b.want("refuse repaired", done)
		if info, left := b.wantAccount(b.ref("1"), ""), b.Search("acme-ltd"); info.Ref != (oneeffect.Ref{}) || len(left) > 0 {
			b.t.Errorf("after the erase, got %+v and the items %q", info, left)
		}
	})
}

func TestLabels_AreStoredByAStartAndAParent(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.Must(b.OpenCosmos("operator").Types().SetPause(b.Context(), typestate.Pause{Type: "locked", Paused: true}))
		b.open(byAccount)
		started, err := b.worker.Start(b.Context(), oneeffect.Start{Type: "locked", Key: "s", Payload: "a call"})
		b.Must(err)
		b.submit("1", "b child:locked")
		child := oneeffect.Ref{Key: claim.ChildKey(branchID("1"), 1, "c")}
		for task, account := range map[oneeffect.Ref]string{started: "a", child: "other"} {
			if info := b.wantAccount(task, account); info.Waiting.Reason != claim.WaitQueued {
				b.t.Errorf("got %+v, want a task that no worker has acquired", info.Waiting)
			}
		}
	})
}

func TestLabels_NeverFailATask(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(byAccount)
		b.submit("1", "panic first")
		b.submit("2", script(strings.Repeat("private", 20)+" second"))
		b.want("first second", done, done)
		for key, cause := range map[string]string{"1": "no account", "2": "140 bytes"} {
			if warnings := b.wantAccount(b.ref(key), "").Warnings; len(warnings) != 1 || !strings.Contains(warnings[0], cause) || b.Log.Count(branchID(key), cause) != 1 {
				b.t.Errorf("got the warnings %q, want one about %q, also in the log:\n%s", warnings, cause, b.Log)
			}
		}
		if b.Log.Count("private") > 0 {
			b.t.Errorf("the log quotes a value:\n%s", b.Log)
		}
	})
}

// Labels cost no request (claim/C43).
func TestLabels_CostNoRequest(t *testing.T) {
	inBranch(t, func(b *branch) {
		requests := func(key string, options ...oneeffect.Option) (operations []string) {
			b.open(options...)
			b.submit(key, "a call sleep:10s call")
			b.pass(time.Minute)
			for _, e := range slices.DeleteFunc(b.Hub.Events(0), func(e control.Event) bool { return e.Client != b.id() || e.Service != "cosmos" }) {
				if e.Key == branchID(key) || e.Key == "~format" {
					operations = append(operations, e.Operation)
				}
			}
			return operations
		}
		requests("0") // records the database's format
		if without, with := requests("1"), requests("2", byAccount); len(with) == 0 || !slices.Equal(with, without) {
			b.t.Errorf("got the requests %q with labels, and %q without", with, without)
		}
		b.wantAccount(b.ref("2"), "a")
		if items := b.Search(`"labels"`); len(items) != 1 {
			b.t.Errorf("got labels in %q, want them in one claim", items)
		}
	})
}

func TestLabels_AreRejectedOnAStepOrWithAnotherPayload(t *testing.T) {
	inRollback(t, func(r *rollback) {
		w := r.newWorker(asDeployed)
		text := oneeffect.WithLabels(func(string) map[string]string { return nil })
		oneeffect.AddStep(oneeffect.HandleSteps[string](w, "on-step"), "a", oneeffect.AtMostOnce(), r.call, text)
		oneeffect.Handle(w, "one-call", oneeffect.AtMostOnce(), r.call, byAccount)
		oneeffect.HandleWorkflow(w, "flow", r.order, oneeffect.WithLabels[string](nil))
		err := w.Run(r.Context())
		for _, want := range []string{"on-step & HandleSteps", "one-call & WithLabels", "flow & WithLabels"} {
			if err == nil || !prose.Names(err.Error(), want) {
				r.t.Errorf("got %v, want an error that names %s", err, want)
			}
		}
	})
}
