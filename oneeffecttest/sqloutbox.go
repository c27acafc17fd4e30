package oneeffecttest

import (
	"context"
	"sync/atomic"
	"time"

	"oneeffect/internal/wiring/workersvc"
)

// rowCheck is how often the system checks for unsent rows while it has some, because a row's deletion is no emulator
// event. It is also the timeout of that check, which waits if the pool has no free connection.
const rowCheck = time.Second

// sqlOutboxes are the databases that the workers have from package sqltx.
type sqlOutboxes struct {
	newest     atomic.Pointer[[]workersvc.SQLOutbox] // those of the worker that started last; nil if no worker has any
	stopVictim atomic.Pointer[context.CancelFunc]
}

// watch records a worker's outboxes, and lets System.isolateVictim stop them.
func (b *sqlOutboxes) watch(c *workersvc.Config) {
	own := c.SQLOutboxes
	if len(own) == 0 {
		return
	}
	b.newest.Store(&own)
	if c.ID != victim {
		return
	}
	alive, crash := context.WithCancel(context.Background())
	b.stopVictim.Store(&crash)
	c.SQLOutboxes = nil
	for _, o := range own {
		c.SQLOutboxes = append(c.SQLOutboxes, workersvc.SQLOutbox{Run: func(ctx context.Context, w workersvc.SQLWorker) {
			ctx, cancel := context.WithCancel(ctx)
			defer context.AfterFunc(alive, cancel)()
			o.Run(ctx, w)
		}})
	}
}

// isolateVictim cuts the victim off from the emulators. It can still reach its databases, so its outboxes are stopped:
// they would keep leasing rows that they cannot send.
func (s *System) isolateVictim() {
	s.hub.Isolate(victim)
	if stop := s.sql.stopVictim.Load(); stop != nil {
		(*stop)()
	}
}

// unsentRows describes the rows that the workers will still try to send. A table that cannot be read counts as a failed
// row that is due. The workers log the cause.
func (s *System) unsentRows() (all workersvc.SQLBacklog) {
	outboxes := s.sql.newest.Load()
	if outboxes == nil {
		return all
	}
	ctx, cancel := context.WithTimeout(s.ctx, rowCheck)
	defer cancel()
	for _, o := range *outboxes {
		b, err := o.Backlog(ctx)
		if err != nil {
			b = workersvc.SQLBacklog{Rows: 1}
		}
		if b.Rows > 0 && (all.Rows == 0 || b.Due.Before(all.Due)) {
			all.Due = b.Due
		}
		all.Rows, all.Fresh = all.Rows+b.Rows, all.Fresh+b.Fresh
	}
	return all
}
