package cli

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/control"
	cosmosemulator "oneeffect/emulator/cosmos"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
)

// failsOnce is a non-idempotent handler. The first call for a payload fails: as not
// applied if the payload contains "rejected", and otherwise with an unknown outcome.
type failsOnce struct {
	seen    sync.Map
	effects atomic.Int32
}

func (h *failsOnce) handler() *handler.Handler {
	return &handler.Handler{Type: "ship", Steps: []handler.Step{{Call: h.call}}}
}

func (h *failsOnce) call(_ context.Context, c handler.Call) handler.Outcome {
	if _, again := h.seen.LoadOrStore(string(c.Payload), true); again {
		h.effects.Add(1)
		return handler.Outcome{Kind: handler.Applied}
	}
	if bytes.Contains(c.Payload, []byte("rejected")) {
		return handler.Outcome{Kind: handler.NotApplied, Report: handler.Report{Description: "no such address"}}
	}
	return handler.Outcome{Kind: handler.Unknown, Report: handler.Report{Description: "no response"}}
}

// lostCharge is a task whose first step ends with an unknown outcome.
type lostCharge struct{ shipped chan string }

func (h lostCharge) handler() *handler.Handler {
	return &handler.Handler{Type: "order", Steps: []handler.Step{
		{Name: "charge", Call: h.call},
		{Name: "ship", Idempotent: true, KeyWindow: time.Hour, Route: handler.Route{Form: handler.Bare}, Call: h.call},
	}}
}

func (h lostCharge) call(_ context.Context, c handler.Call) handler.Outcome {
	if c.Step == "charge" {
		return handler.Outcome{Kind: handler.Unknown, Report: handler.Report{Description: "no response"}}
	}
	h.shipped <- c.Results["charge"].Ref + " " + string(c.Results["charge"].Value)
	return handler.Outcome{Kind: handler.Applied}
}

