package sqltx

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/propagation"

	"oneeffect"
	"oneeffect/internal/core/backoff"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/wiring/workersvc"
)

const (
	pollInterval = 100 * time.Millisecond
	// firstPoll follows a row that this process has stored. Until that row is seen, the wait doubles up to pollInterval.
	firstPoll = 3 * time.Millisecond
	// reconnectPause limits how often the relay connects to a read-only server.
	reconnectPause = time.Second
	maxSends       = 32 // concurrent sends, which also limits the rows in memory

	// A row's lease covers its send, and the statement that records the result.
	sendTimeout, statementTimeout = 20 * time.Second, 10 * time.Second
	leaseDuration                 = sendTimeout + statementTimeout
	// lastSends is how long a worker that stops may still send. A row that it interrupts waits for its lease to expire.
	lastSends = 2 * time.Second

	retryRejectedFor = 24 * time.Hour
	warningInterval  = time.Minute
	receiptsInterval = time.Hour
)

var retry = backoff.Policy{Min: 2 * time.Second, Max: 5 * time.Minute, Early: 0.2}

// errGivenUp is the result of a row that was leased after its give_up_at, and so was not sent.
var errGivenUp = errors.New("given up, because a later try could repeat a task or signal: check the task, and delete the row")

// relay sends the rows of an outbox. One goroutine makes its leases, deletes and updates, so a backlog occupies one
// connection of the user's pool. No transaction is open during a send.
type relay struct {
	*outbox
	log      *slog.Logger
	keep     time.Duration // the retention of claims
	results  chan result
	sending  int
	behind   bool // the last lease has taken as many rows as it could
	warnedAt time.Time
}

type result struct {
	row
	err error
}

// run implements workersvc.SQLOutbox.Run.
func (o *outbox) run(ctx context.Context, w workersvc.SQLWorker) {
	if limit := o.pool.Stats().MaxOpenConnections; limit > 0 && limit <= w.Slots {
		w.Log.WarnContext(ctx, "SQL pool has no more connections than the worker has slots, so steps and the relay may wait for each other",
			"connections", limit, "slots", w.Slots, "remedy", poolRemedy)
	}
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() {
		for ; ctx.Err() == nil; _ = message.Pause(ctx, receiptsInterval) {
			if err := o.deleteOldReceipts(ctx); err != nil && ctx.Err() == nil {
				w.Log.WarnContext(ctx, "old receipts were not deleted", "err", err)
			}
		}
	})
	if o.invalid == nil {
		log := w.Log.With("table", outboxTable.name)
		background.Go(func() { o.reportUnsent(ctx, log, w.Report) })
		r := &relay{outbox: o, log: log, keep: w.Keep, results: make(chan result, maxSends)}
		r.run(ctx)
	}
}

// run sends rows until stop is cancelled. It then leases once more, for the rows of the worker's last tasks.
func (r *relay) run(stop context.Context) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(stop))
	defer cancel()
	go func() {
		<-stop.Done()
		_ = message.Pause(ctx, lastSends) // ends early if run returns
		cancel()
	}()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for soon := pollInterval; stop.Err() == nil; {
		err := r.startSends(ctx)
		if r.warn(ctx, err); isReadOnly(err) {
			r.leaveReadOnly(ctx)
			_ = message.Pause(stop, reconnectPause)
		}
		var early <-chan time.Time
		if soon < pollInterval && r.expected.Load() > 0 {
			early = time.After(soon)
		} else if len(r.stored) == 0 {
			r.expected.Store(0) // those rows were rolled back or sent by another worker, or their transaction is slow
		}
		select {
		case first := <-r.results:
			r.warn(ctx, r.record(ctx, first))
		case <-r.stored:
			_ = message.Pause(stop, firstPoll)
			soon = firstPoll
		case <-early:
			soon *= 2
		case <-poll.C:
		case <-stop.Done():
		}
	}
	r.warn(ctx, r.startSends(ctx))
	for r.sending > 0 {
		r.warn(ctx, r.record(ctx, <-r.results))
	}
}

// warn logs a statement's error, at most once in warningInterval.
func (r *relay) warn(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && time.Since(r.warnedAt) >= warningInterval {
		r.warnedAt = time.Now()
		r.log.WarnContext(ctx, "outbox relay failed", "err", r.explain(ctx, outboxTable, err))
	}
}

