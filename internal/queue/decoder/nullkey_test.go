package decoder

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"
)

const topUpKey = `"\(.body.account)-\(.body.topUpId)"`

// topUp returns a producer's message without an id for its top-up.
func topUp(p properties) delivery.Delivery {
	d := newDelivery(`{"account":"secret","topUpId":null}`, "", p)
	d.MessageID = d.OriginalID
	return d
}

func TestNullKey_WarnsOnceAMinuteAndKeepsTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := consumer(t, Options{Format: FormatJSON, Key: topUpKey}, "Placed")
		c.Log = slog.New(slog.NewTextHandler(&log, nil))
		for range 3 {
			if task, err := c.Decode(t.Context(), topUp(nil)); err != nil || task.BusinessKey != "secret-null" {
				t.Errorf("got the key %q, %v", task.BusinessKey, err)
			}
			time.Sleep(40 * time.Second)
		}
		if got := log.String(); strings.Count(got, "path=.body.topUpId") != 2 || strings.Contains(got, "secret") {
			t.Errorf("want two warnings that name the path and quote no data, got %s", got)
		}
	})
}

func TestStrictKey_RejectsOnlyWhatNoWorkerHasAccepted(t *testing.T) {
	id := ClaimID("", "Placed", "secret-null")
	for name, c := range map[string]struct {
		messageID, subject string
		properties         properties
		rejected           bool
	}{
		"new message":              {"m1", "Placed", nil, true},
		"another worker's type":    {"m1", "Other", nil, true},
		"replay without a claim":   {"replay/1", "Placed", properties{delivery.PropertyReplayReason: "again"}, true},
		"scheduled retry":          {"copy/1", "Placed", nil, false},
		"wake-up":                  {"replay/1", "Placed", properties{delivery.PropertyWakeUp: delivery.NewWakeUp(1)}, false},
		"replay of a claim":        {"replay/1", "Placed", properties{delivery.PropertyReplay: id + " abc"}, false},
		"resubmitted after a fail": {"m1", "Placed", properties{delivery.PropertyClaim: id, delivery.PropertyFailedRun: id + " 1 "}, false},
	} {
		d := topUp(c.properties)
		d.MessageID, d.Subject = c.messageID, c.subject
		task, err := consumer(t, Options{Format: FormatJSON, Key: topUpKey, StrictKey: true}, "Placed").Decode(t.Context(), d)
		e, rejected := errors.AsType[*worker.DecodeError](err)
		if rejected != c.rejected || !rejected && task.ExecutionID != id {
			t.Errorf("%s: got the claim %q, %v", name, task.ExecutionID, err)
		} else if rejected && (e.DeadLetter.Reason != message.InvalidMessage || !strings.Contains(e.DeadLetter.Description, ".body.topUpId")) {
			t.Errorf("%s: got %+v, want InvalidMessage with the path", name, e.DeadLetter)
		}
	}
}

func TestStrictKey_RejectsAProjectionsEvent(t *testing.T) {
	p := Projection{Container: "balances", PartitionKeyPath: "/account", Event: func(jsontext.Value) (receipt.Event, error) {
		t.Error("the projection got the event")
		return receipt.Event{}, nil
	}}
	c := consumer(t, Options{Format: FormatJSON, Key: topUpKey, StrictKey: true, Projections: []Projection{p}})
	s := c.WithProjections(&worker.Worker{Log: slog.New(slog.DiscardHandler)}, nil)(t.Context(), topUp(nil))
	if s.Action != delivery.DeadLetter || !strings.Contains(s.Description, ".body.topUpId") {
		t.Errorf("got %+v, want a dead letter that names the path", s)
	}
}
