package workersvc

import (
	"strings"
	"testing"
	"time"
)

func TestCheckRetention_NamesTheFlag(t *testing.T) {
	const day = 24 * time.Hour
	for _, test := range []struct {
		format       string
		keep, forget time.Duration
		sql          bool
		rejected     string
	}{
		{format: "json"},
		{format: "json", forget: 30 * day, sql: true},
		{format: "json", keep: 60 * 365 * day, forget: 60 * 365 * day},
		{format: "json", keep: 23 * day, sql: true},
		{format: "json", keep: 70 * 365 * day, rejected: "-keep"},
		{format: "json", forget: 61 * 365 * day, rejected: "-forget"},
		{format: "json", forget: 29 * day, rejected: "-forget"},
		{format: "json", forget: -day, rejected: "-forget"},
		{format: "json", keep: 23 * day, forget: 27 * day, sql: true, rejected: "-forget"},
		{format: "task", forget: 30 * day, rejected: "-forget"},
	} {
		c := Defaults()
		c.Format, c.Keep, c.Forget = test.format, test.keep, test.forget
		if test.sql {
			c.SQLOutboxes = []SQLOutbox{{Receipts: 28 * day}}
		}
		if err := c.check(); (err == nil) != (test.rejected == "") || err != nil && !strings.HasPrefix(err.Error(), test.rejected) {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}
