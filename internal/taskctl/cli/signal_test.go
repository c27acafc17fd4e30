package cli

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/ui/api"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/apitest"
	"oneeffect/test/fixture/services"
)

// A signal value that is empty or of the wrong type causes a warning, not an error, because scripts written for
// earlier releases may send such values. That applies to the task queue and to an existing queue.
func TestSignal_WarnsOfADoubtfulValue(t *testing.T) {
	t.Parallel()
	for value, warning := range map[string]string{
		"{}":                 `warning: & "approval" & {"approved":false} & empty`,
		"":                   `warning: & "approval" & ignores & empty`,
		`{"approved":"yes"}`: `warning: & "approval" & ignores & JSON type`,
	} {
		s := startShop(t, `approve {"id":"9"}`)
		s.registerTaskWorker()
		o, env := startOrchestrator(t)
		o.CreateRunning("9", 1)
		o.PutClaim("9", func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			c.Workflow.Wait.Expects = journal.Example{JSON: `{"approved":false}`}
		})
		signal := "signal 9 approval " + value
		runCases(t, append(s.env, env...), []commandCase{{signal, command.ExitOK, warning}, {signal + " --queue=shop", command.ExitOK, warning}})
	}
}

func TestSignal_RejectsAnUnexpectedValueWithoutTheRoleRead(t *testing.T) {
	t.Parallel()
	for _, role := range []api.Role{api.Submit, api.Operate} {
		o, _ := startOrchestrator(t)
		o.CreateRunning("9", 1)
		o.PutClaim("9", func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			c.Workflow.Wait.Expects = journal.Example{JSON: `{"approved":false}`}
		})
		const signal = `signal 9 approval {"approve":true}`
		runCases(t, serveWithRole(t, o, role), []commandCase{
			{signal, command.ExitUsage, `{"approved":<true|false>} | --force`},
			{signal + " --force --idempotency-key=k", command.ExitOK, "warning: & accepted"},
			{signal + " --idempotency-key=k", command.ExitOK, "already accepted"},
		})
		if n := len(o.Claim("9").Signals); n != 1 {
			t.Errorf("with the role %s, %d signals are stored", role, n)
		}
	}
}

func TestSignal_SuggestsTheQueueIfNoExecutionMatches(t *testing.T) {
	t.Parallel()
	s := startExisting(t)
	s.registerTaskWorker()
	s.register("w1", registry.Setup{Queue: "orders", Format: "json"})
	_, env := startOrchestrator(t, "failed", message.DownstreamRejected)
	s.env = append(s.env, env...)
	const advice = "--queue orders"
	s.expectOnly(t, "signal 9 approval", command.ExitFailed, advice)
	s.expectOnly(t, "signal eve@example.com approval", command.ExitFailed, advice) // a key that is not a valid id
	s.expectOnly(t, "signal failed approval", command.ExitFailed, "FAILED", "--queue")
}

