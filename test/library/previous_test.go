package library_test

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/taskctl/cli"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
)

// subscribing returns a workflow of two rounds. Each runs the named step, sleeps, and runs the step "close". The steps
// record the version that has run them.
func (o *office) subscribing(version, step string, opts ...oneeffect.Option) func(*oneeffect.Worker) {
	return func(w *oneeffect.Worker) {
		oneeffect.HandleWorkflow(w, "order", func(wf *orderFlow) (string, error) {
			run := func(name string) {
				_, _ = oneeffect.RunStep(wf, name, oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[string]) (string, error) {
					return o.act(wf.Payload + ":" + name + "@" + version)
				})
			}
			run(step)
			wf.Sleep("month", 20*time.Second)
			if run("close"); len(wf.Payload) == 1 {
				return "", wf.Continue(wf.Payload + "2")
			}
			return "", nil
		}, append(opts, oneeffect.WithVersion(version))...)
	}
}

func (m *migration) wantSteps(want string) {
	m.t.Helper()
	m.pass(2 * time.Minute)
	m.mu.Lock()
	defer m.mu.Unlock()
	if got := strings.Join(slices.Sorted(slices.Values(m.calls)), " "); got != want {
		m.t.Fatalf("got the steps %q, want %q", got, want)
	}
}

// storeVersion edits a task's handler version. Release 0.8.0 stores none, and leaves an outdated one.
func (m *migration) storeVersion(key string, version any) {
	info, err := m.worker.Get(m.Context(), oneeffect.Ref{Key: key, MessageType: "order"})
	m.Must(err)
	claims, err := m.CosmosSDK("test").NewContainer("oneeffect", "claims")
	m.Must(err)
	stored, err := claims.ReadItem(m.Context(), azcosmos.NewPartitionKeyString(info.ID), info.ID, nil)
	m.Must(err)
	var fields map[string]any
	m.Must(json.Unmarshal(stored.Value, &fields))
	if fields["handler"] = version; version == nil {
		delete(fields, "handler")
	}
	edited, err := json.Marshal(fields)
	m.Must(err)
	_, err = claims.ReplaceItem(m.Context(), azcosmos.NewPartitionKeyString(info.ID), info.ID, edited, nil)
	m.Must(err)
}

// The journal of "a" matches both functions, so only its version keeps it with the previous one (claim/C55).
func TestPrevious_WorkflowKeepsItsHandlerForARound(t *testing.T) {
	inMigration(t, func(m *migration) {
		m.release(asDeployed, m.subscribing("1", "open"))
		m.order("order", "a")
		m.release(asDeployed, m.subscribing("2", "open"), m.subscribing("1", "open", oneeffect.Previous()))
		m.order("order", "b")
		m.wantSteps("a2:close@2 a2:open@2 a:close@1 a:open@1 b2:close@2 b2:open@2 b:close@2 b:open@2")
		m.wantDone("order", "a", "b")
	})
}

// A worker whose function does not match the journal leaves the version as it is (claim/C55).
func TestPrevious_OldWorkerDoesNotTakeANewTask(t *testing.T) {
	inMigration(t, func(m *migration) {
		m.release(asDeployed, m.subscribing("2", "check"))
		m.order("order", "aa")
		m.release(asDeployed, m.subscribing("1", "open"))
		m.pass(25 * time.Second)
		m.wantState(m.worker, oneeffect.Ref{Key: "aa", MessageType: "order"}, "RUNNING handler-changed")
		m.release(asDeployed, m.subscribing("1", "open"), m.subscribing("2", "check", oneeffect.Previous()))
		m.wantSteps("aa:check@2 aa:close@2")
	})
}

// A claim without a version gets a previous handler if one fits, and otherwise the current one (claim/C55).
func TestPrevious_WorkflowWithoutAVersion(t *testing.T) {
	for step, want := range map[string]string{"open": "aa:close@1 aa:open@0", "check": "aa:check@0 aa:close@2"} {
		inMigration(t, func(m *migration) {
			m.release(asDeployed, m.subscribing("0", step))
			m.order("order", "aa")
			m.pass(time.Second)
			m.storeVersion("aa", nil)
			m.release(asDeployed, m.subscribing("2", step), m.subscribing("1", "open", oneeffect.Previous()))
			m.wantSteps(want)
		})
	}
}

