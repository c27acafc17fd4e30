package paths

import (
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/client"
)

const (
	corrected = `{"order":"a","after":"corrected"}`
	another   = `{"order":"a","after":"corrected otherwise"}`
)

// repairScenarios replace the payload of a failed task (claim/C20, claim/C21).
var repairScenarios = []scenario{
	{
		name: "no effect", handler: steps(charge, ship), want: done("charge ship"),
		play: func(s *system) {
			replies("charge", status(402, "Idempotent-Replayed", "true"), ok)(s)
			s.await("a")
			s.must(s.replay("a", replay{payload: corrected}))
			s.await("a")
			s.wantRepaired("charge", 2, "corrected")
			s.require(s.repairs("a") == string(body("a"))+" > "+corrected+": test", "history: %s", s.repairs("a"))
			s.submit("a") // a late duplicate of the original
			s.drain()
			s.until("no dead letter", func() bool { return len(s.deadLetters()) == 0 })
		},
	},
	{
		name: "twice, and back to the original", handler: steps(charge), want: done("charge"),
		play: func(s *system) {
			replies("charge", status(400), status(400), status(400), ok)(s)
			s.await("a")
			s.must(s.replay("a", replay{payload: corrected}))
			s.awaitFailure("charge", 2)
			s.must(s.replay("a", replay{}))
			s.awaitFailure("charge", 3)
			s.must(s.replay("a", replay{payload: string(body("a"))}))
			s.await("a")
			calls := s.wantCalls("charge", 4)
			s.require(calls[2].key == calls[1].key && calls[2].body == calls[1].body, "a plain replay changed the repaired request")
			s.require(calls[3].body == calls[0].body && calls[3].key != calls[0].key && calls[3].key != calls[1].key, "the last repair sent %s under %s", calls[3].body, calls[3].key)
		},
	},
	{
		name: "the original arrives during a retry", handler: handler{steps: []step{charge}, backoff: 10 * time.Minute}, want: done("charge"),
		play: func(s *system) {
			replies("charge", status(400), status(500), ok)(s)
			s.await("a")
			original := s.deadLetters()[0]
			s.must(s.replay("a", replay{payload: corrected}))
			s.awaitCalls("charge", 2)
			s.sendMessage(&azservicebus.Message{Subject: original.Subject, Body: original.Body})
			s.resubmitWith(original, original.Body)
			s.until("the result", func() bool { return s.show("a").status == completed })
			calls := s.wantCalls("charge", 3)
			s.require(calls[2].key == calls[1].key && calls[2].body == calls[1].body, "the retry changed the repaired request")
			s.require(len(s.deadLetters()) == 0, "the original was dead-lettered again")
		},
	},
	{
		name: "the original is resubmitted first", handler: steps(charge), want: done("charge"),
		play: func(s *system) {
			replies("charge", status(400), ok)(s)
			s.await("a")
			original := s.newestDeadLetter()
			s.stopWorker()
			s.resubmitWith(original, original.Body)
			s.must(s.replay("a", replay{payload: corrected}))
			s.startWorker()
			s.drain()
			s.wantRepaired("charge", 2, "corrected")
		},
	},
	{
		name: "after a finished step", handler: steps(charge, ship),
		want: outcome{failed, "DownstreamRejected", partial, safe, "charge"},
		play: func(s *system) {
			replies("ship", status(400), ok)(s)
			s.wantNoRepair("a step was applied")
		},
	},
	{
		name: "after a call in doubt", slow: true, handler: steps(charge),
		want: outcome{failed, "DownstreamRejected", unknown, safe, "charge"},
		play: func(s *system) {
			replies("charge", applyThen(500), status(400))(s)
			s.wantNoRepair("may have been applied")
			time.Sleep(replaySettle)
			s.rejected("an asserted repair", s.replay("a", replay{payload: corrected, asserted: true}))
		},
	},
	{
		name: "after an assertion", slow: true, handler: steps(ship),
		want: outcome{failed, "DownstreamRejected", none, safe, ""},
		play: func(s *system) {
			replies("ship", status(500), status(400))(s)
			s.await("a")
			time.Sleep(replaySettle + time.Minute)
			s.must(s.replay("a", replay{asserted: true}))
			s.awaitFailure("ship", 2)
			s.must(s.replay("a", replay{}))
			s.awaitFailure("ship", 3)
			s.wantNoRepair("assertion")
		},
	},
	{
		name: "two at once", handler: steps(charge), want: done("charge"),
		play: func(s *system) {
			replies("charge", status(400), ok)(s)
			s.await("a")
			s.stopWorker()
			if q, onQueue := s.operator.(queueOperator); onQueue { // the last repair counts, although it arrives last
				s.must(q.interruptedReplay("a", replay{payload: another}))
				s.must(q.interruptedReplay("a", replay{payload: corrected}))
				s.must(s.replay("a", replay{payload: corrected}))
			} else {
				s.must(s.replay("a", replay{payload: corrected}))
				s.must(s.replay("a", replay{payload: corrected}))
				s.rejected("another repair", s.replay("a", replay{payload: another}))
			}
			s.startWorker()
			s.await("a")
			s.drain()
			s.wantRepaired("charge", 2, `"corrected"`)
			for _, lost := range s.deadLetters() {
				s.require(!s.path.queue || *lost.DeadLetterReason == "IdempotencyKeyReused", "the other repair was dead-lettered as %s", *lost.DeadLetterReason)
			}
			s.require(!s.path.queue || len(s.deadLetters()) > 0, "the other repair is lost")
			s.require(strings.Count(s.repairs("a"), ">") == 1, "history: %s", s.repairs("a"))
		},
	},
	{
		name: "a child", needs: needs(fanOut), handler: steps(charge), want: done("charge"),
		play: func(s *system) {
			s.api.script("charge", status(400), ok)
			submission := client.Submission{ExecutionID: "a", Tasks: []client.Task{{Type: orderType, Payload: body("a")}}}
			_, err := s.orchestrator().Submit(s.Context(), submission)
			s.must(err)
			s.await("a")
			s.rejected("a repair of the parent", s.replay("a", replay{payload: corrected}))
			s.must(s.replay("a:0", replay{payload: corrected}))
			s.until("the parent's result", func() bool { return s.show("a").status == completed })
			s.wantRepaired("charge", 2, "corrected")
			_, err = s.orchestrator().Submit(s.Context(), submission)
			s.must(err)
		},
	},
	{
		name: "a workflow reads again", needs: needs(workflows), want: done("charge"),
		handler: workflow(func(wf *flow) (resource, error) {
			quote := step{name: "quote"}
			if r, err := oneeffect.RunStep(wf, quote.name, oneeffect.ReadOnly(), quote.call(nil)); err != nil {
				return r, err
			}
			wf.Sleep("cool-off", time.Minute)
			return charge.run(wf)
		}),
		play: func(s *system) {
			s.api.script("quote", func(x *exchange) { _, _ = x.w.Write([]byte(`{"id":"q"}`)) })
			replies("charge", status(400), ok)(s)
			s.await("a")
			s.must(s.replay("a", replay{payload: corrected}))
			s.await("a")
			s.wantRepaired("charge", 2, "corrected")
			s.require(strings.Contains(s.wantCalls("quote", 2)[1].body, "corrected"), "the read-only step kept its result")
		},
	},
	{
		name: "earlier signals are withheld", slow: true, needs: needs(signalAPI), want: done("charge"),
		handler: workflow(func(wf *flow) (resource, error) {
			if _, err := oneeffect.WaitForSignal[bool](wf, "approval", 50*time.Minute); err != nil {
				return resource{}, err
			}
			return charge.run(wf)
		}),
		play: func(s *system) {
			approve := func(key string) error {
				_, err := s.orchestrator().Signal(s.Context(), "a", client.Signal{Name: "approval", Value: true, IdempotencyKey: key})
				return err
			}
			replies("charge", status(400), ok)(s)
			s.must(approve("first"))
			s.await("a")
			s.wantNoRepair("signal")
			s.must(s.replay("a", replay{payload: corrected, forgetSignals: true}))
			err := approve("first")
			s.require(err != nil && strings.Contains(err.Error(), "send it with another key"), "repeating the consumed signal: %v", err)
			s.expectWaiting("a", time.Minute, "signal")
			s.must(approve("second"))
			s.await("a")
			s.wantRepaired("charge", 2, "corrected")
		},
	},
	{
		name: "a compensated workflow", handler: steps(step{name: "charge", idempotent: true, undo: &step{name: "refund"}}, ship),
		want: outcome{failed, "DownstreamRejected", "compensated", inert, "charge refund"},
		play: func(s *system) {
			replies("ship", status(400))(s)
			s.wantNoRepair("a step was applied")
		},
	},
}

