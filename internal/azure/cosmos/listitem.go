package cosmos

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

// conflictBackoff spreads out concurrent updates of a list document.
var conflictBackoff = backoff.Policy{Min: 200 * time.Millisecond, Max: 200 * time.Millisecond, Early: 1}

// listItem is a document that holds a list and is updated optimistically.
type listItem[T any] struct {
	d       *Database
	id      string
	session sessions
}

type listDocument[T any] struct {
	ID      string             `json:"id"`
	Entries []T                `json:"entries"`
	Outages []typestate.Outage `json:"outages,omitempty"` // set only in the document that lists the pauses
	TTL     int32              `json:"ttl"`               // -1: never expires
}

// storedList is a list as it was read from its Cosmos DB document. An empty etag means that no document exists.
type storedList[T any] struct {
	entries []T
	outages []typestate.Outage
	etag    azcore.ETag
	at      time.Time // the time of the response, by the clock of Cosmos DB

	retention time.Duration // time to live for the next write; zero means that the document never expires
}

func (l *listItem[T]) read(ctx context.Context) (list storedList[T], err error) {
	o := &operation{name: "read " + l.id}
	err = l.do(ctx, o, reading(l.id, l.id, func(response azcosmos.ItemResponse) error {
		var document listDocument[T]
		if err := json.Unmarshal(response.Value, &document); err != nil {
			return fmt.Errorf("%w: the item is invalid, correct or delete it: %w", message.ErrRefused, err)
		}
		list.entries, list.outages, list.etag = document.Entries, document.Outages, response.ETag
		return nil
	}))
	list.at = o.serverTime().UTC()
	return list, ignore(message.ErrNotFound, err)
}

// update replaces the list's entries with the callback's result.
func (l *listItem[T]) update(ctx context.Context, change func(entries []T, now time.Time) []T) error {
	_, err := l.modify(ctx, func(list *storedList[T]) (changed bool) {
		list.entries = change(list.entries, list.at)
		return true
	})
	return err
}

// modify reads the list, lets the callback change it, and writes it back. After a conflict it starts again,
// within the operation timeout. It returns the stored list.
func (l *listItem[T]) modify(ctx context.Context, change func(*storedList[T]) (changed bool)) (storedList[T], error) {
	ctx, cancel := message.Within(ctx, l.d.options.Timeout)
	defer cancel()
	for {
		list, err := l.read(ctx)
		if err == nil && change(&list) {
			err = l.write(ctx, list)
		}
		if !errors.Is(err, message.ErrConflict) && !errors.Is(err, message.ErrExists) {
			return list, err
		}
		if message.Pause(ctx, conflictBackoff.Delay(0)) != nil {
			return list, fmt.Errorf("write %s: %w: too many concurrent updates", l.id, message.ErrTransient)
		}
	}
}

func (l *listItem[T]) write(ctx context.Context, list storedList[T]) error {
	if len(list.entries) > maxListEntries {
		return fmt.Errorf("write %s: %w: the limit is %d task types", l.id, message.ErrRefused, maxListEntries)
	}
	document, err := encode(listDocument[T]{ID: l.id, Entries: list.entries, Outages: list.outages, TTL: cmp.Or(int32(list.retention/time.Second), -1)})
	if err != nil {
		return err
	}
	return l.do(ctx, &operation{name: "write " + l.id, write: true, create: list.etag == ""}, saving(l.id, l.id, document, list.etag))
}

func (l *listItem[T]) do(ctx context.Context, o *operation, send request) error {
	return l.session.do(ctx, l.d, o, l.d.options.Containers.resolve(containerClaims), l.id, send)
}