// The digest of the call in doubt selects its handler, whatever release 0.8.0 has left as the version (claim/C55).
func TestPrevious_CallWithAMissingOrOutdatedVersion(t *testing.T) {
	for _, version := range []any{nil, "outdated"} {
		inMigration(t, func(m *migration) {
			m.release(asDeployed, m.charging("order", "v1"))
			m.order("order", "a")
			m.pass(time.Second)
			m.storeVersion("a", version)
			m.release(asDeployed, m.charging("order", "v3"), m.charging("order", "v2", oneeffect.Previous()), m.charging("order", "v1", oneeffect.Previous()))
			m.wantCharges("v1:a")
			m.wantDone("order", "a")
		})
	}
}

func TestPrevious_HandlerChangesItsKind(t *testing.T) {
	inMigration(t, func(m *migration) {
		m.release(asDeployed, m.charging("order", "v1"))
		m.order("order", "aa")
		m.release(asDeployed, m.subscribing("2", "open"), m.charging("order", "v1", oneeffect.Previous()))
		m.order("order", "bb")
		m.release(asDeployed, m.subscribing("2", "open", oneeffect.Previous()), m.charging("order", "v1"))
		m.wantSteps("bb:close@2 bb:open@2")
		m.wantCharges("v1:aa")
		m.wantDone("order", "aa", "bb")
	})
}

func TestPrevious_RejectsInvalidRegistrations(t *testing.T) {
	inMigration(t, func(m *migration) {
		for want, handlers := range map[string][]func(*oneeffect.Worker){
			"WithVersion":   {m.charging("order", "v1"), m.charging("order", "v1", oneeffect.Previous())},
			"current":       {m.charging("order", "v1", oneeffect.Previous())},
			"more than one": {m.charging("order", "v1"), m.charging("order", "v2")},
		} {
			w := m.bare("worker")
			for _, register := range handlers {
				register(w)
			}
			if err := w.Run(m.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error that names %q", err, want)
			}
		}
	})
}

func TestPrevious_DoctorReportsWhenItCanGo(t *testing.T) {
	var options fixture.Options
	options.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "in"}}
	o := &office{Fixture: fixture.New(t, options), t: t, configure: asDeployed}
	env := process.Environment{"SERVICEBUS_CONNECTION_STRING=" + o.ListenServiceBus(), "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + o.ListenHTTP(o.Cosmos)}
	await := func(command string, wants ...string) {
		t.Helper()
		for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
			var out bytes.Buffer
			cli.Run(o.Context(), strings.Fields(command+" --queue in"), env, &out, &out)
			for line := range strings.Lines(out.String()) {
				if !slices.ContainsFunc(wants, func(want string) bool { return !strings.Contains(line, want) }) {
					return
				}
			}
			if time.Since(start) > time.Minute {
				t.Fatalf("%s prints no line with %q:\n%s", command, wants, &out)
			}
		}
	}
	approve := func(wf *orderFlow) (string, error) { return oneeffect.WaitForSignal[string](wf, "answer", time.Hour) }
	old, next := o.bare("old"), o.bare("next")
	oneeffect.HandleWorkflow(old, "order", approve)
	oneeffect.HandleWorkflow(next, "order", approve, oneeffect.Previous())
	oneeffect.HandleWorkflow(next, "order", approve, oneeffect.WithVersion("2"))

	stop := o.Go(old.Run)
	task := o.start(old, oneeffect.Start{Type: "order", Key: "a", Payload: "a"})
	await("get a", "answer")
	info, err := old.Get(o.Context(), task)
	o.Must(err)
	stop()
	o.Go(next.Run)
	o.start(next, oneeffect.Start{Type: "order", Key: "b", Payload: "b"})
	await("get b", "answer")
	await("doctor", "previous handler", "holds", info.ID)
	await("signal a answer \"yes\"", "answer")
	await("doctor", "previous handler", "warning", "Previous()")
}
