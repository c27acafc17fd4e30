package cli

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	cosmosemulator "oneeffect/emulator/cosmos"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
)

// startShop starts a system with no reachable orchestrator, and puts the messages in the dead-letter queue of the
// queue "shop". Each message has the form "TYPE BODY".
func startShop(t *testing.T, messages ...string) *system {
	t.Helper()
	s := startSystem(t, func(c *broker.Config) { c.Queues = append(c.Queues, broker.QueueConfig{Name: "shop"}) }, "")
	s.setUp(t)
	cfg, err := workersvc.Parse([]string{"-queue=shop", "-format=json", "-key=.body.id", "-handlers=", "-slots=1", "-cosmos-endpoint", s.env.Get("ONEEFFECT_TASKCTL_COSMOS_ENDPOINT")},
		append(s.env, "COSMOS_KEY="+cosmosemulator.EmulatorKey), io.Discard)
	s.Must(err)
	order := lostCharge{make(chan string, 2)}.handler()
	order.Steps[0].Expects = shape.Example{JSON: `{"chargeId":""}`}
	approve := &handler.Handler{Type: "approve", StepTimeout: time.Second, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
		ask(handler.Request{Kind: handler.AskSignal, Step: handler.Step{Name: "approval", Expects: shape.Example{JSON: `{"approved":false}`}}, Wait: 72 * time.Hour})
		return handler.Outcome{Kind: handler.Applied}, nil
	}}
	cfg.Handlers = []*handler.Handler{new(failsOnce).handler(), order, approve}
	service, err := workersvc.New(cfg, process.Deps{})
	s.Must(err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- service.Run(ctx) }()
	defer func() { stop(); s.Must(<-ended) }()
	bus, err := servicebus.Dial(servicebus.Options{ConnectionString: cfg.ConnectionString})
	s.Must(err)
	defer func() { s.Must(bus.Close(ctx)) }()
	queue, err := bus.Sender("shop")
	s.Must(err)
	for i, m := range messages {
		subject, body, _ := strings.Cut(m, " ")
		s.Must(queue.Send(ctx, message.Message{ID: strconv.Itoa(i), Subject: subject, Body: []byte(body)}))
		settled := 0
		_, err := s.Hub.WaitEvent(ctx, 0, func(e control.Event) bool {
			if e.Kind == "settled" && e.Entity == "shop" && e.Disposition != "released" {
				settled++
			}
			return settled > i
		})
		s.Must(err)
	}
	s.env = append(s.env, "ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=http://"+unusedAddress(t))
	return s
}

