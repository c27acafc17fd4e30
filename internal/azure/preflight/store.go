package preflight

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/message"
)

// store is the Cosmos DB account that the probes test.
type store struct {
	client *azcosmos.Client
	items  *azcosmos.ContainerClient // partitioned by /sku
	nonce  string

	throttled atomic.Bool // a request has ended with 429 since the current probe started
}

// Do implements an SDK pipeline policy that records whether Cosmos DB has throttled a request.
func (s *store) Do(r *policy.Request) (*http.Response, error) {
	response, err := r.Next()
	if err == nil && response.StatusCode == http.StatusTooManyRequests {
		s.throttled.Store(true)
	}
	return response, err
}

// ownContainer is the Cosmos DB container for the probes' items. The Azure templates create it, so that an
// operator can run the probes without write access to product data. If it is missing, the probes use the inventory
// container.
const ownContainer = "preflight"

// keep is the TTL of a probe's items in seconds, in case the probe fails to delete them (preflight/F3).
const keep = 300

func openStore(ctx context.Context, o cosmos.Options, nonce string, standalone bool) (*store, error) {
	s := &store{nonce: nonce}
	var err error
	s.client, err = o.NewSDKClient(azcore.ClientOptions{PerCallPolicies: []policy.Policy{feedHeaders{}, s}})
	if err == nil {
		s.items, err = s.client.NewContainer(o.Database, ownContainer)
	}
	if err != nil || standalone { // In standalone mode, do not fall back to the container "inventory": it would hold the user's own data.
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if _, err = s.items.Read(ctx, nil); err != nil { // After any error, fall back to the inventory container. If the account is unreachable, the probes report that.
		s.items, err = s.client.NewContainer(o.Database, cmp.Or(o.Containers.Inventory, "inventory"))
	}
	return s, err
}

// unusable returns why the probes have no container to write to, or "". Other errors are left for the probes to report.
func (s *store) unusable(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	p := s.partition("access")
	defer p.clear(ctx)
	switch code, _ := status(p.create(ctx, "item", 1)); code {
	case http.StatusNotFound:
		return "create the container " + ownContainer + ", with partition key /sku and default TTL -1"
	case http.StatusForbidden:
		return "no right to write to the container " + ownContainer + ", or a firewall blocks this address"
	}
	return ""
}

// item is a document that a probe writes.
type item struct {
	ID    string `json:"id"`
	SKU   string `json:"sku"`
	Value int    `json:"number"`
	TTL   int    `json:"ttl"`
	Stamp int64  `json:"_ts,omitzero"`
}

// partition holds the partition key of one probe's items, and the session token of their last write. A read without
// that token may return old data, which would fail the probe although Cosmos DB behaves correctly.
type partition struct {
	*store
	sku string
	key azcosmos.PartitionKey

	mu    sync.Mutex
	token *string
	ids   map[string]bool
}

// wrote stores the session token of a successful write. It returns its arguments, so that it can wrap the write.
func (p *partition) wrote(answer azcosmos.ItemResponse, err error) (azcosmos.ItemResponse, error) {
	p.storeToken(answer.SessionToken, err)
	return answer, err
}

func (p *partition) storeToken(token *string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && token != nil {
		p.token = token
	}
}

// partition returns a partition that only this probe uses (preflight/F2).
func (s *store) partition(probe string) *partition {
	sku := "preflight." + s.nonce + "." + probe
	return &partition{store: s, sku: sku, key: azcosmos.NewPartitionKeyString(sku), ids: map[string]bool{}}
}

// track notes an item that the probe is about to write.
func (p *partition) track(id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ids[id] = true
}

// clear deletes the tracked items, once the probe has ended.
func (p *partition) clear(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	for id := range p.ids {
		_, _ = p.items.DeleteItem(ctx, p.key, id, nil) // if this fails, the item's TTL removes it
	}
}

func (p *partition) body(id string, value, ttl int) []byte {
	p.track(id)
	text, err := json.Marshal(item{ID: id, SKU: p.sku, Value: value, TTL: ttl})
	if err != nil {
		panic(err) // encoding strings and numbers cannot fail
	}
	return text
}

func (p *partition) create(ctx context.Context, id string, value int) (azcosmos.ItemResponse, error) {
	return p.wrote(p.items.CreateItem(ctx, p.key, p.body(id, value, keep), nil))
}

func (p *partition) replace(ctx context.Context, id string, value int, unchanged azcore.ETag) (azcosmos.ItemResponse, error) {
	o := &azcosmos.ItemOptions{}
	if unchanged != "" {
		o.IfMatchEtag = &unchanged
	}
	return p.wrote(p.items.ReplaceItem(ctx, p.key, id, p.body(id, value, keep), o))
}

// read reads an item with the given session token or, if that is nil, with the token of the last write.
func (p *partition) read(ctx context.Context, id string, session *string) (item, azcosmos.ItemResponse, error) {
	answer, err := p.items.ReadItem(ctx, p.key, id, &azcosmos.ItemOptions{SessionToken: cmp.Or(session, p.token)})
	var found item
	if err == nil {
		err = json.Unmarshal(answer.Value, &found)
	}
	return found, answer, err
}

// readStatus returns the HTTP status of a read of an item.
func (p *partition) readStatus(ctx context.Context, id string) (int, error) {
	_, answer, err := p.read(ctx, id, nil)
	return status(answer, err)
}

// status returns the HTTP status of a response, including an error response. If there was no response, it returns
// 0 and an error.
func status(answer azcosmos.ItemResponse, err error) (int, error) {
	if refused, ok := errors.AsType[*azcore.ResponseError](err); ok {
		return refused.StatusCode, nil
	}
	if err != nil || answer.RawResponse == nil {
		return 0, errors.Join(err, errors.New("no response"))
	}
	return answer.RawResponse.StatusCode, nil
}

// batch sends a transactional batch, and returns the status of each operation.
func (p *partition) batch(ctx context.Context, fill func(*azcosmos.TransactionalBatch)) ([]int32, error) {
	b := p.items.NewTransactionalBatch(p.key)
	fill(&b)
	answer, err := p.items.ExecuteTransactionalBatch(ctx, b, nil)
	p.storeToken(nullable.Of(answer.SessionToken), err)
	if err != nil {
		return nil, err
	}
	var all []int32
	for _, r := range answer.OperationResults {
		all = append(all, r.StatusCode)
	}
	return all, nil
}

// refusedBatch sends a batch that must fail with the status want, and checks that it has changed nothing.
func (p *partition) refusedBatch(ctx context.Context, fill func(*azcosmos.TransactionalBatch), want int32) (string, bool, error) {
	results, err := p.batch(ctx, fill)
	if err != nil {
		return "", false, err
	}
	receipt, err := p.readStatus(ctx, "receipt")
	if err != nil {
		return "", false, err
	}
	stands, _, err := p.read(ctx, "item", nil)
	if err != nil {
		return "", false, err
	}
	refused := len(results) == 2 && results[0] == http.StatusFailedDependency && results[1] == want
	return fmt.Sprintf("operations %v; then reading the receipt returns %d, and the item's value is %d", results, receipt, stands.Value),
		refused && receipt == http.StatusNotFound && stands.Value == 2, nil
}

const patchedOnce = "every operation of the first patch is applied; then 412"

var storeProbes = []probe[*partition]{
	{
		"batch-if-match", "a receipt and its effect are written atomically, and only if the item has not changed",
		"a batch: create a receipt, and replace an item using a stale ETag",
		"operations [424 412], no receipt, the item unchanged",
		func(ctx context.Context, p *partition) (string, bool, error) {
			first, err := p.create(ctx, "item", 1)
			if err != nil {
				return "", false, err
			}
			if _, err := p.replace(ctx, "item", 2, ""); err != nil {
				return "", false, err
			}
			return p.refusedBatch(ctx, func(b *azcosmos.TransactionalBatch) {
				b.CreateItem(p.body("receipt", 1, keep), nil)
				b.ReplaceItem("item", p.body("item", 3, keep), &azcosmos.TransactionalBatchItemOptions{IfMatchETag: &first.ETag})
			}, http.StatusPreconditionFailed)
		},
	},
	{
		"batch-rollback", "a rejected batch is rolled back completely",
		"a batch: create a receipt, and create an item that exists",
		"operations [424 409], no receipt, the item unchanged",
		func(ctx context.Context, p *partition) (string, bool, error) {
			if _, err := p.create(ctx, "item", 2); err != nil {
				return "", false, err
			}
			return p.refusedBatch(ctx, func(b *azcosmos.TransactionalBatch) {
				b.CreateItem(p.body("receipt", 1, keep), nil)
				b.CreateItem(p.body("item", 3, keep), nil)
			}, http.StatusConflict)
		},
	},
	{
		"racing-creates", "exactly one concurrent create of an id succeeds, so a claim acts as a lock",
		"8 concurrent creates of one id", "one 201, seven 409", racingCreates,
	},
	{
		"if-match", "a replace with a stale ETag is rejected, and every write produces a new ETag",
		"two replacements of an item with the same ETag, and a write of another item in its partition",
		"200 with a new ETag, then 412; the other write does not change the item's ETag", ifMatch,
	},
	{
		"conditional-patch", "a state transition is one patch, applied only if the item has not changed",
		"two patches of an item with the same ETag, and one with a false filter predicate", "200, then 412 and 412; the first patch's value is stored", conditionalPatch,
	},
	{
		"ttl", "an item expires after its TTL, and its id can be reused; an outbox deletes an entry that it has sent",
		"two items with a TTL of 2 s; after 5 s, a read of one, and a create, delete and read of the other", "404 and 201; 404 after the delete", expiry,
	},
	{
		"session", "a read with a write's session token sees that write on any replica",
		"two writes, each read with its token", "each write returns a new token, and each read sees its write", session,
	},
	{
		"clock", "the Date header and _ts use the same clock, so their difference is the item's age",
		"an item, replaced after 3 s and read 2 s later", "Date in every response; _ts increases by 3 s or slightly more; Date minus _ts is 2 s ± 5 s", clock,
	},
	{
		"query", "the outbox relay and the reconciler find items by age, across partitions and pages",
		"two items, then queries with parameters and the time of the Date header, one item per page",
		"2 items in the partition, 2 across partitions, 0 older than an hour", query,
	},
	{
		"change-feed", "execution lists follow the change feed of every partition",
		"an item, read from the feed by start time; then a replacement, read by ETag", "values [1], then [2]", changeFeed,
	},
	{
		"query-forms", "lists, searches and outboxes query with functions, arrays and nested fields",
		"three queries for one item, in its partition and across partitions; a ReadMany and a read of a missing item", "the item's row from each query, none from ReadMany, and 404", queryForms,
	},
	{
		"patch-operations", "a patch sets, adds, removes and increments fields, also in objects and arrays",
		"two patches with the same ETag", patchedOnce, patchForm((*partition).patchAlone, ""),
	},
	{
		"patch-condition", "a fan-out and the outbox relay patch under conditions on arrays and missing fields",
		"two patches with a condition that the first makes false", patchedOnce, patchForm((*partition).patchAlone, fieldCondition),
	},
	{
		"patch-etag-condition", "a completion compares _etag in the condition of its patch",
		"two patches with the same _etag in their condition", patchedOnce, patchForm((*partition).patchAlone, etagCondition),
	},
	{
		"batch-operations", "a batch patches, upserts and deletes items",
		"two such batches, whose patches have the same ETag", patchedOnce, patchForm((*partition).patchInBatch, ""),
	},
	{
		"batch-patch-condition", "a signal or replay is stored in a batch with a conditional patch",
		"two batches with a condition that the first makes false", patchedOnce, patchForm((*partition).patchInBatch, stateCondition),
	},
	{
		"primary-token", "the primary returns its session token, which replaces a rejected one and lets a bulk cancel see every task",
		"four writes, each followed by a batch that reads an existing or missing item, and by a read with its token; a patch of a missing item",
		"no token is missing or older than the write's, and each read sees the write", primaryToken,
	},
}

func racingCreates(ctx context.Context, p *partition) (string, bool, error) {
	const racers = 8
	var all sync.WaitGroup
	var statuses [racers]int
	var errs [racers]error
	start := make(chan struct{})
	for i := range racers {
		all.Go(func() {
			<-start
			statuses[i], errs[i] = status(p.create(ctx, "item", i))
		})
	}
	close(start)
	all.Wait()
	slices.Sort(statuses[:])
	one := statuses[0] == http.StatusCreated && statuses[1] == http.StatusConflict && statuses[racers-1] == http.StatusConflict
	return fmt.Sprint(statuses), one, errors.Join(errs[:]...)
}

func ifMatch(ctx context.Context, p *partition) (string, bool, error) {
	first, err := p.create(ctx, "item", 1)
	if err != nil {
		return "", false, err
	}
	second, err := p.replace(ctx, "item", 2, first.ETag)
	if err != nil {
		return "", false, err
	}
	stale, err := status(p.replace(ctx, "item", 3, first.ETag))
	if err != nil {
		return "", false, err
	}
	if _, err := p.create(ctx, "sibling", 1); err != nil {
		return "", false, err
	}
	_, now, err := p.read(ctx, "item", nil)
	return fmt.Sprintf("new ETag: %t; then %d; unchanged by the other write: %t", first.ETag != second.ETag, stale, now.ETag == second.ETag),
		first.ETag != second.ETag && stale == http.StatusPreconditionFailed && now.ETag == second.ETag, err
}

func conditionalPatch(ctx context.Context, p *partition) (string, bool, error) {
	first, err := p.create(ctx, "item", 1)
	if err != nil {
		return "", false, err
	}
	patch := func(value int, condition string) (int, error) {
		var operations azcosmos.PatchOperations
		operations.AppendSet("/number", value)
		o := &azcosmos.ItemOptions{IfMatchEtag: &first.ETag}
		if condition != "" {
			operations.SetCondition(condition)
			o = nil
		}
		return status(p.wrote(p.items.PatchItem(ctx, p.key, "item", operations, o)))
	}
	done, err1 := patch(2, "")
	stale, err2 := patch(3, "")
	untrue, err3 := patch(4, "FROM c WHERE c.number = 99")
	stands, _, err4 := p.read(ctx, "item", nil)
	byETag := done == http.StatusOK && stale == http.StatusPreconditionFailed && stands.Value == 2
	if byETag && unsupported(untrue) {
		return "", false, conditionRejected(untrue)
	}
	return fmt.Sprintf("%d, then %d and %d; the value is %d", done, stale, untrue, stands.Value), byETag && untrue == http.StatusPreconditionFailed,
		errors.Join(err1, err2, err3, err4)
}

func expiry(ctx context.Context, p *partition) (string, bool, error) {
	for _, id := range []string{"item", "other"} {
		_, err := p.wrote(p.items.CreateItem(ctx, p.key, p.body(id, 1, 2), nil))
		if err != nil {
			return "", false, err
		}
	}
	if err := message.Pause(ctx, 5*time.Second); err != nil {
		return "", false, err
	}
	gone, err1 := p.readStatus(ctx, "item")
	free, err2 := status(p.create(ctx, "other", 2))
	_, err3 := p.wrote(p.items.DeleteItem(ctx, p.key, "other", nil))
	deleted, err4 := p.readStatus(ctx, "other")
	return fmt.Sprintf("%d and %d; %d after the delete", gone, free, deleted),
		gone == http.StatusNotFound && free == http.StatusCreated && deleted == http.StatusNotFound, errors.Join(err1, err2, err3, err4)
}

func session(ctx context.Context, p *partition) (string, bool, error) {
	first, err := p.create(ctx, "item", 1)
	if err != nil || first.SessionToken == nil {
		return "the write returned no session token", false, err
	}
	one, _, err := p.read(ctx, "item", first.SessionToken)
	if missing, _ := status(azcosmos.ItemResponse{}, err); err != nil && missing != http.StatusNotFound {
		return "", false, err
	}
	second, err := p.replace(ctx, "item", 2, "")
	if err != nil || second.SessionToken == nil {
		return "the second write returned no session token", false, err
	}
	two, _, err := p.read(ctx, "item", second.SessionToken)
	if missing, _ := status(azcosmos.ItemResponse{}, err); err != nil && missing != http.StatusNotFound {
		return "", false, err
	}
	risen := *first.SessionToken != *second.SessionToken
	return fmt.Sprintf("values %d and %d; new token: %t", one.Value, two.Value, risen), one.Value == 1 && two.Value == 2 && risen, nil
}

// clockSkew is the tolerance when a probe compares Cosmos DB's timestamps (_ts and the Date header). It covers the
// clock difference between a gateway and a replica, plus the response time.
const clockSkew = 5 * time.Second

func clock(ctx context.Context, p *partition) (string, bool, error) {
	if _, err := p.create(ctx, "item", 1); err != nil {
		return "", false, err
	}
	first, _, err := p.read(ctx, "item", nil)
	if err == nil {
		err = message.Pause(ctx, 3*time.Second)
	}
	if err == nil {
		_, err = p.replace(ctx, "item", 2, "")
	}
	if err == nil {
		err = message.Pause(ctx, 2*time.Second)
	}
	if err != nil {
		return "", false, err
	}
	second, answer, err := p.read(ctx, "item", nil)
	if err != nil {
		return "", false, err
	}
	date, unreadable := http.ParseTime(answer.RawResponse.Header.Get("Date"))
	if unreadable != nil || second.Stamp == 0 {
		return fmt.Sprintf("Date %q, _ts %d", answer.RawResponse.Header.Get("Date"), second.Stamp), false, nil
	}
	age := date.Sub(time.Unix(second.Stamp, 0))
	rose := time.Duration(second.Stamp-first.Stamp) * time.Second
	return fmt.Sprintf("_ts increased by %v; Date minus _ts is %v", rose, age),
		rose >= 2*time.Second && rose < 3*time.Second+clockSkew && age > 2*time.Second-clockSkew && age < 2*time.Second+clockSkew, nil
}
