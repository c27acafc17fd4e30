// Package oneeffect runs tasks from an Azure Service Bus queue without repeating their side
// effects.
//
// Service Bus delivers a message at least once. A [Worker] tracks each task in a Cosmos DB
// document, its claim, so that a duplicate message or a crash does not cause a second effect in the
// API that the handler calls, the downstream.
//
// This tutorial charges an order, mails a letter and then combines both. It ends with the work of
// an account, and with tests. Its code comes from the package's examples.
//
// # An existing queue
//
// A shop already sends its orders to a queue, and does not change. These fields of the worker's
// [Config] describe its messages:
//
//	cfg.Queue = "orders"
//	cfg.Format = oneeffect.FormatJSON // the body is the payload
//	cfg.Key = ".body.number"          // messages with the same key are one task
//	cfg.Type = "order.charge"         // the handler of every message
//	cfg.TypeFrom = "none"             // the Subject does not distinguish tasks
//
// Key is a jq expression. Choose a value that the producer repeats when it sends a message again,
// such as an order number. Do not choose a MessageID that is new on every send, or a resent order is
// charged again. A second message with the key of a completed task makes no call, however late it
// comes, unless you set [Config.Forget]. One with the same key and another payload is dead-lettered.
//
// # A handler
//
// A handler is a function from a task's payload to its result. Both are encoded as JSON.
//
//	type Order struct {
//		Number string `json:"number"`
//		Cents  int    `json:"cents"`
//	}
//
//	type Charge struct {
//		ID string `json:"id"`
//	}
//
//	func chargeOrder(ctx context.Context, t oneeffect.Task[Order]) (Charge, error) {
//		return oneeffect.PostJSON[Charge](ctx, t, "https://pay.example/charges", t.Payload)
//	}
//
// [PostJSON] sends [Task.IdempotencyKey] in the Idempotency-Key header. The key is the same on
// every attempt, so the payment API can recognise a repeat. With a vendor's SDK, pass the key
// yourself, and give the SDK [Task.HTTPClient].
//
// Register the handler for a task type with [Handle]. [Idempotent] declares that the downstream
// deduplicates by key, and for how long it retains one. Within that time, the worker can safely
// retry after a timeout or a crash. An [Option] changes a default. These two retry a 500 about once
// a minute for three hours.
//
//	func registerCharge(w *oneeffect.Worker) {
//		oneeffect.Handle(w, "order.charge", oneeffect.Idempotent(24*time.Hour), chargeOrder,
//			oneeffect.WithAttempts(200), oneeffect.WithBackoff(time.Second, time.Minute))
//	}
//
// A program's main function creates the worker, registers its handlers and runs it.
// [ConfigFromArgs] reads the connections to Service Bus and Cosmos DB from flags and environment
// variables. Set the fields above before [NewWorker], or pass them as flags.
//
//	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
//	if err != nil {
//		log.Fatal(err)
//	}
//	w := oneeffect.NewWorker(cfg)
//	registerCharge(w)
//
//	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
//	defer stop()
//	if err := w.Run(ctx); err != nil {
//		log.Print(err)
//	}
//
// If the effect is a change to your own Cosmos DB item instead of a call, use [Project]. For a write
// to your own SQL database, use package [oneeffect/sqltx].
//
// If no producer sends your work, keep the queue, and start each task with [Worker.Start], as under
// "The work of an account" below. The optional orchestrator is a separate service that accepts tasks
// over HTTP; package [oneeffect/client] is its client.
//
// # Errors
//
// A handler's error tells the worker what is known about the effect:
//
//   - [Permanent]: nothing was applied, and a retry cannot succeed. The task is dead-lettered.
//   - [RetryAfter]: nothing was applied. The worker retries an idempotent call later.
//   - Any other error, or a panic: the call may have been applied. The worker retries an idempotent
//     call with the same key, up to the limit of [WithAttempts].
//
// [PostJSON] chooses among these by the HTTP status. For your own requests use [CheckResponse], and
// for an SDK's errors [FromStatus].
//
// # A non-idempotent call
//
// The print shop has no idempotency keys, so a second call would mail a second letter. Declare that
// with [AtMostOnce]. If a second copy were harmless, you would declare [AtLeastOnce].
//
//	type Letter struct {
//		ID string `json:"id"`
//	}
//
//	func sendLetter(ctx context.Context, t oneeffect.Task[Order]) (Letter, error) {
//		return oneeffect.PostJSON[Letter](ctx, t, "https://print.example/letters", t.Payload)
//	}
//
//	func registerLetter(w *oneeffect.Worker) {
//		oneeffect.Handle(w, "order.letter", oneeffect.AtMostOnce(), sendLetter)
//	}
//
// The worker records in the claim that the call has started, and only then makes it. It does not
// retry: any failure of the call dead-letters the task. After a timeout or a crash, the reason is
// OutcomeUnknown, and an operator checks the downstream. If the letter exists, they resolve the
// task, in the console or with "taskctl resolve A-17 --queue orders --result-ref REF --reason TEXT".
//
// If it does not exist, they replay the task and assert that nothing was applied. If the downstream
// can be searched, [WithLookup] lets the worker find the letter itself.
//
// # A workflow
//
// A handler may cause only one effect. For several, write a workflow: a function that makes each
// call in a step. This one charges the order, waits up to three days for an approval, and mails the
// letter.
//
//	type Approval struct {
//		Approved bool `json:"approved"`
//	}
//
//	func placeOrder(wf *oneeffect.Workflow[Order]) (Letter, error) {
//		idempotent := oneeffect.Idempotent(24 * time.Hour)
//		charge, err := oneeffect.RunStep(wf, "charge", idempotent, chargeOrder)
//		if err != nil {
//			return Letter{}, err
//		}
//		wf.Compensate("refund", idempotent, func(ctx context.Context, t oneeffect.Task[Order]) error {
//			_, err := oneeffect.PostJSON[struct{}](ctx, t, "https://pay.example/refunds", charge)
//			return err
//		})
//
//		approval, err := oneeffect.WaitForSignal[Approval](wf, "approval", 72*time.Hour)
//		if err != nil {
//			return Letter{}, err
//		}
//		if !approval.Approved {
//			return Letter{}, fmt.Errorf("order %s was declined", wf.Payload.Number)
//		}
//		return oneeffect.RunStep(wf, "letter", oneeffect.AtMostOnce(), sendLetter)
//	}
//
//	func registerPlaceOrder(w *oneeffect.Worker) {
//		oneeffect.HandleWorkflow(w, "order.place", placeOrder)
//	}
//
// [RunStep] stores each result in the claim. After a wait or a crash, the function runs again from
// the top, and a finished step returns its stored result without a call. The function must
// therefore take the same path every time: read the clock, random values and other systems only in
// a [ReadOnly] step.
//
// While it waits, the workflow is a scheduled message and occupies no worker. [Worker.Signal]
// continues it, for example from a webhook:
//
//	approval := oneeffect.Signal{Key: "A-17", Name: "approval", Value: Approval{Approved: true}}
//	if err := w.Signal(ctx, approval); err != nil {
//		log.Fatal(err)
//	}
//
// If the function returns an error, as it does here after a timeout or a refusal, the steps
// registered with [Workflow.Compensate] run in reverse order. A step with an unknown outcome does
// not return to the function, so the charge is never refunded while the letter may have been
// mailed. An error also leaves a dead letter for an operator. So if a refusal is routine, make the
// refund an ordinary step and return no error.
//
// For a fixed list of calls without waits or branches, [HandleSteps] is simpler.
//
// # The work of an account
//
// On an existing queue, your own code can start a task too, such as a change to an account's
// seats. [Worker.Start] sends it, and [Worker.Wait] returns when it has finished. If a client
// repeats its request, the same key finds the same task, and the change is made once.
//
//	task, err := w.Start(ctx, oneeffect.Start{Type: "seats.sync", Key: requestID, Payload: map[string]string{"account": account}})
//	if err != nil {
//		return oneeffect.TaskInfo{}, err
//	}
//	return w.Wait(ctx, task)
//
// A task that has failed may still have been applied, so never start its work under a new key.
//
// Two changes to one account could run at once, and overwrite each other. [WithExclusive] runs one
// task at a time for each exclusive key, across all workers:
//
//	oneeffect.HandleWorkflow(w, "seats.sync", syncSeats,
//		oneeffect.WithExclusive(func(m accountChanged) string { return "account:" + m.Account }))
//
// To find an account's tasks when its owner calls, label them with [WithLabels], and pass the label
// to [Worker.List]:
//
//	oneeffect.HandleWorkflow(w, "seats.sync", syncSeats,
//		oneeffect.WithLabels(func(m accountChanged) map[string]string { return map[string]string{"account": m.Account} }))
//
// A monthly bill needs no message. With [WithSchedule], the workers start one task at 02:00 on the
// first of each month:
//
//	oneeffect.Handle(w, "billing.month", oneeffect.Idempotent(24*time.Hour),
//		func(ctx context.Context, t oneeffect.Task[oneeffect.Occurrence]) (struct{}, error) {
//			run := map[string]string{"month": t.Payload.Local().Format("2006-01")}
//			return oneeffect.PostJSON[struct{}](ctx, t, "https://billing.example/runs", run)
//		},
//		oneeffect.WithSchedule("0 2 1 * *", "Europe/Berlin", oneeffect.MissedAll))
//
// # Testing
//
// Package [oneeffect/oneeffecttest] runs a worker, an orchestrator and the emulators inside a test.
// Time is virtual, so this test does not wait three days for its timeout. Its FakeAPI stands in for
// every downstream.
//
//	func TestPlaceOrder_RefundsWithoutApproval(t *testing.T) {
//		options := oneeffecttest.Options{Register: registerPlaceOrder, Downstream: &oneeffecttest.FakeAPI{}}
//		oneeffecttest.Run(t, options, func(t *testing.T, sys *oneeffecttest.System) {
//			result := sys.Wait(sys.Submit("order.place", Order{Number: "A-17", Cents: 4200}))
//			if result.Effect != oneeffecttest.Compensated {
//				t.Errorf("effect = %s after the steps %v", result.Effect, result.Steps)
//			}
//		})
//	}
//
// CrashTest repeats a task with a crash, a lost response and a duplicate message at each of the
// worker's operations. It fails if an effect is repeated or lost, for example because a handler
// does not send its key.
//
//	oneeffecttest.CrashTest(t, func(*testing.T) oneeffecttest.Scenario {
//		payments := &oneeffecttest.FakeAPI{}
//		return oneeffecttest.Scenario{
//			Register: registerCharge, Type: "order.charge", Payload: Order{Number: "A-17", Cents: 4200},
//			Downstream: payments, Effects: payments.Effects,
//		}
//	})
//
// For a unit test, call the handler with a [Task], or use [Invoke].
//
// # Upgrading
//
// [Worker.Run] and every change of a task return an error if the database has the format of another release.
// That error names the fix, such as "taskctl upgrade". See docs/reference/upgrading.md.
//
// # Global state
//
// The package opens no port and sets no global state unless configured to. The dependencies of its
// telemetry exporters add /debug/vars, /debug/requests and /debug/events to
// [net/http.DefaultServeMux]; the build tag oneeffect_noexporters leaves them out.
package oneeffect
