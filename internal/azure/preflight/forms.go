package preflight

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/message"
)

// The probes in this file use every feature that oneeffect's patches and queries use (preflight/F5). They cannot
// call oneeffect's own stores, whose items have other partition keys and would outlive the probes.

// Patch conditions that are true for the item that upsertSample writes, and false once it has been patched.
const (
	stateCondition = "FROM c WHERE c.number = 1 AND c.status = 'RUNNING'"
	fieldCondition = stateCondition + " AND IS_NULL(c.slots[0]) AND c.slots[1].run <= 1 AND (NOT IS_DEFINED(c.missing) OR c.missing = 1)"
	etagCondition  = "FROM c WHERE c.status = 'RUNNING' AND (c._etag = '$etag' OR c.missing = '$etag')"
)

// unsupported reports whether a status makes oneeffect fall back to a simpler, equivalent request (cosmos/K11).
func unsupported(code int) bool {
	return code == http.StatusBadRequest || code == http.StatusMethodNotAllowed || code == http.StatusInternalServerError || code == http.StatusNotImplemented
}

func conditionRejected(code int) error {
	return fmt.Errorf("%w: the condition caused a %d, so oneeffect reads the item and patches it with If-Match", errFallback, code)
}

// upsertSample writes an item with the structures that the product patches and queries.
func (p *partition) upsertSample(ctx context.Context, id string) (azcore.ETag, error) {
	p.track(id)
	fields := fmt.Sprintf(`{"id":%q,"sku":%q,"ttl":%d,"number":1,"status":"RUNNING","old":1,"origin":{"run":1},"slots":[null,{"run":1}]}`, id, p.sku, keep)
	response, err := p.wrote(p.items.UpsertItem(ctx, p.key, []byte(fields), nil))
	return response.ETag, err
}

// hasFields reports whether the canonical JSON form of a document contains each of the fragments as a substring.
func hasFields(document jsontext.Value, fragments ...string) bool {
	valid := document.Canonicalize() == nil
	for _, fragment := range fragments {
		valid = valid && strings.Contains(string(document), fragment)
	}
	return valid
}

// patchSender applies a patch to the document whose id is "item", and returns the patched document.
type patchSender func(p *partition, ctx context.Context, patch azcosmos.PatchOperations, unchanged *azcore.ETag) (patched []byte, err error)

func (p *partition) patchAlone(ctx context.Context, patch azcosmos.PatchOperations, unchanged *azcore.ETag) ([]byte, error) {
	response, err := p.items.PatchItem(ctx, p.key, "item", patch, &azcosmos.ItemOptions{IfMatchEtag: unchanged, EnableContentResponseOnWrite: true})
	return response.Value, err
}

func (p *partition) patchInBatch(ctx context.Context, patch azcosmos.PatchOperations, unchanged *azcore.ETag) ([]byte, error) {
	if _, err := p.upsertSample(ctx, "sibling"); err != nil {
		return nil, err
	}
	statuses, err := p.batch(ctx, func(b *azcosmos.TransactionalBatch) {
		b.PatchItem("item", patch, &azcosmos.TransactionalBatchItemOptions{IfMatchETag: unchanged})
		b.UpsertItem(p.body("other", 1, keep), nil)
		b.DeleteItem("sibling", nil)
	})
	for _, code := range statuses {
		if code >= http.StatusBadRequest && code != http.StatusFailedDependency {
			err = &azcore.ResponseError{StatusCode: int(code), ErrorCode: fmt.Sprint("batch operations ", statuses)}
		}
	}
	if err != nil {
		return nil, err
	}
	_, response, err := p.read(ctx, "item", nil)
	return response.Value, err
}

// patchForm returns a probe that sends two patches. Cosmos DB must apply the first, and reject the second because of
// its condition or ETag.
func patchForm(send patchSender, condition string) func(context.Context, *partition) (string, bool, error) {
	return func(ctx context.Context, p *partition) (string, bool, error) {
		etag, err := p.upsertSample(ctx, "item")
		if err != nil {
			return "", false, err
		}
		var late azcosmos.PatchOperations
		unchanged := &etag
		if condition != "" { // escape the ETag's quotes, because the SDK copies the condition into JSON as it is
			late.SetCondition(strings.ReplaceAll(condition, "$etag", strings.ReplaceAll(string(etag), `"`, `\"`)))
			unchanged = nil
		}
		patch := late
		patch.AppendIncrement("/number", 1)
		patch.AppendRemove("/old")
		patch.AppendSet("/new", 1)
		patch.AppendSet("/origin/run", 2)
		patch.AppendSet("/slots/0", 3)
		patch.AppendSet("/slots/1/run", 4)
		patch.AppendAdd("/slots/-", 5)
		patched, err := send(p, ctx, patch, &etag)
		if code, _ := status(azcosmos.ItemResponse{}, err); condition != "" && (unsupported(code) || code == http.StatusPreconditionFailed) {
			// Cosmos DB did not accept the patch's condition. Report that oneeffect will use If-Match instead. Another
			// probe checks that patches with If-Match work.
			err = conditionRejected(code)
		}
		if err != nil {
			return "", false, err
		}
		// hasFields sorts the fields by name. If the field "old" had not been removed, it would appear between "number"
		// and "origin", and the first fragment would not match.
		applied := hasFields(patched, `"new":1,"number":2,"origin":{"run":2}`, `"slots":[3,{"run":4},5]`)
		late.AppendSet("/number", 9)
		_, err = send(p, ctx, late, unchanged)
		if code, _ := status(azcosmos.ItemResponse{}, err); code != http.StatusPreconditionFailed {
			return secondPatchApplied, false, err
		}
		return fmt.Sprintf("every operation applied: %t; then 412", applied), applied, nil
	}
}

