package cosmos

import (
	"context"
	"errors"
	"fmt"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/message"
)

// formatID is the ID of the item that stores the database format version. It is in the claims container, the
// only one that both workers and orchestrators may write. No claim ID contains "~".
const formatID = "~format"

type formatMarker struct {
	ID      string `json:"id"`
	Version int    `json:"formatVersion"`
	TTL     int32  `json:"ttl"` // -1: never expires, whatever the container's default
}

// formatError rejects a database of another format version than message.Format. It is also message.ErrTransient, so
// that no caller gives up a task or a webhook because of it.
type formatError struct {
	database string
	version  int
}

func (e formatError) Error() string {
	fix := `stop every process of a release before 0.8.0, then run "taskctl upgrade"`
	if e.version > message.Format {
		fix = "use a newer release of oneeffect"
	}
	return fmt.Sprintf("database %q has format %d, and this release requires format %d: %s", e.database, e.version, message.Format, fix)
}

func (formatError) Unwrap() []error { return []error{message.ErrUpgradeRequired, message.ErrTransient} }

// CheckFormat returns message.ErrUpgradeRequired unless the database has the version message.Format, which it records in
// an empty database. After one success it makes no request. Every write is preceded by this check (K12).
func (d *Database) CheckFormat(ctx context.Context) error {
	if d.formatChecked.Load() {
		return nil
	}
	ctx, cancel := message.Within(ctx, d.options.Timeout)
	defer cancel()
	version, err := d.Format(ctx)
	if err == nil && version == 0 {
		version, err = message.Format, d.writeFormat(ctx, creating)
	}
	if errors.Is(err, message.ErrExists) { // another process was first
		version, err = d.readFormat(ctx, readingPrimary)
	}
	switch {
	case errors.Is(err, message.ErrUnknown): // the caller's own write has not been sent
		return fmt.Errorf("%w: %s", message.ErrTransient, err.Error())
	case err == nil:
		err = d.RejectFormat(version)
	}
	if err == nil {
		d.formatChecked.Store(true)
	}
	return err
}

// CheckFormatIfAny is CheckFormat for work that needs no claims container, such as a projection's. If that container is
// missing or the identity has no role on it, CheckFormatIfAny succeeds from then on.
func (d *Database) CheckFormatIfAny(ctx context.Context) error {
	if d.formatAbsent.Load() {
		return nil
	}
	err := d.CheckFormat(ctx)
	if errors.Is(err, ErrNoContainer) || errors.Is(err, errNoRole) {
		d.formatAbsent.Store(true)
		return nil
	}
	return err
}

// checkFormatFor checks the format before a write to the named container.
func (d *Database) checkFormatFor(ctx context.Context, container string) error {
	if container == d.options.Containers.Claims || container == d.options.Containers.Executions {
		return d.CheckFormat(ctx)
	}
	return d.CheckFormatIfAny(ctx)
}

// RejectFormat returns the error of CheckFormat for a result of Format, or nil.
func (d *Database) RejectFormat(version int) error {
	if version == 0 || version == message.Format {
		return nil
	}
	return formatError{d.options.Database, version}
}

// Format reads the database's format version, and writes nothing. It returns 0 if the claims container is empty. One
// that has items but no version is from release 0.1.0, and so has version 1.
func (d *Database) Format(ctx context.Context) (int, error) {
	version, err := d.readFormat(ctx, readingInto)
	if err == nil && version == 0 { // only then, because the projector's role allows no query
		var items []struct{}
		err = d.onItems(ctx, &operation{name: "check for existing claims"}, containerClaims, querying("SELECT c.id FROM c", &azcosmos.QueryOptions{PageSizeHint: 1}, 1, &items))
		version = min(len(items), 1)
	}
	if err != nil || version == 0 || version >= message.Format {
		return version, err
	}
	// A version may have been written since the first read, or that replica may lag. An identity that may only read
	// cannot ask the primary.
	current, err := d.readFormat(ctx, readingPrimary)
	return max(version, current), ignore(errNoRole, err)
}

// Upgrade raises a lower format version to message.Format.
func (d *Database) Upgrade(ctx context.Context) (changed bool, err error) {
	version, err := d.Format(ctx)
	if err != nil {
		return false, err
	}
	if version >= message.Format {
		return false, d.RejectFormat(version)
	}
	return true, d.writeFormat(ctx, upserting)
}

// readFormat returns the stored version, or 0 if there is none. read is readingInto or readingPrimary.
func (d *Database) readFormat(ctx context.Context, read func(partition, id string, marker *formatMarker) request) (int, error) {
	var marker formatMarker
	err := d.onItems(ctx, &operation{name: "read the database format version"}, containerClaims, read(formatID, formatID, &marker))
	return marker.Version, ignore(message.ErrNotFound, err)
}

// writeFormat stores message.Format with creating or upserting.
func (d *Database) writeFormat(ctx context.Context, write func(string, []byte) request) error {
	document, err := encode(formatMarker{ID: formatID, Version: message.Format, TTL: -1})
	if err != nil {
		return err
	}
	return d.onItems(ctx, &operation{name: "record the database format version", write: true, create: true, format: true}, containerClaims, write(formatID, document))
}