// resubmitScenarios send a dead letter again as the Azure portal does (claim/C22). On an existing queue, that can run
// the task again. On the orchestrator's task queue, it does not.
var resubmitScenarios = []scenario{
	{
		name: "unchanged, three times", handler: steps(charge), want: rejectedOnce, onQueue: new(done("charge")),
		play: func(s *system) {
			replies("charge", status(400), status(400), ok)(s)
			s.await("a")
			first := s.deadLetters()[0]
			s.resubmit(first, first.Body)
			s.resubmit(first, first.Body)
			if !s.path.queue {
				s.wantCalls("charge", 1)
				return
			}
			s.wantOneKey("charge", 2)
			s.resubmit(s.newestDeadLetter(), first.Body)
			s.wantOneKey("charge", 3)
		},
	},
	{
		name: "changed", handler: steps(charge), want: rejectedOnce, onQueue: new(done("charge")),
		play: func(s *system) {
			replies("charge", status(400), ok)(s)
			s.await("a")
			s.resubmitCorrected()
			if s.path.queue {
				s.wantRepaired("charge", 2, "corrected")
			}
		},
	},
	{
		name: "changed after a finished step", handler: steps(charge, ship),
		want:    outcome{failed, "DownstreamRejected", partial, safe, "charge"},
		onQueue: &outcome{failed, "IdempotencyKeyReused", partial, "payload conflict", "charge"},
		play: func(s *system) {
			replies("ship", status(400), ok)(s)
			s.await("a")
			s.resubmitCorrected()
			s.wantCalls("ship", 1)
		},
	},
	{
		name: "after an asserted replay", slow: true, handler: steps(ship), want: done("ship"),
		play: func(s *system) {
			replies("ship", status(500), status(500), ok)(s)
			s.await("a")
			time.Sleep(replaySettle + time.Minute)
			s.must(s.replay("a", replay{asserted: true}))
			s.awaitFailure("ship", 2)
			time.Sleep(replaySettle + time.Minute)
			letter := s.newestDeadLetter()
			s.resubmit(letter, letter.Body)
			s.wantCalls("ship", 2)
			s.must(s.replay("a", replay{asserted: true}))
		},
	},
}

