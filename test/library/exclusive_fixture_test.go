package library_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/decode/decoder"
)

// A script is the payload of a task in a branch: an account, and then what the task does. Each action is "read", "signal",
// "sleep:DURATION", "undo:ORDER", "child:TYPE", "continue:ACTION", "keyed:ORDER", "try:ORDER", "look:ORDER" (read-only), or an order
// of brood.act for a call without a key.
type script string

func (s script) account() string {
	account, _, _ := strings.Cut(string(s), " ")
	if account == "panic" {
		panic("no account")
	}
	return strings.TrimPrefix(account, "-")
}

var perAccount = oneeffect.WithExclusive(script.account)

// branch runs scripts. Its types "t" and "locked" have the options that open gets, and "free" has none.
type branch struct {
	*household
	worker *oneeffect.Worker
}

func inBranch(t *testing.T, test func(*branch)) {
	t.Helper()
	t.Parallel()
	inHousehold(t, func(h *household) { test(&branch{household: h}) })
}

// open replaces the running worker.
func (b *branch) open(options ...oneeffect.Option) {
	b.deployHandlers(func(w *oneeffect.Worker) {
		b.worker = w
		oneeffect.HandleWorkflow(w, "t", b.play, options...)
		oneeffect.HandleWorkflow(w, "locked", b.play, options...)
		oneeffect.HandleWorkflow(w, "free", b.play)
	})
}

func (b *branch) play(wf *oneeffect.Workflow[script]) (_ string, err error) {
	for i, action := range strings.Fields(string(wf.Payload))[1:] {
		name, idempotency := fmt.Sprint("s", i), oneeffect.AtMostOnce()
		verb, argument, _ := strings.Cut(action, ":")
		switch verb {
		case "sleep":
			d, _ := time.ParseDuration(argument)
			wf.Sleep(name, d)
			continue
		case "signal":
			_, _ = oneeffect.WaitForSignal[bool](wf, "go", 72*time.Hour)
			continue
		case "continue":
			return "", wf.Continue(script("other " + argument))
		case "undo":
			wf.Compensate(name, idempotency, func(context.Context, oneeffect.Task[script]) error {
				_, err := b.act(argument)
				return err
			})
			continue
		case "try":
			oneeffect.TryStep(wf, name, func(context.Context, oneeffect.Task[script]) error {
				_, err := b.act(argument)
				return err
			})
			continue
		case "child":
			err = oneeffect.RunChildren[string](wf, name, []oneeffect.Child{{Name: "c", Type: argument, Payload: "other sleep:1h child-call"}})[0].Err
			if err != nil {
				return "", err
			}
			continue
		case "read":
			idempotency = oneeffect.ReadOnly()
		case "look":
			idempotency, action = oneeffect.ReadOnly(), argument
		case "keyed":
			idempotency, action = idempotent, argument
		}
		if _, err = oneeffect.RunStep(wf, name, idempotency, func(context.Context, oneeffect.Task[script]) (string, error) { return b.act(action) }); err != nil {
			return "", err
		}
	}
	return "", nil
}

// submit sends a task, and gives it a moment to start.
func (b *branch) submit(key string, s script) {
	body, err := json.Marshal(s)
	b.Must(err)
	b.produce(key, string(body))
	b.pass(time.Second)
}

func (b *branch) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func branchID(key string) string { return decoder.ClaimID("in", "t", key) }

// want checks the calls so far, in order, and the states of the tasks "1", "2" and so on. A state is the task's reason for
// waiting, or its status, and then its failure.
func (b *branch) want(calls string, states ...string) {
	b.t.Helper()
	var got []string
	for i := range states {
		c := b.read(branchID(fmt.Sprint(i + 1)))
		state := cmp.Or(c.WaitingFor(), &claim.Waiting{Reason: string(c.Status)}).Reason
		if c.Status == claim.StatusFailed {
			state = c.Failure.Reason + "/" + c.Effect()
		}
		got = append(got, state)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if made := strings.Join(b.calls, " "); made != calls || !slices.Equal(got, states) {
		b.t.Fatalf("got the calls %q and the states %q, want %q and %q", made, got, calls, states)
	}
}

// holder returns the claim id in an account's item, or "".
func (b *branch) holder(account string) string {
	item, err := b.OpenCosmos("reader").ExclusiveKeys().Read(b.Context(), exclusive.Hash(account), true)
	b.Must(err)
	return item.Holder
}

func (b *branch) ref(key string) oneeffect.Ref { return oneeffect.Ref{Key: key, MessageType: "t"} }
