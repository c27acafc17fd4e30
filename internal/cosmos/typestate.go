package cosmos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/go-json-experiment/json"

	"oneeffect/internal/backoff"
	"oneeffect/internal/message"
	"oneeffect/internal/typestate"
)

// maxListEntries keeps a list document below the item size limit.
const maxListEntries = 500

// conflictBackoff spreads out concurrent updates of a list document.
var conflictBackoff = backoff.Policy{Min: 200 * time.Millisecond, Max: 200 * time.Millisecond, Early: 1}

// TypeStore keeps the state of task types in two documents of the claims container, so
// that reading all of it takes no query.
type TypeStore struct {
	pauses  listItem[typestate.Pause]
	reports listItem[typestate.Report]
}

// Types returns a new TypeStore. Keep it: it reads its own writes.
func (d *Database) Types() *TypeStore {
	return &TypeStore{
		pauses:  listItem[typestate.Pause]{d: d, id: "~paused"},
		reports: listItem[typestate.Report]{d: d, id: "~breakers"},
	}
}

// Pauses returns the last pause or resume of each type, in one point read.
func (s *TypeStore) Pauses(ctx context.Context) ([]typestate.Pause, error) {
	pauses, err := s.pauses.read(ctx)
	return pauses.entries, err
}

// States returns the pauses and the workers' unexpired reports, in two point reads.
func (s *TypeStore) States(ctx context.Context) (typestate.States, error) {
	pauses, err := s.Pauses(ctx)
	if err != nil {
		return typestate.States{}, err
	}
	reports, err := s.reports.read(ctx)
	return typestate.States{Pauses: pauses, Reports: slices.DeleteFunc(reports.entries, reportExpired)}, err
}

// SetPause pauses or resumes a type. It is safe to repeat. A pause requires format
// version 2, because older workers would ignore it.
func (s *TypeStore) SetPause(ctx context.Context, p typestate.Pause) error {
	if p.Paused {
		if err := s.pauses.d.RequireFormat(ctx, message.Format2, "pause"); err != nil {
			return err
		}
	}
	p.By, p.Reason = message.Line(p.By), message.Line(p.Reason)
	return s.pauses.update(ctx, func(pauses []typestate.Pause, now time.Time) []typestate.Pause {
		before := typestate.States{Pauses: pauses}.Pause(p.Type)
		if p.ResumedAt = before.ResumedAt; before.Paused && !p.Paused {
			p.ResumedAt = cmp.Or(now, p.At)
		}
		full := len(pauses) >= maxListEntries
		pauses = append(slices.DeleteFunc(pauses, func(old typestate.Pause) bool { return old.Type == p.Type || full && !old.Paused }), p)
		slices.SortFunc(pauses, func(a, b typestate.Pause) int { return strings.Compare(a.Type, b.Type) })
		return pauses
	})
}

// Report replaces the reports of one worker. If the document is full, the oldest
// reports of other workers are dropped.
func (s *TypeStore) Report(ctx context.Context, worker string, reports []typestate.Report) error {
	return s.reports.update(ctx, func(all []typestate.Report, _ time.Time) []typestate.Report {
		all = append(slices.DeleteFunc(all, func(r typestate.Report) bool { return r.Worker == worker || reportExpired(r) }), reports...)
		return all[max(len(all)-maxListEntries, 0):]
	})
}

func reportExpired(r typestate.Report) bool { return time.Now().After(r.ExpiresAt) }

// listItem is a document that holds a list and is updated optimistically.
type listItem[T any] struct {
	d       *Database
	id      string
	session sessions
}

type listDocument[T any] struct {
	ID      string `json:"id"`
	Entries []T    `json:"entries"`
	TTL     int32  `json:"ttl"` // -1: never expires
}

// storedList is a list as it was read. It is zero if the document does not exist.
type storedList[T any] struct {
	entries []T
	etag    azcore.ETag
	at      time.Time // of the response, by the clock of Cosmos DB
}

func (l *listItem[T]) read(ctx context.Context) (list storedList[T], err error) {
	err = l.do(ctx, &operation{name: "read " + l.id}, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		response, err := readItem(ctx, items, azcosmos.NewPartitionKeyString(l.id), l.id)
		if err != nil {
			return err
		}
		var document listDocument[T]
		if err := json.Unmarshal(response.Value, &document); err != nil {
			return fmt.Errorf("%w: the item is invalid, correct or delete it: %w", message.ErrRefused, err)
		}
		list.entries, list.etag = document.Entries, response.ETag
		list.at, _ = http.ParseTime(response.RawResponse.Header.Get("Date")) // zero without one
		return nil
	})
	if errors.Is(err, message.ErrNotFound) {
		return list, nil
	}
	return list, err
}

// update applies change, again after each conflict, within the operation timeout.
func (l *listItem[T]) update(ctx context.Context, change func(entries []T, now time.Time) []T) error {
	ctx, cancel := message.Within(ctx, l.d.options.Timeout)
	defer cancel()
	for {
		list, err := l.read(ctx)
		if err == nil {
			err = l.write(ctx, change(list.entries, list.at), list.etag)
		}
		if !errors.Is(err, message.ErrConflict) && !errors.Is(err, message.ErrExists) {
			return err
		}
		if message.Pause(ctx, conflictBackoff.Delay(0)) != nil {
			return fmt.Errorf("write %s: %w: too many concurrent updates", l.id, message.ErrTransient)
		}
	}
}

func (l *listItem[T]) write(ctx context.Context, entries []T, etag azcore.ETag) error {
	if len(entries) > maxListEntries {
		return fmt.Errorf("write %s: %w: the limit is %d task types", l.id, message.ErrRefused, maxListEntries)
	}
	document, err := encode(listDocument[T]{ID: l.id, Entries: entries, TTL: -1})
	if err != nil {
		return err
	}
	key := azcosmos.NewPartitionKeyString(l.id)
	return l.do(ctx, &operation{name: "write " + l.id, write: true, create: etag == ""}, func(ctx context.Context, items *azcosmos.ContainerClient) (err error) {
		if etag == "" {
			_, err = items.CreateItem(ctx, key, document, nil)
		} else {
			_, err = items.ReplaceItem(ctx, key, l.id, document, &azcosmos.ItemOptions{IfMatchEtag: &etag})
		}
		return err
	})
}

func (l *listItem[T]) do(ctx context.Context, o *operation, send func(context.Context, *azcosmos.ContainerClient) error) error {
	sent := l.session.of(l.id)
	o.session = sent
	err := l.d.onItems(ctx, o, containerClaims, send)
	l.session.advance(l.id, sent, o.session)
	return err
}
