package oneeffecttest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
)

var oneAccount = oneeffect.WithExclusive(func(string) string { return "account" })

// exclusiveHandlers registers handlers that share a key. Those that are workflows first sleep for nap.
func exclusiveHandlers(nap time.Duration, opts ...oneeffect.Option) func(*oneeffect.Worker) {
	opts = append(opts, oneAccount)
	return func(w *oneeffect.Worker) {
		oneeffect.HandleWorkflow(w, "naps", func(wf *flow) (created, error) {
			wf.Sleep("nap", nap)
			return oneeffect.RunStep(wf, "post", idempotent, post)
		}, opts...)
		oneeffect.HandleWorkflow(w, "reads", func(wf *flow) (created, error) {
			_, _ = oneeffect.RunStep(wf, "read", oneeffect.ReadOnly(), func(context.Context, task) (int, error) { return 1, nil })
			return oneeffect.RunStep(wf, "post", atMostOnce, post)
		}, opts...)
		oneeffect.HandleWorkflow(w, "parent", func(wf *flow) (int, error) {
			return 0, oneeffect.RunChildren[created](wf, "all", []oneeffect.Child{{Name: "a", Type: "keyed", Payload: "child"}})[0].Err
		})
		oneeffect.AddStep(oneeffect.HandleSteps[string](w, "steps", opts...), "post", idempotent, post)
		oneeffect.Handle(w, "keyed", idempotent, post, opts...)
		oneeffect.Handle(w, "keyless", atMostOnce, post, opts...)
		oneeffect.Handle(w, "lost", atMostOnce, func(context.Context, task) (int, error) { return 0, errors.New("no response") }, opts...)
	}
}

// messagesOf returns one message of each type, whose key is its position.
func messagesOf(types string) (messages []Message) {
	for i, name := range strings.Fields(types) {
		messages = append(messages, Message{Body: fmt.Sprintf(`"%d"`, i), Subject: name})
	}
	return messages
}

func TestExclusive_WaitersAreIdle(t *testing.T) {
	t.Parallel()
	api, yaml := &FakeAPI{}, onQueue
	yaml.HandlersYAML = []byte("- {type: yaml, request: {url: 'https://api.example/y', json: .payload}, idempotency: {honoured: true}, limits: {exclusive: '\"account\"'}}")
	o := Options{Register: exclusiveHandlers(10*day, oneeffect.WithDeadline(20*day)), Config: yaml, Downstream: api}
	Run(t, o, func(t *testing.T, s *System) {
		m := messagesOf("naps keyed steps reads parent yaml")
		s.Send(m[0])
		s.WaitAt("0", "nap")
		s.Send(m[1:5]...)
		s.Send(m[1])
		s.Advance(9*day + 12*time.Hour)
		s.Send(m[5])
		if s.Advance(time.Hour); api.Effects() != 0 {
			t.Fatalf("%d effects while the key is held", api.Effects())
		}
		if s.Drain(); api.Effects() != len(m) || len(s.DeadLetters()) > 0 {
			t.Errorf("%d effects, and the dead letters %v", api.Effects(), s.DeadLetters())
		}
		if events := s.hub.Last(); events > 5000 {
			t.Errorf("the emulators recorded %d events, so the waiters polled during the sleep", events)
		}
	})
}

func TestExclusive_DrainSkipsTheWaitForABlockedKey(t *testing.T) {
	t.Parallel()
	Run(t, Options{Register: exclusiveHandlers(0), Config: onQueue, Downstream: &FakeAPI{}, Timeout: time.Minute}, func(t *testing.T, s *System) {
		m, start := messagesOf("lost keyed"), time.Now()
		s.Send(m[0])
		s.Drain()
		s.Send(m[1])
		s.Drain()
		if r, took := s.Wait("1"), time.Since(start); r.Reason != "DeadlinePassed" || r.Effect != "none" || took.Round(time.Hour) != day || s.hub.Last() > 1000 {
			t.Errorf("after %v and %d events: %+v", took, s.hub.Last(), r)
		}
	})
}

func TestExclusive_RejectionAfterAYAMLReadFreesTheKey(t *testing.T) {
	t.Parallel()
	api, yaml := &FakeAPI{Rejects: func(_, body string) bool { return body == `"0"` }}, onQueue
	yaml.HandlersYAML = []byte(`
- type: yaml
  limits: {exclusive: '"account"'}
  steps:
    - {name: read, readOnly: true, request: {method: GET, url: 'https://api.example/y', json: empty}}
    - {name: write, request: {url: 'https://api.example/y'}, idempotency: {honoured: true}}`)
	Run(t, Options{Register: exclusiveHandlers(0), Config: yaml, Downstream: api}, func(t *testing.T, s *System) {
		m := messagesOf("yaml yaml")
		s.Send(m[0])
		s.Drain()
		s.Send(m[1])
		if first, second := s.Wait("0"), s.Wait("1"); first.Effect != "none" || second.Status != Completed || api.Effects() != 1 {
			t.Errorf("got %+v and %+v, with %d effects", first, second, api.Effects())
		}
	})
}

func TestExclusive_DeadLetterHasTheErrorOfAYAMLKey(t *testing.T) {
	t.Parallel()
	yaml := onQueue
	yaml.HandlersYAML = []byte(`[{type: yaml, request: {url: 'https://api.example/y'}, idempotency: {honoured: false}, limits: {exclusive: '.payload + 1'}}]`)
	Run(t, Options{Register: exclusiveHandlers(0), Config: yaml, Downstream: &FakeAPI{}}, func(t *testing.T, s *System) {
		s.Send(messagesOf("yaml")...)
		s.Drain()
		if dead := s.DeadLetters(); len(dead) != 1 || dead[0].Reason != "InvalidPayload" || !strings.Contains(dead[0].Description, "cannot add") {
			t.Errorf("got the dead letters %+v", dead)
		}
	})
}

func exclusiveScenario(types string) crashTest {
	return scenarioOf(exclusiveHandlers(time.Hour), func(s *Scenario, _ *FakeAPI) { s.Type, s.Config, s.Messages = "", onQueue, messagesOf(types) })
}

func TestExclusive_CrashTestHasFaultsAtTheItem(t *testing.T) {
	t.Parallel()
	c := exclusiveScenario("naps")
	c.report = fail
	clean, _ := c.trial(t, fault{}, nil)
	var operations []string
	for _, f := range faults(clean) {
		if m := f.rule.Match; strings.HasPrefix(m.Key, exclusivePrefix) || m.Operation == "delete" {
			operations = append(operations, m.Operation)
			t.Run(f.name, func(t *testing.T) { c.trial(t, f, clean) })
		}
	}
	made := slices.DeleteFunc(clean.events, func(e control.Event) bool { return e.Kind != "request" || !strings.HasPrefix(e.Key, exclusivePrefix) })
	if got := slices.Compact(operations); len(got) != len(made) || fmt.Sprint(got) != "[create batch replace delete]" {
		t.Errorf("faults at %v, and the item had the requests %v", got, made)
	}
}

func TestExclusive_CrashTestRaisesNoFalseAlarm(t *testing.T) {
	t.Parallel()
	for types, cases := range map[string]string{
		"keyless keyed": "call/(lost_response|429_before|crash_after)$", // the first task blocks the key
		"reads":         "call/429_before$",                             // its replay would use a stale read
		"naps keyed":    "(read|call)/(crash_after|stall)$",
	} {
		t.Run(types, func(t *testing.T) {
			if report := firstReport(t, exclusiveScenario(types), cases); report != "" {
				t.Error(report)
			}
		})
	}
}
