package cosmos

import (
	"context"
	"crypto/rand"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// workersID names the one item that holds all registrations. The claims container is
// partitioned by id, so an item per worker could be listed only by a scan.
const workersID = "~workers"

type workersItem struct {
	ID string `json:"id"`
	registry.Record
	TTL int32 `json:"ttl"`
}

// storedWorkers is the item with the workers' registrations, as it was read. etag is empty if it does not exist.
type storedWorkers struct {
	registry.Record
	etag azcore.ETag
	at   time.Time // the time of the response
}

// Fleet returns the registered workers, filtered for the Service Bus namespace in Options.Namespace. It costs two
// point reads.
func (d *Database) Fleet(ctx context.Context) (registry.Fleet, error) {
	stored, err := d.readWorkers(ctx)
	if err != nil {
		return registry.Fleet{}, err
	}
	return d.fleetOf(ctx, stored)
}

// Active returns the Fleet, and the workers of a source (a queue or subscription) that may have a call or a write
// in flight. An empty source selects the workers of all sources, in every namespace.
func (d *Database) Active(ctx context.Context, source string) (registry.Fleet, []registry.Activity, error) {
	stored, err := d.readWorkers(ctx)
	if err != nil {
		return registry.Fleet{}, nil, err
	}
	fleet, err := d.fleetOf(ctx, stored)
	if source != "" {
		stored.Record = stored.In(d.options.Namespace, stored.at)
	}
	return fleet, stored.Active(source, stored.at), err
}

func (d *Database) fleetOf(ctx context.Context, stored storedWorkers) (fleet registry.Fleet, err error) {
	fleet = stored.Fleet(stored.at).In(d.options.Namespace)
	fleet.Format, err = d.Format(ctx)
	return fleet, err
}

func (d *Database) readWorkers(ctx context.Context) (stored storedWorkers, err error) {
	o := &operation{name: "read " + workersID}
	err = d.onItems(ctx, o, containerClaims, reading(workersID, workersID, func(response azcosmos.ItemResponse) error {
		err := json.Unmarshal(response.Value, &stored.Record)
		if err != nil {
			return fmt.Errorf("%w: the item is invalid, delete it and the workers will register again: %w", message.ErrRefused, err)
		}
		stored.etag = response.ETag
		return nil
	}))
	stored.at = o.serverTime()
	return stored, ignore(message.ErrNotFound, err)
}

// serverTime returns the time of the last response by the clock of Cosmos DB, or else the local time.
func (o *operation) serverTime() time.Time {
	if at, err := http.ParseTime(o.date); err == nil {
		return at
	}
	return time.Now()
}

// Registrar writes the registration of one worker. It is not safe for concurrent use.
type Registrar struct {
	d      *Database
	last   registry.Entry
	joined bool          // this worker's entry has been added to the stored registrations
	skew   time.Duration // the clock of Cosmos DB minus the local one
}

// Registrar returns a Registrar, which records a worker and its configuration in Cosmos DB.
func (d *Database) Registrar(setup registry.Setup, id, version string) *Registrar {
	worker := registry.Worker{ID: id, Version: version, StoreSeconds: d.options.Timeout.Seconds(), Account: d.Finder().Account()}
	return &Registrar{d: d, last: registry.Entry{Process: rand.Text()[:12], Setup: setup, Worker: worker}}
}

// SetBuild sets the build that later writes report.
func (r *Registrar) SetBuild(b registry.Build) { r.last.Worker.Build = b }

// Renew records that the worker is live. After the first call, that is one write and no read.
func (r *Registrar) Renew(ctx context.Context) error {
	if r.joined {
		if err := r.patch(ctx); !errors.Is(err, message.ErrNotFound) {
			return err
		}
	}
	err := r.join(ctx)
	r.joined = err == nil
	return err
}

// SetStalled sets why the worker is stalled, for later writes of the registration. cause is empty if it is not
// stalled.
func (r *Registrar) SetStalled(cause string) { r.last.Worker.Stalled = cause }

// SetOutboxAge sets registry.Worker.OutboxSeconds for later writes of the registration.
func (r *Registrar) SetOutboxAge(age time.Duration) {
	r.last.Worker.OutboxSeconds = new(int(age / time.Second))
}

// SetSendCheck records whether the worker was able to send messages. Later writes of the worker's registration
// include this result.
func (r *Registrar) SetSendCheck(c *registry.SendCheck) { r.last.Worker.SendCheck = c }

// SetUnsentRows records the rows of package sqltx that no worker sends, for later writes of the registration.
func (r *Registrar) SetUnsentRows(rows []registry.UnsentRows) { r.last.Worker.UnsentRows = rows }

// Stop records that the worker has stopped receiving. It may still be draining.
func (r *Registrar) Stop(ctx context.Context) error {
	if r.last.Worker.Stopped = true; !r.joined {
		return nil
	}
	return r.patch(ctx)
}

// Exit records that the worker has finished draining.
func (r *Registrar) Exit(ctx context.Context) error {
	r.last.Worker.Exited = true
	return r.Stop(ctx)
}

// join adds the worker to the item that holds all registrations, and removes obsolete entries. Only a join makes
// the item grow, so removing entries here is enough to limit its size.
func (r *Registrar) join(ctx context.Context) error {
	stored, err := r.d.readWorkers(ctx)
	if err != nil {
		return err
	}
	r.setClock(stored.at)
	r.last.Since = stored.Since(r.last)
	record := stored.With(r.entry())
	document, err := encode(workersItem{ID: workersID, Record: record, TTL: int32(registry.Retention / time.Second)})
	if err != nil {
		return err
	}
	err = r.write(ctx, stored.etag == "", saving(workersID, workersID, document, stored.etag))
	if errors.Is(err, message.ErrConflict) || errors.Is(err, message.ErrExists) {
		// Another worker wrote first, so add only this worker's entry. When workers start together, the one whose
		// write succeeds removes the obsolete entries.
		return r.patch(ctx)
	}
	return err
}

// patch sets only this worker's entries, so it cannot conflict with another worker's write.
func (r *Registrar) patch(ctx context.Context) error {
	e := r.entry()
	var p patchBuilder
	p.set("/setups/"+e.SetupID(), e.StoredSetup())
	p.set("/workers/"+e.Process, e.StoredWorker())
	if p.err != nil {
		return p.err
	}
	return r.write(ctx, false, func(ctx context.Context, items *azcosmos.ContainerClient) error {
		_, err := items.PatchItem(ctx, azcosmos.NewPartitionKeyString(workersID), workersID, p.PatchOperations, nil)
		return err
	})
}

func (r *Registrar) write(ctx context.Context, create bool, send request) error {
	o := &operation{name: "write " + workersID, write: true, create: create}
	err := r.d.onItems(ctx, o, containerClaims, send)
	if err == nil {
		r.setClock(o.serverTime())
	}
	return err
}

// setClock updates the offset between the clock of Cosmos DB and the local one. It ignores a change of up to two
// seconds, because the Date header has only whole seconds.
func (r *Registrar) setClock(server time.Time) {
	if skew := time.Until(server); (skew - r.skew).Abs() > 2*time.Second {
		r.skew = skew
	}
}

func (r *Registrar) entry() registry.Entry {
	r.last.Worker.LastSeen = time.Now().Add(r.skew).UTC().Truncate(time.Millisecond)
	if r.last.Worker.StartedAt.IsZero() {
		r.last.Worker.StartedAt = r.last.Worker.LastSeen
	}
	return r.last
}
