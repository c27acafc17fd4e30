package sql_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

func TestReceipts_AreDeletedAfter28Days(t *testing.T) {
	const day = 24 * time.Hour
	eachDatabase(t, func(t *testing.T, d database) {
		d.runBank(t, handleDeposits(), func(t *testing.T, b *bank, sys *oneeffecttest.System) {
			wantValue(t, sys.Wait(sys.Submit("deposit", 10)), "10")
			// Copy the receipt, so that one batch is not enough.
			exec(t, b.pool, `with recursive n (i) as (select 1 union all select i + 1 from n where i < 2500)
				insert into oneeffect_receipts (key_hash, result, created_at) select 'copy ' || i, result, created_at from n, oneeffect_receipts`)
			for _, c := range []struct {
				wait time.Duration
				left int
			}{{27*day + 20*time.Hour, 2501}, {8 * time.Hour, 0}} {
				sys.Advance(c.wait)
				time.Sleep(time.Second) // the worker has just started again
				if left := queryInt(t, b.pool, "select count(*) from oneeffect_receipts"); left != c.left {
					t.Errorf("at %v, %d receipts are left, want %d", time.Now(), left, c.left)
				}
			}
		})
	})
}

// A key that is used again after -forget must not find the receipts of its earlier task.
func TestReceipts_WorkerRejectsAShorterForget(t *testing.T) {
	inDepot(t, func(p *depot) {
		forgetting := func(d time.Duration) *replica {
			return p.replica("worker", func(c *oneeffect.Config) { c.Keep, c.Forget = 25*aDay, d })
		}
		ctx, cancel := context.WithTimeout(p.Context(), time.Second)
		defer cancel()
		if err := forgetting(27 * aDay).Run(ctx); err == nil || !strings.Contains(err.Error(), "Config.Forget") {
			p.t.Errorf("with -forget of 27 days, Run returns %v", err)
		}
		p.run(forgetting(28 * aDay))
		p.start("ship", "1", "first")
		p.pass(time.Second)
		p.want("first", 0)
	})
}
