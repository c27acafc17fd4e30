package probe

import (
	"regexp"
	"strings"
	"testing"

	"oneeffect/test/evidence"
)

// A record's descriptions are derived from the observations, even if those are unexpected.
func TestRecord_DescribesObservedState(t *testing.T) {
	c := evidence.Cases()[0]
	r := evidence.ReceiptSeen{Key: c.EventKey, Digest: "d", Outcome: "applied", Version: 10, Delivery: "delivery-A"}
	with := func(version, stock int64, receipts ...evidence.ReceiptSeen) evidence.State {
		return evidence.State{Version: version, Stock: stock, Receipts: receipts}
	}
	for _, row := range []struct {
		says     string
		reported evidence.Class
		states   []evidence.State
		want     []string // regular expressions
	}{
		{"applied", evidence.Applied, []evidence.State{with(9, 100), with(10, 97, r)},
			[]string{"none → applied.*10.*delivery-A", "100.*97.*1 times -3", "not a duplicate", "in order.*10.*9"}},
		{"again", evidence.Duplicate, []evidence.State{with(10, 97, r), with(10, 97, r)},
			[]string{"none.*stays 97", "(?m)^a duplicate.*delivery-A", "not evaluated"}},
		{"stale", evidence.Stale, []evidence.State{with(11, 97), with(11, 97, r)},
			[]string{"stale.*10.*11", "not a duplicate"}},
		{"changed", evidence.Duplicate, []evidence.State{with(10, 97, r), with(10, 95, evidence.ReceiptSeen{Key: c.EventKey})},
			[]string{"97.*95", "receipt.*changed"}},
		{"gone", evidence.Duplicate, []evidence.State{with(10, 97, r), with(10, 97)}, []string{"no longer exists"}},
	} {
		f := found(c)
		f.event = evidence.Sent{EventKey: c.EventKey, Entity: c.Entity, Version: 10, Digest: "d", Delta: -3}
		f.states = row.states
		f.attempt(evidence.Attempt{Transport: "servicebus", ID: "delivery-B", Count: 1, Process: "p", Ended: "complete", Reported: row.reported})
		record := f.record()
		text := strings.Join([]string{record.ReceiptState, record.SideEffect, record.DuplicateDecision, record.OrderingDecision}, "\n")
		for _, want := range row.want {
			if !regexp.MustCompile(want).MatchString(text) {
				t.Errorf("%s: no word of %q in\n%s", row.says, want, text)
			}
		}
	}
}
