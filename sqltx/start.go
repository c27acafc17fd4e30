package sqltx

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"

	"oneeffect"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// maxPayload leaves room for a start's key, types and trace context in a message of Service Bus Standard. The tier is
// not known without Azure.
const maxPayload = 252 << 10

// Start stores s in tx, so that the task is started if and only if tx commits. tx may be a step's, or any other
// transaction of the same database. Start makes one insert and no request to Azure, and needs no handlers and no
// running Worker. The payload's limit is 252 KiB.
//
// A running worker of the same consumer passes the row to [oneeffect.Worker.Start] and deletes it, usually within
// 200 ms. So give every Worker the same source and [oneeffect.Config.Consumer], and keep one running: a row wakes no
// replica. Rows are sent in no particular order. The task continues the trace of ctx.
//
// If the error wraps [oneeffect.ErrStartRejected], s is invalid, and tx is untouched. After any other error, roll back.
// tx may have any search_path. Start does not change its role, which needs the privilege to insert into the table.
//
// A row that fails is tried again, at intervals that grow to five minutes. Suppose that it is rejected, because its key
// belongs to a task with another payload, or no worker has its handler. It is then tried for one day, and stays until
// you delete it: if the other task's key were later forgotten, the row would run. Any other row is given up after nine
// tenths of [oneeffect.Config.Keep] from its first try, which may have started the task. This query shows failed rows,
// and due_at is null in those that were given up:
//
//	select id, kind, name, task_key, attempts, due_at, error from oneeffect_outbox where error is not null
//
// If you are sure that such a row has had no effect, set its due_at to 0 and its give_up_at to null to send it.
func (db *DB) Start(ctx context.Context, tx *sql.Tx, s oneeffect.Start) error {
	payload, err := json.Marshal(s.Payload)
	if len(payload) > maxPayload {
		err = fmt.Errorf("the payload has %d bytes, and the limit is %d: store the data elsewhere, and pass a reference", len(payload), maxPayload)
	}
	request := queues.StartRequest{Ref: tasks.Ref{Key: s.Key, MessageType: s.MessageType}, Type: s.Type, Payload: payload}
	if err := cmp.Or(db.outbox.invalid, err, request.Check(db.outbox.setup)); err != nil {
		return fmt.Errorf("%w: start a task of handler %.100q: %w", oneeffect.ErrStartRejected, s.Type, err)
	}
	r := row{id: rand.Text(), kind: kindStart, name: s.Type, key: s.Key, messageType: s.MessageType, payload: string(payload)}
	if s.Again {
		r.idempotencyKey = startAgain
	}
	return db.outbox.insert(ctx, tx, r)
}

// Signal stores s in tx, so that the signal is sent if and only if tx commits. It works like [DB.Start], and a worker
// passes the row to [oneeffect.Worker.Signal]. If the error wraps [oneeffect.ErrSignalRejected], tx is untouched.
//
// A signal without an IdempotencyKey gets one, so that it counts once although a crash repeats its row. A workflow
// that calls Continue recognises repeats of its last 200 signals. Set MessageType unless [oneeffect.Config.TypeFrom] is
// "none": for a task from Start, that is the handler's name by default.
//
// A signal that overtakes its task's start waits for it. Two signals may arrive in either order, so treat one as a hint
// to read your row again. A signal is dropped with a warning if its task has completed, was cancelled, or will end
// without reading another.
func (db *DB) Signal(ctx context.Context, tx *sql.Tx, s oneeffect.Signal) error {
	value, err := json.Marshal(s.Value)
	request := tasks.SignalRequest{Name: s.Name, Value: value}
	if err := cmp.Or(db.outbox.invalid, err, queues.CheckSignal(request, db.outbox.setup, tasks.Ref{Key: s.Key, MessageType: s.MessageType})); err != nil {
		return fmt.Errorf("%w: send signal %.100q: %w", oneeffect.ErrSignalRejected, s.Name, err)
	}
	id := rand.Text()
	return db.outbox.insert(ctx, tx, row{
		id: id, kind: kindSignal, name: s.Name, key: s.Key, messageType: s.MessageType, idempotencyKey: cmp.Or(s.IdempotencyKey, id), payload: string(value),
	})
}
