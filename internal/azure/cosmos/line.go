package cosmos

import (
	"context"
	"time"

	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/message"
)

// orderRetention is the time to live of a page. No task starts later than that after its message was sent.
const orderRetention = int((message.TaskLifetime + 24*time.Hour) / time.Second)

type pageDocument struct {
	ID      string            `json:"id"`
	Entries []exclusive.Entry `json:"entries"`
	TTL     int               `json:"ttl"`
}

func pageID(id string) string { return "~line:" + id }

// ReadPage implements [exclusive.Pages].
func (s ExclusiveKeys) ReadPage(ctx context.Context, id string) ([]exclusive.Entry, error) {
	document, err := readFromPrimary[pageDocument](ctx, s.d, &operation{name: "read page of a line", id: pageID(id)})
	return document.Entries, ignore(message.ErrNotFound, err)
}

// CreatePage implements [exclusive.Pages].
func (s ExclusiveKeys) CreatePage(ctx context.Context, id string, entries []exclusive.Entry) error {
	return s.upsert(ctx, "write page of a line", pageID(id), pageDocument{pageID(id), entries, orderRetention})
}

// DeletePage implements [exclusive.Pages].
func (s ExclusiveKeys) DeletePage(ctx context.Context, id string) error {
	o := &operation{name: "delete page of a line", id: pageID(id), write: true}
	return s.d.onItems(ctx, o, containerClaims, deleting(o.id, o.id, nil))
}

type floorDocument struct {
	ID    string             `json:"id"`
	Floor exclusive.Position `json:"floor"`
	TTL   int                `json:"ttl"`
}

func floorID(source string) string { return "~floor:" + source }

// Floor implements [exclusive.Floors]. A lagging replica only makes a worker peek at more messages.
func (s ExclusiveKeys) Floor(ctx context.Context, source string) (exclusive.Position, error) {
	var document floorDocument
	o := &operation{name: "read floor of a source", id: floorID(source)}
	err := s.d.onItems(ctx, o, containerClaims, readingInto(o.id, o.id, &document))
	return document.Floor, ignore(message.ErrNotFound, err)
}

// SetFloor implements [exclusive.Floors].
func (s ExclusiveKeys) SetFloor(ctx context.Context, floor exclusive.Position) error {
	id := floorID(floor.Source)
	return s.upsert(ctx, "write floor of a source", id, floorDocument{id, floor, -1})
}

func (s ExclusiveKeys) upsert(ctx context.Context, name, id string, value any) error {
	document, err := encode(value)
	if err != nil {
		return err
	}
	return s.d.onItems(ctx, &operation{name: name, id: id, write: true}, containerClaims, upserting(id, document))
}
