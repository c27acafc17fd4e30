package paths

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/client"
	"oneeffect/emulator/inprocess"
)

// operator has the actions that are available both with the orchestrator and on an existing queue. The parameter
// "order" is the order id that identifies a task.
type operator interface {
	send(taskType, order string)
	show(order string) report
	replay(order string, o replay) error
	resolve(order string, o resolution) (remaining []string, err error)
	repairs(order string) string // lists a task's repairs as "before > after: reason", one per line
	closeClients()
}

// report is what the product tells an operator about a task.
type report struct {
	status, reason, effect, verdict string
	why, waiting, ref, value        string
	attempts                        []client.Attempt
}

type replay struct {
	asserted, newKey bool
	ifNotFound       bool
	forgetSignals    bool
	payload          string
}

type resolution struct {
	ref, value, step string
	all              bool
}

func body(order string) json.RawMessage { return fmt.Appendf(nil, `{"order":%q}`, order) }

// queueOperator sends messages as another system would, and uses taskctl.
type queueOperator struct {
	taskctl
	s *system
}

func newQueueOperator(s *system) queueOperator {
	return queueOperator{s.openTaskctl(), s}
}

func (o queueOperator) send(taskType, order string) {
	o.s.sendMessage(&azservicebus.Message{Subject: &taskType, Body: body(order)})
}

func (o queueOperator) show(order string) report {
	dead := o.s.deadLetters() // Read the dead letters before the claim, because a worker writes the claim before it dead-letters the message.
	r, err := o.claim(order)
	o.s.must(err)
	if r.status != completed && slices.ContainsFunc(dead, func(m *azservicebus.ReceivedMessage) bool { return orderOf(m.Body) == order }) {
		r.status = failed
		r.reason, r.verdict, r.why, err = o.verdict(order)
		o.s.must(err)
	}
	return r
}

func (o queueOperator) closeClients() { _ = o.close() } // the broker may have closed an idle connection

// apiOperator uses the orchestrator's HTTP API. It uses an order's id as the execution id.
type apiOperator struct {
	*client.Client
	s         *system
	transport *inprocess.RoundTripper
}

const orchestratorURL = "http://localhost"

func newAPIOperator(s *system) apiOperator {
	id, topic := s.nextID("orchestrator"), ""
	if s.notify {
		topic = s.prefix + notifyTopic
	}
	run, transport := s.newOrchestrator(id, topic)
	s.spawn(id, run)
	c, err := client.New(orchestratorURL, client.Options{Transport: transport})
	s.must(err)
	return apiOperator{c, s, transport}
}

// orchestrator returns the API, for a scenario that needs one of its features.
func (s *system) orchestrator() apiOperator { return s.operator.(apiOperator) }

func (o apiOperator) send(taskType, order string) {
	_, err := o.Submit(o.s.Context(), client.Submission{ExecutionID: order, Type: taskType, Payload: body(order)})
	o.s.must(err)
}

func (o apiOperator) show(order string) report {
	e, err := o.Get(o.s.Context(), order)
	o.s.must(err)
	r := report{status: string(e.Status), effect: e.Effect, verdict: e.Replay.Verdict, waiting: e.Waiting.Reason, ref: e.Result.Ref}
	r.value, r.attempts, r.why = string(e.Result.Value), e.Attempts, e.Replay.Why
	if r.status == failed { // check the status, because a resolved execution still has its old Failure
		r.reason = e.Failure.Reason
	}
	return r
}

func (o apiOperator) replay(order string, r replay) error {
	_, err := o.Replay(o.s.Context(), order, client.ReplayOptions{Reason: "test", AssertNothingApplied: r.asserted, IfNotFound: r.ifNotFound, NewKey: r.newKey, ForgetSignals: r.forgetSignals, Payload: []byte(r.payload)})
	return err
}

func (o apiOperator) repairs(order string) string {
	e, err := o.Get(o.s.Context(), order)
	o.s.must(err)
	var lines []string
	for _, r := range e.Repairs {
		lines = append(lines, fmt.Sprintf("%s > %s: %s", r.Before, r.After, r.Reason))
	}
	return strings.Join(lines, "\n")
}

// replayIfUnchanged returns a function that requests a replay, with the execution's current ETag in If-Match.
func (o apiOperator) replayIfUnchanged(order string, r replay) func() error {
	do := func(method, path, etag, body string) (string, error) {
		req, err := http.NewRequestWithContext(o.s.Context(), method, orchestratorURL+"/v1/executions/"+order+path, strings.NewReader(body))
		o.s.must(err)
		if etag != "" {
			req.Header = http.Header{"If-Match": {etag}, "Content-Type": {"application/json"}}
		}
		// Look the transport up each time, because system.downtime replaces it.
		resp, err := o.s.orchestrator().transport.RoundTrip(req)
		o.s.must(err)
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return "", errors.New(resp.Status)
		}
		return resp.Header.Get("ETag"), nil
	}
	etag, err := do(http.MethodGet, "", "", "")
	o.s.must(err)
	return func() error {
		_, err := do(http.MethodPost, "/replay", etag, fmt.Sprintf(`{"reason":"test","assertNothingApplied":%t,"newKey":%t}`, r.asserted, r.newKey))
		return err
	}
}

func (o apiOperator) resolve(order string, r resolution) ([]string, error) {
	options := client.ResolveOptions{Step: r.step, All: r.all}
	if r.value != "" {
		options.Value = json.RawMessage(r.value)
	}
	e, err := o.Resolve(o.s.Context(), order, r.ref, "test", options)
	return e.RemainingSteps, err
}

func (o apiOperator) closeClients() { o.transport.Close() }
