package oneeffecttest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"

	"oneeffect/internal/execution"
	"oneeffect/internal/message"
)

// The values of [Result.Status].
const (
	Completed = "COMPLETED"
	Failed    = "FAILED"
	Cancelled = "CANCELLED"
)

// Result is the final state of an execution.
type Result struct {
	Status  string
	Ref     string          // the result's reference
	Value   json.RawMessage // the handler's result
	Warning string          // a problem with the result, such as a failure to encode it
	Reason  string          // why it failed, such as "DownstreamRejected" or "OutcomeUnknown"
	Error   string          // the description of the failure
	Effect  string          // "applied", "none", "partial" or "unknown"
}

// Submit creates an execution and returns its ID. The payload is encoded with
// encoding/json; pass a json.RawMessage for JSON text.
func (s *System) Submit(taskType string, payload any) (id string) {
	s.t.Helper()
	s.sent++
	id = fmt.Sprint("execution-", s.sent)
	body, err := json.Marshal(map[string]any{"executionId": id, "type": taskType, "payload": payload})
	s.must(err)
	request := httptest.NewRequestWithContext(s.ctx, http.MethodPost, "/v1/executions", bytes.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	s.API().ServeHTTP(response, request)
	if response.Code != http.StatusCreated {
		s.must(fmt.Errorf("submit %s: status %d: %s", taskType, response.Code, response.Body))
	}
	return id
}

// Wait waits until an execution has finished.
func (s *System) Wait(id string) Result {
	s.t.Helper()
	var e execution.Execution
	finished := s.await(func() bool {
		stored, err := s.conns.Cosmos.Executions().Load(s.ctx, id)
		s.must(err)
		e = stored.Execution
		return e.Status != execution.Running
	})
	if !finished {
		s.must(s.checkType(e.Type))
		s.must(fmt.Errorf("%s (%s) is still running after %v: see the warnings below, or raise Options.Timeout", id, e.Type, s.options.Timeout))
	}
	r := Result{Status: string(e.Status)}
	if f := e.Failure; f != nil {
		r.Reason, r.Error, r.Effect = f.Reason, f.Description, f.Outcome
	}
	stored, err := s.conns.Cosmos.Claims().Record(id).Read(s.ctx)
	if errors.Is(err, message.ErrNotFound) {
		return r
	}
	s.must(err)
	r.Effect, r.Warning = stored.Claim.Effect(), stored.Claim.Warning
	if result := stored.Claim.Result; result != nil {
		r.Ref, r.Value = result.Ref, json.RawMessage(result.Value)
	}
	return r
}
