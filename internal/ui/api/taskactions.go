package api

import (
	"cmp"
	"encoding/json/jsontext"
	"net/http"
	"strings"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// This file has the console's routes for one task.

func getTask(w http.ResponseWriter, r *http.Request, source *queues.Source, ref tasks.Ref) error {
	task, err := source.Find(r.Context(), ref, tasks.WithFamily)
	return writeResult(w, task.Document(), err)
}

func startTask(w http.ResponseWriter, r *http.Request, source *queues.Source, ref tasks.Ref) error {
	body := struct {
		Type    string         `json:"type"`
		Payload jsontext.Value `json:"payload"`
		Again   bool           `json:"again"`
	}{Payload: jsontext.Value("null")}
	if err := readBody(r, &body, `{"type":…, "payload":…, "again":…}`, true); err != nil {
		return err
	}
	started, err := source.Start(r.Context(), queues.StartRequest{Ref: ref, Type: body.Type, Payload: body.Payload, Again: body.Again})
	if err != nil || !started.Sent {
		return writeResult(w, started.View(), err)
	}
	return writeJSON(w, http.StatusAccepted, started.View())
}

func cancelTask(w http.ResponseWriter, r *http.Request, source *queues.Source, ref tasks.Ref) error {
	var body struct {
		Reason   string `json:"reason"`
		Asserted bool   `json:"assertNothingApplied"`
		Run      int    `json:"run"`
	}
	err := readBody(r, &body, `{"reason":…, "assertNothingApplied":…, "run":…}`, false)
	request := tasks.CancelRequest{Reason: strings.TrimSpace(body.Reason), Early: true}
	if err := cmp.Or(err, tasks.CheckReason(request.Reason, false)); err != nil {
		return err
	}
	if body.Asserted {
		request.Assertion = &tasks.Assertion{Run: body.Run, Delay: source.ReplayDelay}
	} else if body.Run != 0 {
		return problem{InvalidRequest, "run requires assertNothingApplied"}
	}
	done, err := source.Cancel(r.Context(), ref, request)
	switch {
	case err != nil:
		return err
	case !mayReadAll(r.Context()):
		return writeJSON(w, http.StatusOK, statusOfCancelled(done.View(), ref))
	}
	return writeJSON(w, http.StatusOK, done.View())
}

func signalTask(w http.ResponseWriter, r *http.Request, source *queues.Source, ref tasks.Ref) error {
	var body struct {
		Name  string         `json:"name"`
		Value jsontext.Value `json:"value"`
	}
	key, err := idempotencyKey(r)
	if err := cmp.Or(err, readBody(r, &body, `{"name":…, "value":…}`, true)); err != nil {
		return err
	}
	if err := message.CheckSignal(body.Name); err != nil {
		return tasks.Invalid.Of(err)
	}
	receipt, err := source.Signal(r.Context(), ref, tasks.SignalRequest{Name: body.Name, Value: body.Value, Key: catalog.UnquoteKey(key), MustDecode: true})
	if receipt.Warning != "" && !mayReadAll(r.Context()) {
		receipt.Warning = withheldWarning
	}
	if err != nil || receipt.Repeated {
		return writeResult(w, receipt, err)
	}
	return writeJSON(w, http.StatusAccepted, receipt)
}

func eraseTask(w http.ResponseWriter, r *http.Request, source *queues.Source, ref tasks.Ref) error {
	var body wire.Action
	err := readBody(r, &body, reasonForm, false)
	request := tasks.EraseRequest{Reason: strings.TrimSpace(body.Reason)}
	if err := cmp.Or(err, tasks.CheckReason(request.Reason, true)); err != nil {
		return err
	}
	done, err := source.Erase(r.Context(), request, ref)
	switch err = done.One(err); {
	case err != nil:
		return err
	case !mayReadAll(r.Context()):
		return writeJSON(w, http.StatusOK, statusOfErased(done.Report()))
	}
	return writeJSON(w, http.StatusOK, done.Report())
}
