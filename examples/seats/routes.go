package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"regexp"
	"slices"
	"time"

	"oneeffect"
)

const (
	maxChange = 10_000 // seats in one change
	maxListed = 1000   // tasks in one response
)

// validID matches the id of an account or a change. It fits into a label, and has no slash.
var validID = regexp.MustCompile(`^[\w-]{1,64}$`)

type task struct {
	Key       string           `json:"key"`
	Type      string           `json:"type"`
	Status    oneeffect.Status `json:"status"`
	Effect    oneeffect.Effect `json:"effect,omitempty"`
	Advice    string           `json:"advice,omitempty"`
	Result    json.RawMessage  `json:"result,omitempty"`
	UpdatedAt time.Time        `json:"updatedAt"`
}

type service struct{ worker *oneeffect.Worker }

// routes serves the accounts' owners. In production, check that the caller owns the account.
func routes(worker *oneeffect.Worker) http.Handler {
	s, mux := service{worker}, http.NewServeMux()
	mux.HandleFunc("PUT /accounts/{account}/changes/{id}", s.putChange)
	mux.HandleFunc("GET /accounts/{account}/tasks", s.listTasks)
	return http.TimeoutHandler(mux, 30*time.Second, "repeat the request")
}

// putChange starts a change under the client's id, and responds with its task: with 200 if that has completed or
// been cancelled within five seconds, and otherwise with 202. The client repeats the request until it gets the 200.
// A failed task gets 202 too: it may have been applied, and an operator may still replay it.
func (s service) putChange(w http.ResponseWriter, r *http.Request) {
	account, id := r.PathValue("account"), r.PathValue("id")
	if !validID.MatchString(account) || !validID.MatchString(id) {
		http.Error(w, "use up to 64 letters, digits, - and _ in each id", http.StatusBadRequest)
		return
	}
	var body struct{ Add int }
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<10)).Decode(&body)
	if err != nil || body.Add == 0 || body.Add < -maxChange || body.Add > maxChange {
		http.Error(w, `send a body such as {"add":5} or {"add":-2}, for 1 to 10000 seats`, http.StatusBadRequest)
		return
	}
	ref, err := s.worker.Start(r.Context(), oneeffect.Start{
		Type: "seats.change", Key: account + "/" + id, Payload: change{Account: account, Add: body.Add},
	})
	if err != nil {
		fail(w, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
	defer cancel()
	info, err := s.worker.Wait(ctx, ref)
	if err != nil || info.Status == oneeffect.StatusFailed { // the outcome is still open
		respond(w, http.StatusAccepted, taskOf(info))
		return
	}
	respond(w, http.StatusOK, taskOf(info))
}

// listTasks responds with an account's changes and invoices, the most recently updated first. List has no order, so an
// incomplete list may lack any of them.
func (s service) listTasks(w http.ResponseWriter, r *http.Request) {
	if !validID.MatchString(r.PathValue("account")) {
		http.NotFound(w, r)
		return
	}
	tasks, complete := []task{}, true
	for info, err := range s.worker.List(r.Context(), oneeffect.TaskFilter{Labels: labels(r.PathValue("account"))}) {
		if err != nil {
			fail(w, err)
			return
		}
		if len(tasks) == maxListed {
			complete = false
			break
		}
		tasks = append(tasks, taskOf(info))
	}
	slices.SortFunc(tasks, func(a, b task) int { return b.UpdatedAt.Compare(a.UpdatedAt) })
	respond(w, http.StatusOK, map[string]any{"tasks": tasks, "complete": complete})
}

func taskOf(info oneeffect.TaskInfo) task {
	return task{
		Key: info.Ref.Key, Type: info.Type, Status: info.Status, Effect: info.Effect, Advice: adviceFor(info),
		Result: info.Result, UpdatedAt: info.UpdatedAt,
	}
}

// adviceFor keeps a client from sending a change twice. Only a cancelled task without an effect is certainly not done.
func adviceFor(info oneeffect.TaskInfo) string {
	switch {
	case info.Status == oneeffect.StatusFailed:
		return "needs an operator, who may still apply it: do not send it under a new id"
	case info.Status == oneeffect.StatusCancelled && info.Effect != oneeffect.EffectNone:
		return "may have been applied: check the account before you send it under a new id"
	}
	return ""
}

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has left
}

func fail(w http.ResponseWriter, err error) {
	log.Print(err)
	if errors.Is(err, oneeffect.ErrStartRejected) {
		http.Error(w, "the change is rejected: if its id was used with another body, choose a new one", http.StatusConflict)
		return
	}
	http.Error(w, "repeat the request, with the same id", http.StatusServiceUnavailable)
}