func TestStandalone_DeadLetterCommands(t *testing.T) {
	if testing.Short() {
		t.Skip("waits in real time for the end of a dead-letter queue")
	}
	t.Parallel()
	s := startSystem(t, func(c *broker.Config) {
		c.Queues = append(c.Queues, broker.QueueConfig{Name: "retry"},
			broker.QueueConfig{Name: "closed", Status: broker.SendDisabled}, broker.QueueConfig{Name: "ordered", RequiresSession: true})
		c.Topics = append(c.Topics, broker.TopicConfig{Name: "shop", Subscriptions: []broker.SubscriptionConfig{{Name: "shipping"}}})
	}, "")
	s.setUp(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	source := []string{"--topic=shop", "--subscription=shipping", "--retry-queue=retry"}
	cfg, err := workersvc.Parse(append(source, "-format=json", "-key=.body.id", "-handlers=", "-slots=1", "-cosmos-endpoint", s.env.Get("ONEEFFECT_TASKCTL_COSMOS_ENDPOINT")),
		append(s.env, "COSMOS_KEY="+cosmosemulator.EmulatorKey), io.Discard)
	check(err)
	ship := &failsOnce{}
	order := lostCharge{make(chan string, 2)}
	cfg.Handlers = []*handler.Handler{ship.handler(), order.handler()}
	service, err := workersvc.New(cfg, process.Deps{})
	check(err)
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	ended := make(chan error, 1)
	go func() { ended <- service.Run(ctx) }()
	defer func() { stop(); check(<-ended) }()
	await := func(n int, entity string) {
		t.Helper()
		_, err := s.Hub.WaitEvent(ctx, 0, func(e control.Event) bool {
			if e.Kind == "settled" && e.Entity == entity && e.Disposition != "released" {
				n--
			}
			return n == 0
		})
		check(err)
	}

	db, err := cfg.Store(process.Deps{})
	check(err)
	defer db.Close()
	for _, queue := range []string{"closed", "ordered"} { // taskctl replays only to a retry queue that a worker has registered
		s.register(queue, registry.Setup{Topic: "shop", Subscription: "shipping", Format: "json", RetryQueue: queue})
	}
	untyped := decoder.ClaimID("orders", "", "12")
	_, err = db.Claims().Record(untyped).Create(ctx, claim.Claim{ID: untyped, Origin: &claim.Origin{Consumer: "orders", Key: "12"}, Status: claim.StatusInProgress, TaskType: "ship", Run: 1, Fence: 1, Owner: "w", Nonce: "1", LeaseSeconds: 60, TTL: 3600, Version: 1, Journal: journal.Journal{Pending: journal.Pending{Unrecorded: 1}}})
	check(err)
	polled := decoder.ClaimID("orders", "", "13")
	_, err = db.Claims().Record(polled).Create(ctx, claim.Claim{
		ID: polled, Origin: &claim.Origin{Consumer: "orders", Key: "13"}, Status: claim.StatusInProgress, TaskType: "ship", Run: 1, Fence: 1, Owner: "w", Nonce: "1", LeaseSeconds: 60, TTL: 3600, Version: 1,
		Released: true, Waiting: &claim.Waiting{Reason: claim.WaitPolling, Description: "the operation is running", Fence: 1},
		Journal: journal.Journal{Pending: journal.Pending{Unrecorded: 1}},
	})
	check(err)

	bus, err := servicebus.Dial(servicebus.Options{ConnectionString: cfg.ConnectionString})
	check(err)
	defer func() { check(bus.Close(ctx)) }()
	topic, err := bus.Sender("shop")
	check(err)
	for i, body := range []string{`{"id":"rejected"}`, `{"id":"lost"}`, `{"id":"landed"}`, `{"id":"landed"}`, `{"id":"lost","other":1}`, `garbage`} {
		check(topic.Send(ctx, message.Message{ID: strconv.Itoa(i), Subject: "ship", Body: []byte(body)}))
		await(i+1, "shop/subscriptions/shipping")
	}
	check(topic.Send(ctx, message.Message{ID: "typo", Subject: "shpi", Body: []byte(`{}`)}))
	await(7, "shop/subscriptions/shipping")
	type step struct {
		command string
		code    int
		want    string
	}
	run := func(steps []step) {
		t.Helper()
		for _, step := range steps {
			words := strings.Fields(step.command)
			name := []string{"dead-letters", words[0]}
			if words[0] == "get" || words[0] == "resolve" {
				name = name[1:]
			}
			got := taskctl(t, s.env, slices.Concat(name, source, words[1:])...)
			if got.code != step.code || !got.names(step.want) {
				t.Fatalf("%s: got %+v, want exit %d and %q", step.command, got, step.code, step.want)
			}
		}
	}
	for filter, other := range map[string]string{"--key=rejected": "#2", "--type=shpi": "#1"} {
		s.expectOnly(t, "dead-letters list "+filter+" "+strings.Join(source, " "), command.ExitOK, "", other)
	}
	run([]step{
		{"list", command.ExitOK, `#1 & rejected & ship & DownstreamRejected & safe & no such address & {"id":"rejected"} | #2 & lost & OutcomeUnknown & outcome unknown`},
		{"list --key=rejected", command.ExitOK, "#1 & rejected"},
		{"discard --key=reject --reason=r", command.ExitOK, "warning: & dead letter"},
		{"list --type=shpi", command.ExitOK, "#7 & shpi & UnknownTaskType & inert"},
		{"show --sequence=2", command.ExitOK, "outcome unknown"},
		{"show --sequence=2", command.ExitOK, `{"id":"lost"}`},
		{"show --sequence=2 --body", command.ExitOK, `{"id":"lost"}`},
		{"show --sequence=2 -o json", command.ExitOK, `"body": "{\"id\":\"lost\"}"`},
		{"show --sequence=99", command.ExitFailed, `"99"`},
		{"list --subscription=typo", command.ExitFailed, "--topic & --subscription"},
		{"list --retry-queue=typo", command.ExitFailed, "--retry-queue"},
		{"list --topic= --subscription= --queue=typo", command.ExitFailed, `"typo" | --queue`},
		{"discard --all --from=2 --limit=3 --reason=r", command.ExitOK, "skipped 3 & outcome unknown"},
		{"discard --type=ship --dry-run", command.ExitOK, "skipped 3 & outcome unknown"},
		{"discard --failure=OutcomeUnknown --dry-run", command.ExitOK, "#2 & would be discarded"},
		{"discard --sequence=2 --dry-run", command.ExitOK, "#2 & would be discarded"},
		{"replay --sequence=2 --dry-run --assert-not-applied --replay-settle=0s", command.ExitOK, "warning: & --replay-settle 0s"},
		{"list --limit=2", command.ExitOK, "--from 3"},
		{"replay --all --reason=r --retry-queue=", command.ExitUsage, queues.ErrNoTarget.Error()},
		{"replay --all --reason=r --assert-not-applied", command.ExitUsage, "--assert-not-applied & --all"},
		{"discard --reason=r", command.ExitUsage, "IDs & --all"},
		{"list -o json", command.ExitOK, `"body": "garbage"`},
		{"replay --type=ship --dry-run", command.ExitOK, "#1 & would be replayed"},
		{"replay --type=ship --reason=r --assert-not-applied", command.ExitUsage, "--assert-not-applied & --all"},
		{"discard --type=other --reason=r", command.ExitOK, "warning: & dead letter"},
		{"discard --all --failure= --reason=r", command.ExitUsage, "--failure & empty"},
		{"discard --all", command.ExitUsage, "--reason"},
		{"discard --sequence=1,99 --reason=r", command.ExitFailed, `"99"`},
		{"discard --all --dry-run --reason=r", command.ExitOK, "would be discarded"},
		{"replay --all --reason=r --failure=InvalidMessage", command.ExitOK, "skipped 1 & inert"},
		{"replay --all --reason=r", command.ExitOK, "#1 & replayed"},
		{"replay --sequence=2 --reason=r", command.ExitFailed, "#2 & rejected & succeeded"},
		{"replay --sequence=2 --reason=r --assert-not-applied", command.ExitFailed, mayTakeEffect},
		{"replay --sequence=2 --reason=r --assert-not-applied --new-key", command.ExitFailed, "#2 & rejected & --new-key"},
		{"resolve --sequence=5 --reason=r --result-ref=x", command.ExitFailed, "#5 & rejected & payload"},
		{"replay --sequence=2 --reason=r --assert-not-applied --replay-settle=0s", command.ExitOK, "replayed"},
		{"resolve --sequence=3 --reason=r --result-ref=shipment/42", command.ExitOK, "resolved"},
		{"get landed --message-type=ship", command.ExitOK, "shipment/42"},
		{"get landed --message-type=other", command.ExitFailed, `"other" | --message-type & -type-from`},
		{"get 13 --consumer=orders", command.ExitOK, "polling & the operation is running"},
		{"get 12 --consumer=orders --message-type=ship", command.ExitOK, "warning: & --message-type"},
		{"get 12 --consumer=orders --message-type=other", command.ExitFailed, noClaim},
		{"get landed", command.ExitOK, "shipment/42"},
		{"get unsent", command.ExitFailed, noClaim},
		{"replay --sequence=4 --reason=r --assert-not-applied", command.ExitFailed, "COMPLETED"},
		{"resolve --sequence=6 --reason=r --result-ref=x", command.ExitFailed, "#6 & FAILED & claim"},
		{"discard --all --reason=r", command.ExitOK, "#6 & InvalidMessage & discarded"},
		{"list -o json", command.ExitOK, `"deadLetters": []`},
	})
	await(2, "retry")
	if n := ship.effects.Load(); n != 2 {
		t.Errorf("%d replays took effect, want 2", n)
	}

	check(topic.Send(ctx, message.Message{ID: "order", Subject: "order", Body: []byte(`{"id":"order"}`)}))
	await(8, "shop/subscriptions/shipping")
	const resolve = "resolve --sequence=8 --reason=r --result-ref=ch_1 "
	run([]step{
		{"list", command.ExitOK, "outcome unknown & charge & no response"},
		{resolve + "--value={id", command.ExitUsage, "--value & JSON"},
		{resolve + "--all --step=charge", command.ExitUsage, "--step & --all"},
		{resolve + "--step=ship", command.ExitFailed, `"charge"`},
		{resolve + "--retry-queue=tasks", command.ExitFailed, `"tasks"`},
		{resolve + "--retry-queue=", command.ExitFailed, "#8 & topic & " + queues.UseRetryQueue},
		{resolve + "--retry-queue= --all --dry-run", command.ExitOK, "would be resolved"},
		{resolve + `--value={"id":1.50} --retry-queue=closed`, command.ExitUnreachable, "resolved & remaining"},
		{resolve + `--value={"id":1.50}`, command.ExitOK, "#8 & resolved & remaining & ship"},
		{"list -o json", command.ExitOK, `"deadLetters": []`},
	})
	await(3, "retry")
	if got := <-order.shipped; got != `ch_1 {"id":1.50}` {
		t.Errorf("the next step saw %s", got)
	}

	// With --events-topic, a resolve that completes a task also resends its message, so that a worker publishes the
	// completion.
	check(topic.Send(ctx, message.Message{ID: "by-hand", Subject: "order", Body: []byte(`{"id":"by-hand"}`)}))
	await(9, "shop/subscriptions/shipping")
	run([]step{{"resolve --sequence=9 --all --reason=r --result-ref=ch_2 --events-topic=task-events", command.ExitOK, "resolved"}})
	await(4, "retry")
	if len(order.shipped) > 0 {
		t.Errorf("a completed task ran a step: %s", <-order.shipped)
	}

	// Set up an order whose only dead letter is from run 1, while its claim has failed in run 2 with HandlerChanged.
	changed := decoder.ClaimID("shop/subscriptions/shipping", "order", "changed")
	fingerprint, err := claim.Fingerprint("", []byte(`{"id":"changed"}`))
	check(err)
	failed := claim.Claim{
		ID: changed, Status: claim.StatusFailed, TaskType: "order", Fingerprint: fingerprint, Run: 1, Fence: 2, Owner: "w", Nonce: "1", LeaseSeconds: 60, TTL: 3600, Version: 1,
		Journal: journal.Journal{
			Pending: journal.Pending{Unrecorded: 2},
			Failure: &journal.Failure{Reason: message.HandlerChanged, Outcome: journal.EffectPartial},
		},
	}
	version, err := db.Claims().Record(changed).Create(ctx, failed)
	check(err)
	check(topic.Send(ctx, message.Message{ID: "changed", Subject: "order", Body: []byte(`{"id":"changed"}`)}))
	await(10, "shop/subscriptions/shipping")
	failed.Run = 2
	_, err = db.Claims().Record(changed).Replace(ctx, failed, version)
	check(err)
	run([]step{
		{"list", command.ExitOK, "HandlerChanged & run 2"},
		{"replay --all --dry-run", command.ExitOK, "skipped 1 & handler changed"},
		{"replay --sequence=10 --reason=r --retry-queue=closed", command.ExitUnreachable, "Active"},
		{"replay --sequence=10 --reason=r --retry-queue=ordered", command.ExitFailed, "sessions"},
		{"replay --failure=HandlerChanged --dry-run", command.ExitOK, "#10 & would be replayed"},
		{"replay --sequence=10 --reason=r --assert-not-applied --replay-settle=0s", command.ExitFailed, "#10 & run 1"},
		{"replay " + changed + " --reason=r --new-key", command.ExitFailed, "#10 & rejected & run 1 & run 2"},
	})

	// A dead letter that is too large to resend stays in the queue, and does not stop the replay of the next one.
	for i, body := range []string{`{"id":"rejected-large","p":"` + strings.Repeat("x", 261_900) + `"}`, `{"id":"rejected-small"}`} {
		check(topic.Send(ctx, message.Message{ID: "size", Subject: "ship", Body: []byte(body)}))
		await(11+i, "shop/subscriptions/shipping")
	}
	run([]step{
		{"replay --all --reason=r --retry-queue=closed", command.ExitUnreachable, "stopped & #12"},
		{"replay --all --reason=r", command.ExitFailed, "#11 & rejected & larger | #12 & replayed"},
		{"replay --sequence=12 --reason=r", command.ExitFailed, `"12"`},
		{"resolve --sequence=11 --all --reason=r --result-ref=x --events-topic=task-events", command.ExitOK, "warning: & event & #11"},
	})
	await(5, "retry")
	if n := ship.effects.Load(); n != 3 {
		t.Errorf("%d replays took effect, want 3", n)
	}

	check(topic.Send(ctx, message.Message{ID: "wrong", Subject: "ship", Body: []byte(`{"id":"wrong","to":"rejected"}`)}))
	await(13, "shop/subscriptions/shipping")
	const repaired = `{"id":"wrong","to":"Vienna"}`
	ship.seen.Store(repaired, true)
	run([]step{
		{"replay --all --reason=r --payload={}", command.ExitUsage, "--payload & one"},
		{"replay --sequence=13 --reason=r --payload=", command.ExitFailed, "#13 & rejected & JSON"},
		{"replay --sequence=13 --reason=r --payload=@missing.json", command.ExitUsage, "missing.json"},
		{"replay --sequence=13 --reason=r --assert-not-applied --payload=" + repaired, command.ExitFailed, "#13 & assertion"},
		{"replay --sequence=13 --reason=address --payload=" + repaired, command.ExitOK, "replayed"},
	})
	await(6, "retry")
	run([]step{{"get wrong --message-type=ship", command.ExitOK, `repaired & address | before & {"id":"wrong","to":"rejected"} | after & ` + repaired}})
	if n := ship.effects.Load(); n != 4 {
		t.Errorf("%d effects after the repair, want 4", n)
	}
}