func TestTarget_ExistingQueueByKey(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"2"}`, `ship {"id":"3"}`, `ship {"id":"3","n":2}`, `ship {"id":"rejected"}`, `ship {"id":"both"}`, `order {"id":"both"}`, `ship {"id":"7"}`)
	const resolve, shop = " --result-ref=tray/2 --reason=r", " --queue=shop"
	s.registerTaskWorker()
	runCases(t, s.env, []commandCase{
		{"get 2", command.ExitUnreachable, "--queue shop & --orchestrator-url"},
		{"resolve 2" + resolve, command.ExitUnreachable, "--queue shop"},
		{"dead-letters discard --all --reason=r", command.ExitUnreachable, "--queue shop"},
		{"dead-letters replay 2 --reason=r", command.ExitUnreachable, "--queue shop"},
		{"find 2", command.ExitOK, "taskctl resolve 2 --queue shop --result-ref <REF> --reason <TEXT> | " +
			"taskctl dead-letters replay 2 --queue shop --assert-not-applied --run 1 --reason <TEXT>"},
		{"find rejected" + shop, command.ExitOK, "taskctl dead-letters replay rejected --queue shop --payload '@FILE'"},
		{"find both" + shop, command.ExitOK, "taskctl resolve " + decoder.ClaimID("shop", "order", "both")},
		{"find none" + shop, command.ExitFailed, "taskctl dead-letters list --queue shop --key=none"},
		{"get 3" + shop, command.ExitOK, "ship | FAILED"},
		{"get " + decoder.ClaimID("shop", "order", "both") + shop, command.ExitOK, "order | FAILED"},
		{"get both" + shop, command.ExitOK, "both & ship | both & order"},
		{"timeline both" + shop, command.ExitFailed, "claim id & taskctl find both"},
		{"timeline 2" + shop, command.ExitOK, "ship & FAILED"},
		{"signal 2 approval" + shop, command.ExitFailed, "workflow"},
		{"dead-letters list --causes" + shop, command.ExitOK, "taskctl dead-letters list --queue shop --type ship --failure OutcomeUnknown --cause 'no response'"},
		{"dead-letters show 3" + shop, command.ExitOK, "#2 | key & 3"},
		{"dead-letters show --sequence=3 --body" + shop, command.ExitOK, `{"id":"3","n":2}`},
		{"dead-letters show 1" + shop, command.ExitFailed, `"1" | --sequence 1`},
		{"dead-letters show --sequence=1-zzzz" + shop, command.ExitUsage, `"1-zzzz"`},
		{"dead-letters replay 3 --run=2 --reason=r" + shop, command.ExitFailed, `"3" & run 2 | taskctl get 3 --queue shop`},
		{"dead-letters replay 3 --run=1 --assert-not-applied --replay-settle=0s --dry-run" + shop, command.ExitOK, "#2 & 3 & ship & OutcomeUnknown & would be replayed"},
		{"dead-letters replay --all --through=3 --reason=r" + shop, command.ExitUsage, "--through & " + taskQueue},
		{"dead-letters replay 3 --new-key --reason=r" + shop, command.ExitFailed, `#2 & #3 & "3" & payloads`},
		{"dead-letters replay --key=3 --new-key --reason=r" + shop, command.ExitFailed, "#2 & #3 & payload"},
		{"dead-letters replay --key=rejected --new-key --dry-run" + shop, command.ExitOK, "would be replayed"},
		{"resolve 2 --result-ref=REF --dry-run" + shop, command.ExitOK, "would be resolved"},
		{"dead-letters replay 2 --assert-not-applied --reason=TEXT --replay-settle=0s --dry-run" + shop, command.ExitOK, "would be replayed"},
		{"dead-letters discard 3 --reason=r" + shop, command.ExitFailed, "--sequence & IdempotencyKeyReused"},
		{"dead-letters discard --key=3 --dry-run" + shop, command.ExitOK, "#3 & IdempotencyKeyReused & would be discarded"},
		{"dead-letters discard " + decoder.ClaimID("shop", "ship", "3") + " --dry-run" + shop, command.ExitOK, "#3 & IdempotencyKeyReused & would be discarded"},
		{"resolve both" + resolve + shop, command.ExitFailed, `#5 & #6 & "both"`},
		{"dead-letters show --sequence=7" + shop, command.ExitOK, "#7 | key & 7"},
		{"resolve 2" + resolve + shop, command.ExitOK, "#1 & 2 & resolved"},
		{"get 2" + shop, command.ExitOK, "COMPLETED"},
		{"get 3" + shop, command.ExitOK, "FAILED"},
	})
	listed := regexp.MustCompile(`(?m)^2-[0-9a-f]{4}`).FindString(taskctl(t, s.env, "dead-letters", "list", "--queue=shop").out)
	other := "2-0000"
	if listed == other {
		other = "2-0001"
	}
	runCases(t, s.env, []commandCase{
		{"dead-letters list --from=" + other + shop, command.ExitFailed, anotherMessage + " & 2"},
		{"resolve --sequence=" + other + resolve + shop, command.ExitFailed, anotherMessage + " & 2"},
		{"resolve --sequence=" + listed + resolve + shop, command.ExitOK, "#2 & 3 & resolved"},
		{"dead-letters replay 3 --new-key --reason=r" + shop, command.ExitFailed, "COMPLETED & discard"},
		{"dead-letters discard 3 --reason=r" + shop, command.ExitOK, "#3 & IdempotencyKeyReused & discarded"},
	})
}

func TestResolve_RejectsAValueWithoutAnExpectedField(t *testing.T) {
	t.Parallel()
	s := startShop(t, `order {"id":"o1"}`)
	s.registerTaskWorker()
	o, env := startOrchestrator(t, "o1", message.OutcomeUnknown)
	stored, err := s.OpenCosmos("reader").Claims().Record(decoder.ClaimID("shop", "order", "o1")).Read(t.Context())
	s.Must(err)
	o.PutClaim("o1", func(c *claim.Claim) {
		c.Status, c.Journal, c.Failure = claim.StatusFailed, stored.Claim.Journal, stored.Claim.Failure
	})
	for source, accepted := range map[string]string{" --queue=shop": "resolved & remaining & ship", "": "RUNNING"} {
		resolve := `resolve o1 --result-ref=ch_1 --reason=r --value={"id":"ch_1"}` + source
		runCases(t, append(s.env, env...), []commandCase{
			{"get o1" + source, command.ExitOK, `{"chargeId":""}`},
			{"find o1" + source, command.ExitOK, `{"chargeId":<string>} & taskctl resolve o1`},
			{resolve, command.ExitFailed, `{"chargeId":<string>} | --force`},
			{`resolve o1 --result-ref=ch_1 --reason=r --value={"chargeId":""}` + source, command.ExitFailed, "empty | --force"},
			{resolve + " --force", command.ExitOK, accepted},
		})
	}
}

