package api

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"slices"
	"time"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/orchestrator/catalog"
	"oneeffect/internal/tasks/apiclient"
)

const (
	maxBatch         = catalog.MaxBatch
	maxPreviousKeys  = 16
	maxBatchBody     = 4 << 20
	batchConcurrency = 64
	// A Service Bus send can still be running when batchTimeout expires. The value leaves time for that send to finish
	// before the HTTP server's write timeout.
	batchTimeout  = 35 * time.Second
	batchItemForm = `{"type":…, "payload":…, "tasks":[…], "executionId":…, "idempotencyKey":…, "previousKeys":[…], "runAt":…}`
)

// batchItems are a batch's submissions as raw JSON, so that an invalid one does not fail the whole batch.
type batchItems []jsontext.Value

// UnmarshalJSONFrom stops at maxBatch items: millions of tiny ones would exhaust memory.
func (b *batchItems) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	if d.PeekKind() != '[' {
		return json.UnmarshalDecode(d, (*[]jsontext.Value)(b)) // accepts null, and rejects any other value
	}
	_, err := d.ReadToken()
	for err == nil && d.PeekKind() != ']' {
		var item jsontext.Value
		if item, err = d.ReadValue(); len(*b) <= maxBatch {
			*b = append(*b, item.Clone())
		}
	}
	if err == nil {
		_, err = d.ReadToken()
	}
	return err
}

// batch submits independent executions concurrently, and returns their results in order.
func (srv *Server) batch(w http.ResponseWriter, r *http.Request) error {
	items, key, err := readBatch(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), batchTimeout)
	defer cancel()
	results := make([]apiclient.BatchResult, len(items))
	_ = concurrency.ForEach(len(items), batchConcurrency, func(i int) error { // each item's error is stored in its result
		results[i] = srv.submitItem(ctx, items[i], key, i)
		return nil
	})
	return writeJSON(w, http.StatusOK, map[string][]apiclient.BatchResult{"results": results})
}

func readBatch(r *http.Request) (items batchItems, key string, err error) {
	if key, err = idempotencyKey(r); err != nil {
		return nil, "", err
	}
	text, err := readText(r)
	if err != nil {
		return nil, "", err
	}
	var body struct {
		Executions batchItems `json:"executions"`
	}
	// Duplicate names and invalid UTF-8 are allowed here, so that they fail only their own item, which is decoded
	// strictly later.
	err = json.Unmarshal(text, &body, json.RejectUnknownMembers(true), jsontext.AllowDuplicateNames(true), jsonAnyText)
	if err != nil {
		return nil, "", decodeProblem(err, `{"executions":[…]}`)
	}
	if len(body.Executions) == 0 || len(body.Executions) > maxBatch {
		return nil, "", problem{InvalidRequest, fmt.Sprintf("a batch must have 1 to %d executions: split a larger one", maxBatch)}
	}
	return body.Executions, catalog.UnquoteKey(key), nil
}

// batchItem is one submission of a batch.
type batchItem struct {
	request
	Key          string   `json:"idempotencyKey"`
	PreviousKeys []string `json:"previousKeys"`
}

// decode reads an item, and checks its size and its keys.
func (item *batchItem) decode(text []byte) error {
	switch err := decodeBody(text, item, batchItemForm); {
	case err != nil:
		return err
	case len(text) > maxBody:
		return readProblem(&http.MaxBytesError{Limit: maxBody})
	case len(item.Key) > maxKey:
		return problem{InvalidRequest, fmt.Sprintf("idempotencyKey has %d bytes: use at most %d", len(item.Key), maxKey)}
	case len(item.PreviousKeys) > maxPreviousKeys || slices.ContainsFunc(item.PreviousKeys, func(k string) bool { return k == "" || len(k) > maxKey }):
		return problem{InvalidRequest, fmt.Sprintf("previousKeys must have at most %d keys of 1 to %d bytes", maxPreviousKeys, maxKey)}
	case len(item.PreviousKeys) > 0 && (item.Key == "" || item.ExecutionID != ""):
		return problem{InvalidRequest, "previousKeys requires idempotencyKey, and cannot be combined with executionId"}
	}
	return nil
}

// CheckBatchItem returns the error with which POST /v1/batches rejects an item whatever the database contains.
// maxMessage is the orchestrator's -max-message.
func CheckBatchItem(text []byte, maxMessage int) error {
	var item batchItem
	if err := item.decode(text); err != nil {
		return err
	}
	submission, err := item.submission(Anonymous, catalog.UnquoteKey(item.Key))
	if err != nil {
		return err
	}
	return catalog.Check(submission, maxMessage)
}

func (srv *Server) submitItem(ctx context.Context, text jsontext.Value, batchKey string, index int) apiclient.BatchResult {
	var item batchItem
	failed := func(err error) apiclient.BatchResult {
		p := srv.problemFor(ctx, "/v1/batches", err)
		return apiclient.BatchResult{Status: p.kind.Status(), ExecutionID: item.ExecutionID, Problem: new(p.document())}
	}
	if err := item.decode(text); err != nil {
		return failed(err)
	}
	if ctx.Err() != nil {
		return failed(problem{Unavailable, "the batch timed out before this execution was submitted: submit it again"})
	}
	shownKey := catalog.UnquoteKey(item.Key)
	if item.Key == "" && batchKey != "" {
		item.Key = catalog.BatchKey(batchKey, index)
		if item.ExecutionID == "" {
			shownKey = batchKey
		}
	}
	keyless := item.Key == "" && item.ExecutionID == ""
	caller := PrincipalOf(ctx).Name
	previous, err := srv.FirstUsedKey(ctx, caller, item.PreviousKeys)
	if err != nil {
		return failed(err)
	}
	submission, err := item.submission(caller, shownKey)
	if err != nil {
		return failed(err)
	}
	stored, created, err := srv.Submit(ctx, &submission, cmp.Or(previous, item.Key))
	if item.ExecutionID = submission.ExecutionID; err != nil {
		return failed(err)
	}
	result := apiclient.BatchResult{Status: statusOfSubmit(created), ExecutionID: stored.Execution.ExecutionID, PreviousKey: previous}
	if keyless {
		result.Warning = "repeating this batch would submit the task again: set executionId, idempotencyKey or the Idempotency-Key header"
	}
	return result
}
