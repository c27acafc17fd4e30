package sql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
)

// fault is what happens to a statement, or to "begin", "commit" or "rollback".
type fault int

const (
	noFault      fault = iota
	requestLost        // the database never gets it, and the connection stays open, with its transaction
	responseLost       // the database carries it out, and the caller gets an error
	cut                // the connection closes before the database gets it
)

var errInjected = errors.New("injected fault")

// faultyDriver wraps a real driver. It records every statement, and injects the faults that its rule returns.
type faultyDriver struct {
	inner  driver.Driver
	source string

	mu   sync.Mutex
	rule func(statement string) fault
	sent []string
}

// connectFaulty is like connect, with a driver that injects faults.
func (d database) connectFaulty(t testing.TB, source string) (*sql.DB, *faultyDriver) {
	t.Helper()
	f := &faultyDriver{inner: d.connect(t, source).Driver(), source: source}
	pool := sql.OpenDB(f)
	t.Cleanup(func() { _ = pool.Close() })
	return pool, f
}

// inject replaces the rule, which runs under a lock, and may be nil.
func (f *faultyDriver) inject(rule func(statement string) fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rule = rule
}

// failCommit gives the next commit a fault. If thenDown is set, every later statement on the receipts fails.
func (f *faultyDriver) failCommit(how fault, thenDown bool) {
	fired := false
	f.inject(func(statement string) fault {
		switch {
		case !fired && statement == "commit":
			fired = true
			return how
		case fired && thenDown && strings.Contains(statement, "oneeffect_receipts"):
			return cut
		}
		return noFault
	})
}

// statements returns what was sent since the last call.
func (f *faultyDriver) statements() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	sent := slices.Clone(f.sent)
	f.sent = nil
	return sent
}

func (f *faultyDriver) Driver() driver.Driver { return f.inner }

func (f *faultyDriver) Connect(context.Context) (driver.Conn, error) {
	conn, err := f.inner.Open(f.source)
	if err != nil {
		return nil, err
	}
	return &faultyConn{realConn: conn.(realConn), driver: f}, nil
}

// realConn is what the connections of both drivers implement.
type realConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
	driver.SessionResetter
}

type faultyConn struct {
	realConn
	driver *faultyDriver
	closed bool
}

func (c *faultyConn) send(statement string, do func() error) error {
	if c.closed {
		return errInjected
	}
	f, how := c.driver, noFault
	f.mu.Lock()
	if f.sent = append(f.sent, statement); f.rule != nil {
		how = f.rule(unqualified(statement))
	}
	f.mu.Unlock()
	switch how {
	case noFault:
		return do()
	case responseLost:
		_ = do()
	case cut:
		_ = c.Close()
	}
	return errInjected
}

func (c *faultyConn) Close() error {
	if c.closed {
		return nil
	}
	c.closed = true
	return c.realConn.Close()
}

func (c *faultyConn) IsValid() bool { return !c.closed }

func (c *faultyConn) ExecContext(ctx context.Context, statement string, args []driver.NamedValue) (result driver.Result, err error) {
	err = c.send(statement, func() (err error) { result, err = c.realConn.ExecContext(ctx, statement, args); return err })
	return result, err
}

func (c *faultyConn) QueryContext(ctx context.Context, statement string, args []driver.NamedValue) (rows driver.Rows, err error) {
	err = c.send(statement, func() (err error) { rows, err = c.realConn.QueryContext(ctx, statement, args); return err })
	return rows, err
}

func (c *faultyConn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	tx := faultyTx{conn: c}
	err := c.send("begin", func() (err error) { tx.inner, err = c.realConn.BeginTx(ctx, options); return err })
	return tx, err
}

type faultyTx struct {
	conn  *faultyConn
	inner driver.Tx
}

func (tx faultyTx) Commit() error   { return tx.conn.send("commit", tx.inner.Commit) }
func (tx faultyTx) Rollback() error { return tx.conn.send("rollback", tx.inner.Rollback) }
