package cosmos

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

const identityPrefix = "~identity:"

type identityDocument struct {
	ID string `json:"id"`
	registry.Identity
	TTL  int        `json:"ttl"` // -1: never expires
	ETag claim.ETag `json:"_etag,omitzero"`
}

// markSettings is what taskctl mark-done of release 0.8.0 stores in place of registry.Identity.Marked.
type markSettings struct {
	Format   string `json:"format"`
	Key      string `json:"key"`
	KeyFunc  bool   `json:"keyFunc"`
	TypeFrom string `json:"typeFrom"`
}

// Account returns the host of the account's endpoint, as registry.Identity records it.
func (f Finder) Account() string { return registry.NamespaceOf(f.d.options.Endpoint) }

// Connections returns the account's endpoint, and the Service Bus namespace of the process.
func (f Finder) Connections() (endpoint, namespace string) {
	return f.d.options.Endpoint, f.d.options.Namespace
}

// Identity reads a consumer's identity from the primary replica. Only its Consumer is set if none is stored.
func (f Finder) Identity(ctx context.Context, consumer string) (registry.Identity, error) {
	document, _, err := f.readIdentity(ctx, consumer)
	return document.Identity, err
}

func (f Finder) readIdentity(ctx context.Context, consumer string) (_ identityDocument, now time.Time, _ error) {
	o := &operation{name: "read the consumer's identity", id: fmt.Sprintf("%s%x", identityPrefix, sha256.Sum256([]byte(consumer)))}
	document, err := readFromPrimary[identityDocument](ctx, f.d, o)
	document.ID, document.Consumer, document.TTL = o.id, consumer, -1
	return document, o.serverTime().UTC(), ignore(message.ErrNotFound, err)
}

// UpdateIdentity passes a consumer's identity to change, and stores the result unless that returns an error. change also
// gets the registrations of every namespace, and is called again after a conflict. An unchanged identity costs three reads.
func (f Finder) UpdateIdentity(ctx context.Context, source, consumer string, change func(*registry.Identity, registry.Fleet) error) error {
	for range maxIdentityRounds {
		err := f.updateIdentity(ctx, source, consumer, change)
		if !errors.Is(err, message.ErrConflict) && !errors.Is(err, message.ErrExists) {
			return err
		}
		if err := message.Pause(ctx, conflictBackoff.Delay(0)); err != nil {
			return err
		}
	}
	return fmt.Errorf("write the identity of consumer %q: %w: too many concurrent updates", consumer, message.ErrTransient)
}

const maxIdentityRounds = 10

func (f Finder) updateIdentity(ctx context.Context, source, consumer string, change func(*registry.Identity, registry.Fleet) error) error {
	document, now, err := f.readIdentity(ctx, consumer)
	if err != nil {
		return err
	}
	record, _, err := f.d.Schedules().registrations(ctx)
	if err := ignore(message.ErrRefused, err); err != nil { // a worker also runs if it cannot register
		return err
	}
	item := &listItem[markSettings]{d: f.d, id: fmt.Sprintf("~marks:%x", sha256.Sum256([]byte(strings.ToLower(source)+"\n"+consumer)))}
	marks, err := item.read(ctx)
	if err != nil {
		return err
	}
	before, _ := json.Marshal(document, json.Deterministic(true)) // an error recurs below
	for _, m := range marks.entries {
		document.Marked = new(registry.Setup{Format: m.Format, Key: m.Key, KeyFunc: m.KeyFunc, TypeFrom: m.TypeFrom}.Reading())
	}
	if err := change(&document.Identity, record.Fleet(now)); err != nil {
		return err
	}
	after, err := json.Marshal(document, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
	if err == nil && !bytes.Equal(before, after) {
		_, err = f.d.saveVersion(ctx, &operation{name: "write the consumer's identity", id: document.ID, write: true, create: document.ETag == ""}, after, document.ETag)
	}
	if err != nil || len(marks.entries) == 0 {
		return err
	}
	marks.entries, marks.retention = nil, time.Second
	return item.write(ctx, marks)
}

// Identities returns the identities of all consumers.
func (f Finder) Identities(ctx context.Context) ([]registry.Identity, error) {
	const query = "SELECT * FROM c WHERE c.id > '" + identityPrefix + "' AND c.id < '" + identityPrefix + "g'" // the ids end in hexadecimal digits
	var documents []jsontext.Value
	err := f.d.onItems(ctx, &operation{name: "list the consumers"}, containerClaims, querying(query, &azcosmos.QueryOptions{}, math.MaxInt32, &documents))
	all := make([]registry.Identity, len(documents))
	for i, document := range documents {
		err = errors.Join(err, unmarshal(document, &all[i]))
	}
	return all, err
}
