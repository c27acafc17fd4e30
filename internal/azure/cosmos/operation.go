package cosmos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

const (
	headerSession   = "X-Ms-Session-Token"
	headerSubstatus = "X-Ms-Substatus"
	headerActivity  = "X-Ms-Activity-Id"
)

// operation is one call to Cosmos DB, including the SDK's retries.
type operation struct {
	name   string // describes the operation in errors, as a verb and its object
	id     string // the object's ID, unless name includes it
	write  bool
	create bool       // the operation is a create, so a 404 means that the container is missing
	format bool       // the operation writes the format version, and so is exempt from its check (K12)
	body   []byte     // the request's body, if known; lets net/http send headers and body in one write
	feed   *feedStart // set on a read of the change feed

	session string // the session token of the last response, even an error response (cosmos/K5)
	reached bool   // the SDK has tried to send the request at least once
	lost    bool   // a request may have been applied although no response confirmed it
	date    string // the Date header of the last response

	measured        bool
	claim           bool    // the operation is on the claims container, so id identifies a claim
	container, verb string  // the names of the container and the operation in telemetry
	status          int     // the last response's status, or 0 if there was none
	substatus       string  // the last response's substatus
	charge          float64 // request units of all responses
	throttled       int64   // number of 429 responses
}

type operationKey struct{}

// attempted records the result of one HTTP attempt. For a read, only the last attempt matters. Once an
// attempt of a write may have been applied without confirmation, the write's outcome stays unknown. The error is
// then wrapped so that the SDK does not retry the write (cosmos/K2).
func (o *operation) attempted(response *http.Response, err error) error {
	o.reached = true
	doubt := err != nil && !neverSent(err)
	o.status = 0
	if err == nil {
		o.status, o.substatus = response.StatusCode, response.Header.Get(headerSubstatus)
		units, _ := strconv.ParseFloat(response.Header.Get(headerCharge), 64) // 0 without the header
		o.charge += units
		if o.status == http.StatusTooManyRequests {
			o.throttled++
		}
		if token := response.Header.Get(headerSession); token != "" {
			o.session = token
		}
		doubt = !definite(response.StatusCode)
		o.date = response.Header.Get("Date")
	}
	o.lost = doubt || o.write && o.lost
	if err != nil && doubt && o.write {
		return lostWrite{err}
	}
	return err
}

// rolledBack records why a batch was rolled back, and reports whether it was throttled. A batch reports a 429 in
// the body of a 207 response, where the SDK's retry policies do not look.
func (o *operation) rolledBack(r batchError) (throttled bool) {
	o.status = r.status
	if throttled = r.status == http.StatusTooManyRequests; throttled {
		o.throttled++
	}
	return throttled
}

// definite reports whether the HTTP status of a failed operation proves that its request was not applied. A 207 does:
// it means that a batch was rolled back. Any other 2xx means that the request was applied, and that the operation
// failed only because the response could not be read.
func definite(status int) bool {
	switch status {
	case http.StatusMultiStatus:
		return true
	case http.StatusRequestTimeout, http.StatusGone:
		return false
	}
	return status >= 400 && status < 500
}

// neverSent recognises DNS and dial errors, after which nothing was sent. Any other error
// may follow the request, including ETIMEDOUT and EHOSTUNREACH on an open connection.
func neverSent(err error) bool {
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return true
	}
	opErr, ok := errors.AsType[*net.OpError](err)
	return ok && opErr.Op == "dial"
}

// lostWrite wraps the error of a write to hide it from the SDK's retry policies. After some errors on an open
// connection, those policies would send the write again.
type lostWrite struct{ cause error }

func (e lostWrite) Error() string { return e.cause.Error() }

// NonRetriable is the marker that azcore's retry policy checks for.
func (e lostWrite) NonRetriable() {}

// String describes the operation for error messages.
func (o *operation) String() string {
	if o.id == "" {
		return o.name
	}
	return o.name + " " + o.id
}

// do runs one operation within Options.Timeout, measures it and translates its error.
func (d *Database) do(ctx context.Context, o *operation, send func(context.Context, *connection) error) error {
	c, err := d.connect(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", o, err)
	}
	ctx, cancel := message.Within(ctx, d.options.Timeout)
	defer cancel()
	o.measured = d.meters.enabled(ctx)
	start := time.Now()
	err = send(context.WithValue(ctx, operationKey{}, o), c)
	if rolledBack, ok := errors.AsType[batchError](err); ok && o.rolledBack(rolledBack) {
		d.options.Throttled()
	}
	if cost := delivery.RequestUnitsOf(ctx); cost != nil {
		cost.Add(o.charge)
	}
	d.meters.measure(ctx, o, start)
	if err = o.translate(err); c.discovered.Load() {
		d.recheck(ctx, err)
	} else if err != nil {
		d.discard(ctx, c)
	}
	return err
}

// onItems runs an operation on one of oneeffect's own containers. It maps the container's default name to the
// configured name.
func (d *Database) onItems(ctx context.Context, o *operation, container string, send request) error {
	return d.onContainer(ctx, o, d.options.Containers.resolve(container), send)
}

// onContainer runs an operation through d.do. The callback receives the SDK's client of the named container.
func (d *Database) onContainer(ctx context.Context, o *operation, name string, send request) error {
	if o.write && !o.format && !d.formatChecked.Load() {
		limited, cancel := message.Within(ctx, d.options.Timeout) // one timeout covers the check and the write (K3)
		defer cancel()
		if err := d.checkFormatFor(limited, name); err != nil {
			return fmt.Errorf("%s: %w", o, err)
		}
		ctx = limited
	}
	o.container, o.claim = name, name == d.options.Containers.Claims
	err := d.do(ctx, o, func(ctx context.Context, c *connection) (err error) {
		items := c.items[name]
		if items == nil {
			if items, err = c.client.NewContainer(d.options.Database, name); err != nil {
				return fmt.Errorf("%w: %w", message.ErrRefused, err)
			}
		}
		return send(ctx, items)
	})
	if errors.Is(err, ErrNoContainer) || errors.Is(err, errNoRole) {
		return fmt.Errorf("%w (database %q, container %q)", err, d.options.Database, name)
	}
	return err
}

// versioned turns a success without an ETag into an error. The write was applied, but its
// version is unknown, so the caller must read it back as after a lost response.
func versioned(etag azcore.ETag, err error) error {
	if err == nil && etag == "" {
		return errors.New("the response has no ETag")
	}
	return err
}
