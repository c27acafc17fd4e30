package cosmos

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// Schedules stores one item per scheduled task type in the claims container.
type Schedules struct{ d *Database }

// Schedules returns the store of schedules.
func (d *Database) Schedules() Schedules { return Schedules{d} }

// Schedules implements operator.Records.
func (f Finder) Schedules() schedule.Store { return f.d.Schedules() }

type scheduleDocument struct {
	ID string `json:"id"`
	schedule.Item
	TTL  int        `json:"ttl"` // -1: never expires
	ETag claim.ETag `json:"_etag,omitzero"`
}

func scheduleID(taskType string) string { return "~schedule:" + taskType }

// Read implements [schedule.Store].
func (s Schedules) Read(ctx context.Context, taskType string) (schedule.Stored, error) {
	o := &operation{name: "read schedule", id: scheduleID(taskType)}
	var document scheduleDocument
	err := s.d.onItems(ctx, o, containerClaims, readingInto(o.id, o.id, &document))
	return schedule.Stored{Item: document.Item, ETag: document.ETag, Now: o.serverTime()}, ignore(message.ErrNotFound, err)
}

// Write implements [schedule.Store].
func (s Schedules) Write(ctx context.Context, taskType string, item schedule.Stored) (schedule.Stored, error) {
	o := &operation{name: "write schedule", id: scheduleID(taskType), write: true, create: item.ETag == ""}
	document, err := encode(scheduleDocument{ID: o.id, Item: item.Item, TTL: -1})
	if err != nil {
		return item, err
	}
	item.ETag, err = s.d.saveVersion(ctx, o, document, item.ETag)
	item.Now = o.serverTime()
	return item, err
}

// All implements [schedule.Store]. Cosmos DB always indexes the id.
func (s Schedules) All(ctx context.Context, consumer string) (map[string]schedule.Item, error) {
	var documents []scheduleDocument
	query := "SELECT * FROM c WHERE STARTSWITH(c.id, '" + scheduleID("") + "')"
	err := s.d.onItems(ctx, &operation{name: "list schedules"}, containerClaims, querying(query, &azcosmos.QueryOptions{}, math.MaxInt, &documents))
	all := map[string]schedule.Item{}
	for _, d := range documents {
		if d.Consumer == consumer {
			all[strings.TrimPrefix(d.ID, scheduleID(""))] = d.Item
		}
	}
	return all, err
}

// Live implements [schedule.Store].
func (s Schedules) Live(ctx context.Context, taskType string) (owners []schedule.Owner, _ error) {
	record, now, err := s.registrations(ctx)
	for _, setup := range record.LiveSetups(now) {
		if own, has := setup.Schedules[taskType]; has {
			owners = append(owners, schedule.Owner{Consumer: setup.Consumer, Schedule: own})
		}
	}
	return owners, err
}

// Deployments implements [schedule.Store].
func (s Schedules) Deployments(ctx context.Context, consumer string) (all []schedule.Deployment, _ error) {
	record, now, err := s.registrations(ctx)
	for _, r := range record.Fleet(now).Registrations {
		if r.Consumer == consumer {
			all = append(all, schedule.Deployment{Schedules: r.Schedules, Since: r.Since})
		}
	}
	return all, err
}

// registrations reads the primary replica, because a worker that misses a newer one's registration would restore its own
// schedule, or repeat the other's times.
func (s Schedules) registrations(ctx context.Context) (_ registry.Record, now time.Time, _ error) {
	o := &operation{name: "read " + workersID, id: workersID}
	record, err := readFromPrimary[registry.Record](ctx, s.d, o)
	return record, o.serverTime(), ignore(message.ErrNotFound, err)
}