// queries pairs each query with a fragment of the one row that it must return for the sample item.
var queries = [][2]string{
	{"SELECT * FROM c WHERE c.origin.run > 0 AND c.number >= 1 AND c.number + 1 < 3 AND c.status != 'FAILED'", `"number":1`},
	{"SELECT VALUE c.origin FROM c WHERE IS_STRING(c.status) AND NOT IS_DEFINED(c.missing)", `{"run":1}`},
	{"SELECT c.id, c.number FROM c WHERE (STARTSWITH(c.id, @id) OR STARTSWITH(c.id, 'none')) AND c.status > ''", `"number":1`},
	{"SELECT c._etag, c.origin.run, [c.slots[1]] AS history FROM c WHERE (c._ts <= 0 OR c.number = 1)", `"history":[{"run":1}],"run":1}`},
}

func queryForms(ctx context.Context, p *partition) (string, bool, error) {
	if _, err := p.upsertSample(ctx, p.nonce); err != nil {
		return "", false, err
	}
	if err := message.Pause(ctx, replication); err != nil {
		return "", false, err
	}
	parameters := []azcosmos.QueryParameter{{Name: "@id", Value: p.nonce}, {Name: "@ids", Value: []string{p.nonce}}}
	for _, q := range queries {
		text := q[0] + " AND c.id IN (@id, 'none') AND ARRAY_CONTAINS(@ids, c.id)"
		for _, scope := range []struct {
			name    string
			key     azcosmos.PartitionKey
			options azcosmos.QueryOptions
		}{
			{"in the partition", p.key, azcosmos.QueryOptions{PageSizeHint: 1, SessionToken: p.token}},
			{"across partitions", azcosmos.NewPartitionKey(), azcosmos.QueryOptions{}},
			{"across partitions, with scans enabled as for an outbox", azcosmos.NewPartitionKey(), azcosmos.QueryOptions{PageSizeHint: 1, EnableScanInQuery: true}},
		} {
			scope.options.QueryParameters = parameters
			rows, err := p.rows(ctx, text, scope.key, scope.options)
			if err != nil {
				return "", false, fmt.Errorf("%s, %s: %w", text, scope.name, err)
			}
			if len(rows) != 1 || !hasFields(rows[0], q[1]) {
				return fmt.Sprintf("%s returned %s %s", text, rows, scope.name), false, nil
			}
		}
	}
	missing, err := p.items.ReadManyItems(ctx, []azcosmos.ItemIdentity{{ID: "missing", PartitionKey: p.key}}, nil)
	if err != nil || len(missing.Items) > 0 {
		return "ReadMany returned an item that does not exist", false, err
	}
	if code, err := status(p.items.ReadItem(ctx, p.key, "missing", nil)); code != http.StatusNotFound {
		return fmt.Sprintf("a read of a missing item, without a session token, returned %d", code), false, err
	}
	return "each query returned its row", true, nil
}

// primaryToken checks that a read-only batch returns a session token that is at least as new as the last write, even
// if a missing item rolls the batch back. oneeffect relies on that to avoid reads from a lagging replica (cosmos/K9).
func primaryToken(ctx context.Context, p *partition) (string, bool, error) {
	if _, err := p.create(ctx, "item", 0); err != nil {
		return "", false, err
	}
	for i, id := range []string{"item", "missing", "item", "missing"} {
		written, err := p.replace(ctx, "item", i+1, "")
		if err != nil {
			return "", false, err
		}
		batch := p.items.NewTransactionalBatch(p.key)
		batch.ReadItem(id, nil)
		response, err := p.items.ExecuteTransactionalBatch(ctx, batch, &azcosmos.TransactionalBatchOptions{EnableContentResponseOnWrite: id == "item"})
		if err != nil {
			return "", false, err
		}
		if results := response.OperationResults; id == "item" && (len(results) != 1 || !hasFields(results[0].ResourceBody, `"_etag":`+strconv.Quote(string(written.ETag)))) {
			return fmt.Sprintf("the batch did not return write %d", i+1), false, nil
		}
		token := response.SessionToken
		if token == "" || cosmos.SessionLSN(token) < cosmos.SessionLSN(nullable.Value(written.SessionToken)) {
			return fmt.Sprintf("a write returned the token %q, and the batch %q", nullable.Value(written.SessionToken), token), false, nil
		}
		if found, _, err := p.read(ctx, "item", &token); err != nil || found.Value != i+1 {
			return fmt.Sprintf("the read after write %d saw write %d", i+1, found.Value), false, err
		}
	}
	return p.latestToken(ctx)
}

// latestToken checks that the 404 for a patch of a missing item carries a session token. A bulk cancel relies on
// that to get the latest session token of each partition.
func (p *partition) latestToken(ctx context.Context) (string, bool, error) {
	var nothing azcosmos.PatchOperations
	nothing.AppendIncrement("/value", 0)
	_, err := p.items.PatchItem(ctx, p.key, "missing", nothing, &azcosmos.ItemOptions{IfMatchEtag: new(cosmos.NoETag)})
	rejected, ok := errors.AsType[*azcore.ResponseError](err)
	if !ok || rejected.StatusCode != http.StatusNotFound {
		return "a patch of a missing item did not return 404", false, err
	}
	if rejected.RawResponse.Header.Get("X-Ms-Session-Token") == "" {
		return "a patch of a missing item returned no token", false, nil
	}
	return "each token covered the last write", true, nil
}