func TestSignal_FinishesAnApprovalOnAnExistingQueue(t *testing.T) {
	t.Parallel()
	s := startExisting(t)
	approval := &handler.Handler{Type: "order", StepTimeout: time.Second, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
		ask(handler.Request{Kind: handler.AskSignal, Wait: 72 * time.Hour, Step: handler.Step{Name: "approval", Expects: shape.Example{JSON: `{"approved":false}`}}})
		return handler.Outcome{Kind: handler.Applied}, nil
	}}
	startShipping(t, s, "w1", &countedShip{}, func(c *workersvc.Config) {
		c.Topic, c.Subscription, c.RetryQueue, c.Handlers = "sales", "shipping", "retry", append(c.Handlers, approval)
	})
	sales, err := services.Open(s.Fixture, "shop").ServiceBus.Sender("sales")
	s.Must(err)
	s.Must(sales.Send(t.Context(), message.Message{ID: "m1", Subject: "order", Body: []byte(`{"id":7}`)}))
	const source, approve = " --topic=sales --subscription=shipping", `signal 7 approval {"approved":true}`
	s.await(t, "get 7"+source, "waiting & signal")
	runCases(t, s.env, []commandCase{
		{"signal 8 approval" + source, command.ExitFailed, noClaim},
		{`signal 7 approval {"approve":true}` + source, command.ExitUsage, `{"approved":<true|false>} | --force`},
		{`signal 7 approval {` + source, command.ExitUsage, "JSON"},
		{"signal 7 approve" + source, command.ExitOK, `"approval" & "approve"`},
		{approve + " --retry-queue=" + source, command.ExitUsage, "-retry-queue QUEUE"},
		{approve + " --message-type=order", command.ExitUsage, "--message-type & " + existingQueues},
		{approve + " --idempotency-key=t1" + source, command.ExitOK, "approval | accepted"},
	})
	s.await(t, "get 7"+source, "COMPLETED")
	runCases(t, s.env, []commandCase{
		{approve + " --idempotency-key=t1" + source, command.ExitOK, "already accepted"},
		{"signal 7 approval --idempotency-key=t1" + source, command.ExitFailed, "another & value"},
		{approve + source, command.ExitFailed, `"7" & COMPLETED`},
		{"signal 8 approval" + source, command.ExitFailed, "--early"},
		{"signal 8 approval --early" + source, command.ExitFailed, "message type"},
		{"signal 8 approval --early --message-type=ordre" + source, command.ExitFailed, `"ordre" & handler`},
		{"signal 8 approval --early --message-type=order" + source, command.ExitOK, "387 days"},
		{"get 8" + source, command.ExitOK, "waiting & message"},
		{`smoke --subject=order --message={"id":9}` + source, command.ExitOK, "wait & taskctl get"},
	})
	s.Must(sales.Send(t.Context(), message.Message{ID: "m2", Subject: "order", Body: []byte(`{"id":8}`)}))
	s.await(t, "get 8"+source, "COMPLETED")
}

func TestSignal_FindsAFormerTaskByItsPresentType(t *testing.T) {
	t.Parallel()
	s := startExisting(t)
	approval := &handler.Handler{Type: "order", StepTimeout: time.Second, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
		ask(handler.Request{Kind: handler.AskSignal, Wait: 72 * time.Hour, Step: handler.Step{Name: "approval"}})
		return handler.Outcome{Kind: handler.Applied}, nil
	}}
	deploy := func(typeFrom string) func(*workersvc.Config) {
		return func(c *workersvc.Config) {
			c.Queue, c.Type, c.TypeFrom, c.Handlers = "orders", "order", typeFrom, append(c.Handlers, approval)
			s.Deploying(c.Queue, c.Format, c.Key, typeFrom)
		}
	}
	stop := startShipping(t, s, "w1", &countedShip{}, deploy(""))
	s.expect(t, `smoke --queue=orders --subject=old --message={"id":7,"kind":"new"}`, command.ExitOK, "wait & taskctl get")
	for _, subject := range []string{"old", "older"} {
		s.expect(t, `smoke --queue=orders --message={"id":8,"kind":"new"} --subject=`+subject, command.ExitOK, "wait & taskctl get")
	}
	// The worker records each message type in the background. Until then, a search by key misses that type's claim.
	s.await(t, "get 8 --queue=orders", decoder.ClaimID("orders", "old", "8")+" | "+decoder.ClaimID("orders", "older", "8"))
	s.expect(t, "signal 8 approval --queue=orders", command.ExitFailed, "--message-type & claim id")
	stop()
	stop = startShipping(t, s, "w2", &countedShip{}, deploy(".body.kind"))
	s.expect(t, "signal 7 approval --queue=orders --message-type=other", command.ExitFailed, "--early")
	const approve = "signal 7 approval --queue=orders --message-type=new --idempotency-key=e1"
	s.expectOnly(t, approve, command.ExitOK, "accepted", "already")
	s.expect(t, `smoke --queue=orders --subject=resend --message={"id":7,"kind":"new"}`, command.ExitOK, "wait & taskctl get")
	s.expect(t, approve, command.ExitOK, "already accepted")
	stop()
	startShipping(t, s, "w3", &countedShip{}, deploy("none"))
	s.expectOnly(t, "signal 8 approval --queue=orders", command.ExitOK, "accepted", "already")
}
