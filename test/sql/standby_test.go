//go:build unix

package sql_test

import (
	"context"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/sqltx"
)

// The server waits for a standby that does not exist. A cancelled commit is then visible, but not durable (sqltx/S4).
func TestReceipt_WaitsForTheSynchronousStandby(t *testing.T) {
	postgres.require(t)
	b := &bank{database: postgres, pool: postgres.connect(t, startCluster(t).url.String())}
	b.createAccount(t)
	requireStandby := func(name string) {
		exec(t, b.pool, "alter system set synchronous_standby_names = '"+name+"'")
		exec(t, b.pool, "select pg_reload_conf()")
	}
	requireStandby("absent")
	for waits := false; !waits; { // the checkpointer applies the setting a little later
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		_, _ = b.pool.ExecContext(ctx, "create table probe (); drop table probe")
		waits = ctx.Err() != nil
		cancel()
	}
	for attempt := range 2 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, err := invoke(ctx, b.pool, sqltx.PostgreSQL, attemptOf("a", attempt+1), b.deposit)
		if cancel(); err == nil || oneeffect.ClassOf(err) == oneeffect.ClassPermanent {
			t.Fatalf("attempt %d without the standby: got %v, want that it waits", attempt+1, err)
		}
	}
	requireStandby("")
	for err := errInjected; err != nil && t.Context().Err() == nil; {
		_, err = invoke(t.Context(), b.pool, sqltx.PostgreSQL, attemptOf("a", 3), b.deposit)
	}
	b.want(t, 10, 1)
}