// These values cause a warning, not an error, because scripts written for earlier releases may send them.
func TestResolve_WarnsOfADoubtfulValue(t *testing.T) {
	t.Parallel()
	for value, warning := range map[string]string{"{}": "warning: & empty", `{"chargeId":42}`: "warning: & JSON type"} {
		s := startShop(t, `order {"id":"o1"}`)
		got := taskctl(t, s.env, "resolve", "o1", "--queue=shop", "--result-ref=ch_1", "--reason=r", "--value="+value)
		if got.code != command.ExitOK || !got.names(warning) {
			t.Errorf("%s: %+v", value, got)
		}
	}
}

func TestGetAndFind_ShowOnlyRecordedKeys(t *testing.T) {
	s := startSystem(t, nil, "")
	s.setUp(t)
	const failed = `{"executionId":"e1","status":"FAILED","run":2,"failedStep":"ship","replay":{"verdict":"outcome unknown"}`
	const sent = `,"sent":[{"step":"charge","key":"k1","keyIn":"Idempotency-Key"},{"step":"ship","key":"k2","keyIn":"X-Key","downstream":"POST https://c.example","unconfirmed":true}]`
	env, _ := stubAPI(t, http.StatusOK, "application/json", failed+sent+"}")
	runCases(t, append(s.env, env...), []commandCase{
		{"get e1", command.ExitOK, "charge & Idempotency-Key: k1 | ship & X-Key: k2 & POST https://c.example & may"},
		{"find e1", command.ExitOK, `"ship" & X-Key: k2 & POST https://c.example`},
		{"get e1", command.ExitOK, "taskctl resolve e1 --step ship --result-ref <REF>"},
		{"find e1", command.ExitOK, "taskctl resolve e1 --step ship --result-ref <REF>"},
	})
	env, _ = stubAPI(t, http.StatusOK, "application/json", failed+"}")
	s.env = append(s.env, env...)
	s.expectOnly(t, "find e1", command.ExitOK, `"ship" & downstream`, "Idempotency-Key", "X-Key")
}

func TestTarget_QueueFlagMayNameTheTaskQueue(t *testing.T) {
	t.Parallel()
	s := startSystem(t, nil, "")
	s.setUp(t)
	s.register("w", registry.Setup{Queue: "jobs", Format: registry.FormatTask})
	env, asked := stubAPI(t, http.StatusOK, "application/json", "{}")
	for flags, want := range map[string]struct {
		code         int
		orchestrator bool
	}{
		"--queue=tasks": {command.ExitOK, true}, "--queue=jobs": {command.ExitOK, true}, "--queue=typo": {command.ExitFailed, false},
		"--queue=": {command.ExitUsage, false}, "--topic=t": {command.ExitUsage, false}, "--consumer=c": {command.ExitUsage, false},
	} {
		got := taskctl(t, append(env, s.env...), "dead-letters", "list", flags)
		if got.code != want.code || (asked.Swap(nil) != nil) != want.orchestrator {
			t.Errorf("%s: %+v, want %+v", flags, got, want)
		}
	}
}

func TestFind_AdvisesOnlyWhatCanWork(t *testing.T) {
	s := startSystem(t, nil, "")
	s.setUp(t)
	const unknown = `"effect":"unknown","failure":{"reason":"OutcomeUnknown"},`
	const resolve, replay, discard = "taskctl resolve e1", "taskctl dead-letters replay e1", "taskctl dead-letters discard e1"
	for _, c := range []struct{ response, want, unwanted string }{
		{unknown + `"replay":{"verdict":"outcome unknown","noClaim":true}`, replay + " --assert-not-applied", resolve},
		{unknown + `"replay":{"verdict":"horizon expired","barred":true}`, resolve + " | " + discard, replay},
		{unknown + `"replay":{"verdict":"outcome unknown","tooEarly":true,"notBefore":"2031-03-30T10:00:00Z"}`, mayTakeEffect + " & 2031-03-30 10:00:00", discard},
		{`"failure":{"reason":"IdempotencyKeyReused"},"replay":{"verdict":"safe"}`, discard + " --reason <TEXT>", replay},
	} {
		env, _ := stubAPI(t, http.StatusOK, "application/json", `{"executionId":"e1","status":"FAILED","run":1,`+c.response+"}")
		if got := taskctl(t, append(s.env, env...), "find", "e1"); got.code != command.ExitOK || !got.names(c.want) || got.names(c.unwanted) {
			t.Errorf("got %+v, want %q without %q", got, c.want, c.unwanted)
		}
	}
}

func TestFind_PrintsTheSignalCommandForAnExistingQueue(t *testing.T) {
	t.Parallel()
	s := startShop(t, `approve {"id":"9"}`)
	const advice = `{"approved":<true|false>} & taskctl signal 9 approval VALUE --queue shop`
	runCases(t, s.env, []commandCase{
		{"find 9", command.ExitOK, advice},
		{"get 9 --queue=shop", command.ExitOK, advice},
		{`signal 9 approval {"approved":true} --queue shop`, command.ExitOK, "accepted"},
	})
}