func (r *relay) startSends(ctx context.Context) error {
	if r.sending == maxSends {
		return nil
	}
	now := time.Now() // before the lease, so that a worker which stalls after it sends nothing late
	limited, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	if r.dialect == SQLite || !r.behind && r.expected.Load() <= 0 { // on SQLite, a lease would wait for the transaction that stores a row
		if due, err := r.anyDue(limited); err != nil || !due {
			return err
		}
	}
	// A try may succeed unnoticed. The claim that deduplicates its repeats must outlast them, even if clocks differ.
	rows, err := r.lease(limited, maxSends-r.sending, now.Add(leaseDuration), now.Add(r.keep-r.keep/10))
	r.expected.Add(-min(int64(len(rows)), r.expected.Load())) // only this goroutine lowers it
	for _, row := range rows {
		r.sending++
		go func() {
			ctx, cancel := context.WithDeadline(ctx, now.Add(sendTimeout))
			defer cancel()
			r.results <- result{row, r.send(ctx, row)}
		}()
	}
	r.behind = r.sending == maxSends
	return err
}

func (r *relay) send(ctx context.Context, row row) error {
	ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": row.traceparent, "tracestate": row.tracestate})
	key, keyErr := unescape(row.key)
	messageType, typeErr := unescape(row.messageType)
	idempotencyKey, err := unescape(row.idempotencyKey)
	switch err = cmp.Or(keyErr, typeErr, err); {
	case !row.giveUpAt.Valid:
		return errors.New("give_up_at is not an integer: set it to a Unix time in seconds, or to null")
	case time.Now().Unix() >= row.giveUpAt.Int64:
		return errGivenUp
	case err != nil:
		return fmt.Errorf("the keys and the message type must be escaped as in a Go string: correct or delete the row: %w", err)
	case row.kind == kindStart:
		_, err := r.worker.Start(ctx, oneeffect.Start{Type: row.name, Key: key, MessageType: messageType, Payload: json.RawMessage(row.payload), Again: idempotencyKey == startAgain})
		return err
	case row.kind == kindSignal:
		return r.worker.Signal(ctx, oneeffect.Signal{Key: key, MessageType: messageType, Name: row.name, Value: json.RawMessage(row.payload), IdempotencyKey: idempotencyKey})
	}
	return fmt.Errorf("this release cannot send a row of kind %.100q: upgrade the worker", row.kind)
}

// record stores first, and every other result that is ready. If that fails, the rows are sent again after their leases.
func (r *relay) record(ctx context.Context, first result) (err error) {
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	results := []result{first}
	for len(r.results) > 0 {
		results = append(results, <-r.results)
	}
	r.sending -= len(results)
	var finished []any
	for _, res := range results {
		switch {
		case errors.Is(res.err, tasks.ErrSignalTooLate):
			r.logRow(ctx, slog.LevelWarn, "stored signal dropped; its task reads no more signals", res)
			fallthrough
		case res.err == nil:
			finished = append(finished, res.id)
		case ctx.Err() == nil:
			err = cmp.Or(err, r.fail(ctx, res))
		}
	}
	return cmp.Or(r.delete(ctx, finished), err)
}

// fail stores a row's error, and logs it unless the last try had the same.
func (r *relay) fail(ctx context.Context, res result) error {
	now, text := time.Now(), message.Line(res.err.Error())
	due := sql.NullInt64{Int64: now.Add(retry.Delay(res.attempts - 1)).Unix(), Valid: true}
	if errors.Is(res.err, oneeffect.ErrStartRejected) || errors.Is(res.err, oneeffect.ErrSignalRejected) {
		res.giveUpAt.Int64 = min(res.giveUpAt.Int64, now.Add(retryRejectedFor).Unix())
	}
	switch {
	case errors.Is(res.err, errGivenUp):
		due.Valid, text = false, message.Line(text+"; last error: "+cmp.Or(res.lastError, "none was recorded"))
		r.logRow(ctx, slog.LevelError, "stored start or signal given up; it stays in the table", res)
	case text != res.lastError:
		r.logRow(ctx, slog.LevelWarn, "stored start or signal failed; it will be tried again", res)
	}
	res.lastError = text
	return r.postpone(ctx, res.row, due)
}

// logRow names the row and its task by their ids. Only the row's error keeps the key, which may be personal data (S8).
func (r *relay) logRow(ctx context.Context, level slog.Level, msg string, res result) {
	key, _ := unescape(res.key) // if that fails, the error quotes nothing
	attrs := []any{"row", message.Clip(res.id, maxName), "kind", message.Clip(res.kind, maxName), "name", message.Clip(res.name, maxName), "attempts", res.attempts}
	if messageType, err := unescape(res.messageType); err == nil && messageType != "" {
		attrs = append(attrs, "task", decoder.ClaimID(r.setup.Consumer, messageType, key))
	}
	r.log.Log(ctx, level, msg, append(attrs, "err", message.Line(withoutKey(res.err.Error(), key)))...) //nolint:sloglint // each caller passes a constant
}

// withoutKey removes a task's key from the text of an error, in each form in which the task service prints one.
func withoutKey(text, key string) string {
	for _, form := range []string{key, decoder.Storable(key), strings.TrimSpace(key)} {
		text = strings.ReplaceAll(text, strconv.Quote(form), "KEY")
	}
	return text
}