// awaitFailure waits until the task "a" has failed after a route's nth request.
func (s *system) awaitFailure(route string, n int) {
	s.Helper()
	s.awaitCalls(route, n)
	s.drain()
	s.require(s.await("a").status == failed, "the task did not fail")
}

// wantRepaired checks that a route got n requests, and that the last had the repaired payload and a new idempotency
// key.
func (s *system) wantRepaired(route string, n int, text string) {
	s.Helper()
	calls := s.wantCalls(route, n)
	last := calls[n-1]
	s.require(strings.Contains(last.body, text) && last.key != calls[0].key, "the last request is %s under %q, and the first key is %q", last.body, last.key, calls[0].key)
}

func (s *system) wantNoRepair(why string) {
	s.Helper()
	s.await("a")
	err := s.replay("a", replay{payload: corrected})
	s.require(err != nil && strings.Contains(err.Error(), why), "repair: got %v, want an error with %q", err, why)
}

func (s *system) newestDeadLetter() *azservicebus.ReceivedMessage {
	letters := s.deadLetters()
	return letters[len(letters)-1]
}

// resubmitWith sends a copy of a dead letter with its properties and a new MessageId, and leaves the dead letter.
func (s *system) resubmitWith(m *azservicebus.ReceivedMessage, body []byte) {
	s.sendMessage(&azservicebus.Message{Subject: m.Subject, Body: body, ApplicationProperties: m.ApplicationProperties})
}

func (s *system) resubmit(m *azservicebus.ReceivedMessage, body []byte) {
	s.resubmitWith(m, body)
	s.drain()
}

func (s *system) resubmitCorrected() {
	letter := s.newestDeadLetter()
	edited := strings.Replace(string(letter.Body), string(body("a")), corrected, 1)
	s.require(edited != string(letter.Body), "the payload is not in %s", letter.Body)
	s.resubmit(letter, []byte(edited))
}
