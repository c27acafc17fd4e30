package client

import (
	"context"
	"encoding/json/v2"
	"io"
	"iter"
	"mime"
	"net/http"
	"slices"
	"time"

	"github.com/tmaxmax/go-sse"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/tasks/apiclient"
)

const (
	maxEventBytes = 1 << 20          // limit for one event of the stream, which lists at most 100 executions
	idleTimeout   = 45 * time.Second // three missed heartbeats
)

var reconnectBackoff = backoff.Policy{Min: time.Second, Max: 30 * time.Second}

// Change reports that executions may have changed and should be read again, or that the stream has
// connected or disconnected.
type Change struct {
	Connected    bool     // false while the stream is disconnected; poll for changes until it reconnects
	All          bool     // any execution may have changed
	ExecutionIDs []string // the executions that changed, unless All is set
}

// Affects reports whether the execution may have changed.
func (c Change) Affects(id string) bool { return c.All || slices.Contains(c.ExecutionIDs, id) }

// Changes streams changes to executions until ctx is cancelled. It yields nothing until it has connected.
// If the connection breaks, it reconnects and resumes after the last event that it received.
//
// Changes reports no errors. Poll while the stream is not connected: a poll that fails returns the cause.
func (c *Client) Changes(ctx context.Context) iter.Seq[Change] {
	return func(yield func(Change) bool) {
		var lastID string
		for retries := 0; ; retries++ {
			for change := range c.stream(ctx, &lastID) {
				if retries = 0; !yield(change) {
					return
				}
			}
			if apiclient.Sleep(ctx, reconnectBackoff.Delay(retries)) != nil {
				return
			}
		}
	}
}

// stream yields the events of one connection. Its first Change reports that it has connected, and its
// last that it has disconnected. It yields nothing if it cannot connect.
func (c *Client) stream(ctx context.Context, lastID *string) iter.Seq[Change] {
	return func(yield func(Change) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		idle := time.AfterFunc(idleTimeout, cancel)
		defer idle.Stop()
		header := http.Header{"Accept": {"text/event-stream"}}
		if *lastID != "" {
			header.Set("Last-Event-ID", *lastID)
		}
		req, err := c.conn.NewRequest(ctx, request{Path: "/live", Header: header})
		if err != nil {
			return
		}
		streaming := c.conn.HTTP
		streaming.Timeout = 0
		resp, err := streaming.Do(req)
		if err != nil {
			return
		}
		defer resp.Body.Close()
		media, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
		if resp.StatusCode != http.StatusOK || media != "text/event-stream" || !yield(Change{Connected: true}) {
			return
		}
		for event, err := range sse.Read(idleReader{resp.Body, idle}, &sse.ReadConfig{MaxEventSize: maxEventBytes}) {
			if err != nil {
				break
			}
			if *lastID = event.LastEventID; !yield(decodeChange(event)) {
				return
			}
		}
		yield(Change{})
	}
}

// decodeChange converts a server-sent event to a Change. For an unknown or malformed event, it reports that any
// execution may have changed.
func decodeChange(event sse.Event) Change {
	var changed []Summary
	if event.Type != "changed" || json.Unmarshal([]byte(event.Data), &changed) != nil {
		return Change{Connected: true, All: true}
	}
	change := Change{Connected: true}
	for _, e := range changed {
		change.ExecutionIDs = append(change.ExecutionIDs, e.ExecutionID)
	}
	return change
}

// idleReader resets the idle timer whenever data arrives, including heartbeats.
type idleReader struct {
	io.Reader
	idle *time.Timer
}

func (r idleReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if n > 0 {
		r.idle.Reset(idleTimeout)
	}
	return n, err
}
