package outgoing

import (
	"context"
	"crypto/rand"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"go.opentelemetry.io/otel/propagation"
)

// Field is the top-level JSON field that distinguishes an outbox entry from the user's documents.
const Field = "oneeffectOutbox"

// IDPrefix starts the document id of every outbox entry.
const IDPrefix = "oneeffect-outbox-"

// Entry is the document that stores one message until it is sent.
type Entry struct {
	ID      string      `json:"id"`
	ETag    azcore.ETag `json:"_etag,omitzero"`
	Written int64       `json:"_ts,omitzero"`
	TTL     int         `json:"ttl"`
	Pending `json:"oneeffectOutbox"`
}

// Pending is an outbox entry's unsent message and its metadata, stored in the JSON field "oneeffectOutbox".
type Pending struct {
	Message
	PartitionKey string `json:"partitionKey"`
	CreatedAt    int64  `json:"createdAt"`     // Unix milliseconds, by the writer's clock
	Wait         int64  `json:"wait,omitzero"` // Wait is the number of seconds after the entry's last write, by Cosmos DB's clock, until a relay may send it.
	Rejections   int    `json:"rejections,omitzero"`
	Error        string `json:"error,omitzero"` // the error of the first rejection
	// Keep leaves the entry in the container as a tombstone after its message is sent. A repeat of the transactional
	// batch that created the entry then fails with a conflict.
	Keep bool `json:"keep,omitzero"`

	Position Position `json:"position,omitzero"`
	// OrderedWait is the stored form of Wait for the entries of an ordered commit.
	OrderedWait int64 `json:"orderedWait,omitzero"`
	Reserved    bool  `json:"reserved,omitzero"` // a relay has started to send this entry and those ordered after it
}

func (e Entry) waitPath() string {
	if e.OrderedWait > 0 {
		return "/" + Field + "/orderedWait"
	}
	return "/" + Field + "/wait"
}

func (e Entry) dueAt(now time.Time) bool { return e.Written+max(e.Wait, e.OrderedWait) <= now.Unix() }

// leftToRelay reports whether Dispatch must skip the entry, because a relay has reserved it or Service Bus has rejected
// its message. A relay sends the entry once its wait has elapsed.
func (e Entry) leftToRelay() bool { return e.Reserved || e.Rejections > 0 }

// NewEntry returns an entry with a random id. Its message continues the trace of ctx, unless it
// has a trace context already.
func (d *Dispatcher) NewEntry(ctx context.Context, partitionKey string, m Message) (Entry, error) {
	m, err := traced(ctx, m)
	if err == nil && len(m.AMQP) > d.MaxMessageSize {
		err = fmt.Errorf("has %d bytes, and the limit is %d: send a reference to the data, or raise MaxMessageSize on the Premium tier", len(m.AMQP), d.MaxMessageSize)
	}
	if err != nil {
		return Entry{}, fmt.Errorf("message for %q: %w", m.Entity, err)
	}
	return Entry{ID: IDPrefix + rand.Text(), TTL: -1, Pending: Pending{
		Message: m, PartitionKey: partitionKey, CreatedAt: time.Now().UnixMilli(), Wait: seconds(d.RelayAge),
	}}, nil
}

func seconds(d time.Duration) int64 { return int64(math.Ceil(d.Seconds())) }

// diagnosticID is the message property in which the Azure SDKs carry the W3C traceparent.
const diagnosticID = "Diagnostic-Id"

func traced(ctx context.Context, m Message) (Message, error) {
	headers := propagation.MapCarrier{}
	if (propagation.TraceContext{}).Inject(ctx, headers); len(headers) == 0 {
		return m, nil
	}
	decoded, err := m.Decode()
	if err != nil || decoded.ApplicationProperties["traceparent"] != nil || decoded.ApplicationProperties[diagnosticID] != nil {
		return m, err
	}
	if decoded.ApplicationProperties == nil {
		decoded.ApplicationProperties = map[string]any{}
	}
	headers[diagnosticID] = headers["traceparent"]
	for name, value := range headers {
		decoded.ApplicationProperties[name] = value
	}
	m.AMQP, err = encode(m.ID, decoded)
	return m, err
}

// Document returns the item to create in a container with the given partition key path.
func (e Entry) Document(keyPath string) ([]byte, error) {
	return document(e, keyPath, e.PartitionKey)
}

func document[T Entry | counter](item T, keyPath, partitionKey string) ([]byte, error) {
	names, err := SplitKeyPath(keyPath)
	if err != nil {
		return nil, err
	}
	key, err := json.Marshal(partitionKey)
	for _, name := range slices.Backward(names) {
		if err == nil {
			key, err = json.Marshal(map[string]jsontext.Value{name: key})
		}
	}
	if err != nil {
		return nil, fmt.Errorf("encode the partition key: %w", err)
	}
	fields, err := json.Marshal(item)
	if err != nil {
		return nil, fmt.Errorf("encode the outbox entry: %w", err)
	}
	return slices.Concat(fields[:len(fields)-1], []byte(","), key[1:]), nil // joins the two objects
}

// Operations returns a function that adds the outbox entries to a transactional batch. For an ordered commit, the
// function also adds an operation that increments the partition's commit counter.
func Operations(entries []Entry, turn *Turn, keyPath string) func(*azcosmos.TransactionalBatch) error {
	return func(batch *azcosmos.TransactionalBatch) error {
		for _, e := range entries {
			item, err := e.Document(keyPath)
			if err != nil {
				return err
			}
			batch.CreateItem(item, nil)
		}
		return turn.Count(batch, keyPath)
	}
}

// SplitKeyPath returns the field names of a partition key path, such as /customer/id or /"tenant-id".
func SplitKeyPath(path string) ([]string, error) {
	rest, rooted := strings.CutPrefix(path, "/")
	names := strings.Split(rest, "/")
	for i, name := range names {
		names[i] = strings.Trim(name, `"'`)
	}
	switch {
	case !rooted || slices.Contains(names, ""):
		return nil, fmt.Errorf("partition key path %q: write it as /customerId or /customer/id", path)
	case names[0] == "id":
		return nil, fmt.Errorf("partition key path %s: each item has a partition of its own, so no message can share its transaction: use a container with another partition key", path)
	case names[0] == "ttl" || names[0] == Field:
		return nil, fmt.Errorf("partition key path %s: outbox entries need that field: use a container with another partition key", path)
	}
	return names, nil
}

// IsEntry reports whether a Cosmos DB document is an outbox entry.
func IsEntry(document []byte) bool {
	var fields struct {
		Pending jsontext.Value `json:"oneeffectOutbox"`
	}
	return json.Unmarshal(document, &fields) == nil && fields.Pending != nil
}
