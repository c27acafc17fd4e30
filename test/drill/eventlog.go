package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// event is one line of the emulators' event log, with the fields that a drill uses.
type event struct {
	Seq         uint64 `json:"seq"`
	Kind        string `json:"kind"`
	Entity      string `json:"entity"`
	Client      string `json:"client"`
	Key         string `json:"key"`
	Operation   string `json:"operation"`
	Disposition string `json:"disposition"`
	Status      int    `json:"status"`
	BodyStatus  string `json:"bodyStatus"`
	Traceparent string `json:"traceparent"`
	Rule        string `json:"rule"`
}

// eventLog reads the emulators' event log through their control API. It retains the events that it has read since
// its skip method was called.
type eventLog struct {
	base string
	seen []event
	last uint64
}

const (
	requestTimeout = 15 * time.Second
	pollWait       = 5 * time.Second
	maxLogBytes    = 64 << 20
)

// skip moves past all events recorded so far. It is not an error if the emulators have already dropped some.
func (l *eventLog) skip(ctx context.Context) error {
	seen, err := l.after(ctx, 0)
	if len(seen) > 0 {
		l.last = seen[len(seen)-1].Seq
	}
	return err
}

// await returns the first retained event that satisfies match, and waits for one if necessary.
func (l *eventLog) await(ctx context.Context, what string, match func(event) bool) (event, error) {
	for from := 0; ; {
		for ; from < len(l.seen); from++ {
			if match(l.seen[from]) {
				return l.seen[from], nil
			}
		}
		if err := l.readMore(ctx, pollWait); err != nil {
			return event{}, fmt.Errorf("wait for %s: %w", what, err)
		}
	}
}

// readMore reads new events, and waits if there are none. A gap in the sequence numbers is an error, because the
// events that the emulators have dropped may include the awaited one.
func (l *eventLog) readMore(ctx context.Context, wait time.Duration) error {
	events, err := l.after(ctx, wait)
	if err != nil {
		return err
	}
	for _, e := range events {
		if e.Seq != l.last+1 {
			return fmt.Errorf("events %d to %d were dropped from the event log before they were read: retry with less load on the emulators", l.last+1, e.Seq-1)
		}
		l.seen, l.last = append(l.seen, e), e.Seq
	}
	return nil
}

// after returns the events that follow the last one read.
func (l *eventLog) after(ctx context.Context, wait time.Duration) (events []event, err error) {
	body, err := l.send(ctx, http.MethodGet, fmt.Sprintf("/control/events?wait=%v&after=%d", wait, l.last), nil)
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(body) {
		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			return nil, fmt.Errorf("read the event log: %w", err)
		}
		events = append(events, e)
	}
	return events, nil
}

// request sends a JSON request to the emulator's control API.
func (l *eventLog) request(ctx context.Context, method, path string, body any) error {
	text, err := json.Marshal(body)
	if err == nil {
		_, err = l.send(ctx, method, path, text)
	}
	return err
}

// send returns the body of a 2xx response. Any other response is an error.
func (l *eventLog) send(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(l.base, "/")+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxLogBytes))
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %s", method, req.URL, resp.Status, strings.TrimSpace(string(text)))
	}
	return text, err
}
