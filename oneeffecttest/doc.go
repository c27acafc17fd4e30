// Package oneeffecttest tests handlers and projections against a complete system in the
// test's own process: workers, an orchestrator, the Azure SDKs and embedded emulators.
//
// [Run] starts a system for an ordinary test. [CrashTest] injects a fault at every point
// where the worker talks to another service, and checks that no effect is repeated or lost.
// [CrashTestProducer] does that for a service that stores documents and sends messages.
//
// Both skip the sleeps of workflows, and report a workflow function that takes another path
// when it runs again.
//
// They use virtual time ([testing/synctest]) and open no ports. Handlers reach the test's
// downstream through [oneeffect.Worker.HTTPClient]. A real socket stops the virtual clock,
// so a handler that needs one must use [RunRealTime] or [CrashTestRealTime].
// Otherwise the test panics within seconds, with an explanation.
//
// The handlers' schedules run only with [Options.Schedules], and never in a crash test. To test code
// that calls [oneeffect.Worker.Start], give it [System.Worker].
//
// Package sqltx works in virtual time, also with PostgreSQL. Open the pool in [Options.Setup] or the scenario's
// function, and call sqltx.New in Register. The waits of a [System] then include the starts and signals in its table.
//
// # Subtests of a crash test
//
//   - crash_before, crash_after: the worker loses all connections, and a second one takes over.
//   - lost_response: the operation is applied, but the connection breaks.
//   - duplicate: a second worker receives the same message meanwhile.
//   - stall: the operation arrives, and its worker resumes, after a second worker has finished.
//   - timeout, timeout_before, lost_request: a call gets no response, applied or not, or never
//     arrives.
//   - closed_connection, broken_body: a call is applied, and its connection ends before or
//     within the response.
//   - 409_before, 429_before, 500_before, 503_before: a call gets that status and is not applied.
//   - 500_after, 502_after, 503_after, 504_after: a call is applied and gets that status. Only Go
//     handlers get 502 and 504.
//   - 409_after, 429_after: an idempotent call is applied, its response is lost, and its repeat
//     gets that status.
//   - false_success: each step first runs while its write is cancelled or gets a 307, 400, 401 or
//     422, or its poll gets a 429 or 500. It must not succeed.
//   - health_check: the health checks of Handle and AddStep run in real time, with a cancelled
//     context. None may send a request with the method, URL and fields of one that has an effect.
//   - late_retry: an idempotent call is repeated at the end of its key window (at most 20 days),
//     on another date. The run starts at the end of a year or, if the scenario does not make that
//     call then, on the date of the other runs. It does not run in real time.
//   - rollback: a transaction of package sqltx is rolled back just before its commit, and its
//     function runs again. A write that bypasses the transaction then happens twice.
//   - two_tasks/same_payload: a task with the same payload and another ID runs against a fresh
//     downstream. Its keys must differ.
//   - two_tasks/interleaved: while a Go step waits for the response to a read, the same step runs
//     for another task. The first task must still send its own key.
//   - two_tasks/lookup: each lookup runs while the downstream fails, and for a task that has made
//     no call.
//   - two_tasks/second: the scenario's second task runs after the first, against the same
//     downstream.
//   - workflow/captured_values: each step must send the same request whether the workflow function
//     has just restarted or has never restarted. To compare the two requests, the step's function
//     runs several times, up to its first writing request.
//   - workflow/lookup_in_each_round: in a workflow that continues, each lookup runs before its
//     step's call. It must not find the effect of an earlier round.
//
// A 409 is sent only to a request with a key. The kit recognises a key by a name that contains
// "idempoten" or "dedup", by the PayPal and repeatability headers, and by [FakeAPI.KeyHeader].
// A step may treat a 400, 401, 409 or 422 as a success if the test's downstream itself returns that
// status for a repeated request. A step may also succeed after a 400 or 422 if its result reports
// the rejection, for example as "declined".
//
// Besides the checks that [CrashTest] lists, a run fails if two steps send one key, or if a
// middleware, a projection or a goroutine that outlives its handler has an effect. An idempotent
// step may repeat a request under its key. A workflow must end as it did without a fault, with two
// exceptions. A step may take an injected 409 for a rejection. After an unknown outcome, the workflow
// must be dead-lettered without a further compensation.
//
// In the run without faults, a projection's function runs twice for each event and must return the
// same state. KeyFunc, EventKey and PartitionKey must return the same keys a virtual month later.
//
// The kit adds the header Oneeffecttest-Read to reads that [FakeAPI] must not count as effects.
// With -v, it prints a note about calls that bypass the worker's HTTP client.
//
// # What a crash test cannot catch
//
// In addition to the limits in docs/reference/test-kit.md:
//
//   - Without a second task: a lookup by a payload field that two tasks can share, and a constant
//     ID in a URL or in a key whose name the kit does not know.
//   - A key in state that tasks share, if the step belongs to a workflow, sleeps, or sends no other
//     request first. Any other shared value.
//   - A poll that ignores the status, if it is in an at-most-once step or the fake gives the final
//     response at once.
//   - A wrong result, such as that of a handler that drops the error from decoding a 200.
//   - A process ID or a host name in a key, because the test's workers share a process. The kit does
//     catch a key that contains both, or a host name that looks generated.
//   - An effect of a health check, if its request differs from the step's in its URL or fields, or
//     the step belongs to a workflow.
//   - On the path that only a failed TryStep takes: two steps that have one effect twice, with different
//     requests or without the worker's HTTP client.
//   - A value that the steps of HandleSteps share through a variable, if an at-most-once step reads it.
//
// # Workflows
//
// While every task waits, the services stop and the virtual clock moves on, so time.Now in a step
// sees the time pass. That time counts against [Options.Timeout] only if another task is paused
// or waits for a retry. A sleep that keeps its message locked passes with the worker running. In
// real time, a test also waits for the timer of a wait that a signal has ended.
//
// A test fails as soon as a workflow function differs from its journal. After the test, the
// function runs 100 more times against its recorded results, over a virtual month and without
// calling a step. That exposes a dependence on the clock, a random value, a map's order, a global
// variable or a variable that a step sets, even in a function that never waits.
//
// The function's results are compared too, except in real time. A result that keeps changing with
// the clock passes, because a worker stores only one result. The length of a sleep or timeout is not
// compared, because a worker uses only the length that the function first requested. Each round is
// run again, and must pass the same payload to Continue.
//
// Children run and get faults with their parent, which must pass the same children and payloads in
// every run. If a fault leaves a child's outcome unknown, its parent must keep waiting.
package oneeffecttest
