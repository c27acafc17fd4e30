package library_test

import (
	"errors"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/internal/decode/decoder"
	"oneeffect/test/support/prose"
)

func seats(key string) oneeffect.Start { return oneeffect.Start{Type: "seats", Key: key, Payload: key} }

func seatsV2(key string) oneeffect.Start {
	return oneeffect.Start{Type: "seats.v2", MessageType: "seats", Key: key, Payload: key}
}

// wantStartError checks that a start fails, whether it is rejected, and the cause that it names.
func (o *office) wantStartError(w *oneeffect.Worker, s oneeffect.Start, rejected bool, cause string) {
	o.t.Helper()
	_, err := w.Start(o.Context(), s)
	if err == nil || errors.Is(err, oneeffect.ErrStartRejected) != rejected || !prose.Names(err.Error(), cause) {
		o.t.Errorf("%+v: got %v; want rejected=%t and %q", s, err, rejected, cause)
	}
}

func TestStart_HasOneEffectAcrossARenameAndItsRollback(t *testing.T) {
	for _, typeFrom := range []string{"", ".subject", decoder.NoType} {
		inOffice(t, func(o *office) {
			api, stop := o.bare("api"), func() {}
			deploy := func(id string, handlers ...string) (w *oneeffect.Worker) {
				stop()
				w, stop = o.workAs(id, handlers, func(c *oneeffect.Config) {
					if c.TypeFrom = typeFrom; typeFrom == decoder.NoType {
						c.Type = handlers[0]
					}
				})
				return w
			}
			deploy("old", "seats")
			first := o.start(api, seats("a"))
			o.wait(api, first)
			deploy("both", "seats", "seats.v2")
			o.wait(api, o.start(api, seatsV2("b")))

			for _, handler := range []string{"seats.v2", "seats"} {
				for _, w := range []*oneeffect.Worker{deploy(handler, handler), api} {
					if o.start(w, seatsV2("a")) != first || o.start(w, seats("a")) != first {
						o.t.Errorf("-type-from %q: a repeat is another task than %+v", typeFrom, first)
					}
					o.wantState(w, o.start(w, seatsV2("b")), "COMPLETED")
					o.wantStartError(w, seats("b"), true, "seats.v2")
					changed := seatsV2("a")
					changed.Payload = "other"
					o.wantStartError(w, changed, true, "another payload")
				}
			}
			o.wantStartError(api, seatsV2("c"), true, "no worker & seats.v2")
			o.pass(time.Minute)
			if o.wantCalls("seats:a seats.v2:b"); o.startsSent() != 2 {
				o.t.Errorf("-type-from %q: %d messages, want 2", typeFrom, o.startsSent())
			}
		})
	}
}

// Only the handler that has a task continues it, so a repeat does not replace its lost message (claim/C42).
func TestStart_RepeatAcrossARenameSendsNothing(t *testing.T) {
	inOffice(t, func(o *office) {
		_, stop := o.workAs("old", []string{"seats"})
		stop()
		api := o.bare("api")
		o.start(api, seats("a"))
		o.loseMessage()
		o.workAs("new", []string{"seats.v2"})
		o.pass(20 * time.Minute)
		o.start(api, seatsV2("a"))
		if o.start(api, seats("a")); o.startsSent() != 1 {
			o.t.Fatalf("%d messages, want only the lost one", o.startsSent())
		}
		o.workAs("both", []string{"seats", "seats.v2"})
		o.wait(api, o.start(api, seats("a")))
		o.wantCalls("seats:a")
	})
}

func TestStart_NeedsAWorkerOnItsRetryQueue(t *testing.T) {
	inOffice(t, func(o *office) {
		retries := func(c *oneeffect.Config) { c.RetryQueue = "retry" }
		o.work("without")
		api := o.bare("api", retries)
		if o.wantStartError(api, shipment("7", "a"), false, "retry & RetryQueue"); o.startsSent() > 0 {
			o.t.Error("a message was sent")
		}
		o.work("with", retries)
		o.wait(api, o.start(api, shipment("7", "a")))
		o.wantCalls("a")
	})
}

// The server has no -type or -type-from, which it otherwise takes from the registration.
func TestStart_WakesAWorkerAfterAQuietMonth(t *testing.T) {
	for name, typing := range map[string]func(*oneeffect.Config){
		"default":        asDeployed,
		"type":           func(c *oneeffect.Config) { c.Type = "ship" },
		"type-from none": func(c *oneeffect.Config) { c.Type, c.TypeFrom = "ship", decoder.NoType },
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				_, stop := o.work("before", typing)
				o.produce(&azservicebus.Message{MessageID: new("1"), Subject: new(map[string]string{"default": "ship", "type-from none": "Placed"}[name]), Body: []byte(`"a"`)})
				stop()
				o.pass(31 * 24 * time.Hour)
				api := o.bare("api")
				for range 2 {
					o.wantStartError(api, shipment("7", "b"), false, "registered")
				}
				o.work("woken", typing)
				o.wantCalls("a b")
				o.wantState(api, o.start(api, shipment("7", "b")), "COMPLETED")
				o.pass(time.Minute)
				o.wantCalls("a b")
			})
		})
	}
}

// Workers of another consumer would run the message, and the caller would never find its task.
func TestStart_WakesNoOtherConsumer(t *testing.T) {
	inOffice(t, func(o *office) {
		o.work("worker")
		api := o.bare("api", func(c *oneeffect.Config) { c.Consumer = "other" })
		if o.wantStartError(api, shipment("7", "a"), false, "other & registered"); o.startsSent() > 0 {
			o.t.Error("a message was sent")
		}
	})
}

func TestStart_WarnsOnceOfAKeyWithoutASource(t *testing.T) {
	inOffice(t, func(o *office) {
		w, _ := o.work("worker", func(c *oneeffect.Config) { c.Format, c.Key = oneeffect.FormatCloudEvents, "" })
		for i, key := range []string{"/shop 1", "2", "3"} {
			o.wait(w, o.start(w, shipment(key, "a")))
			if got := o.Log.Count("WARN", "ship", "source or topic"); got != min(i, 1) {
				o.t.Errorf("%d warnings after the key %q, want %d", got, key, min(i, 1))
			}
		}
		o.wantCalls("a a a")
	})
}

// A new default message type is rejected if it is another version of a recorded one. A stated type is then the default's too.
func TestStart_UnderAnotherVersionMustStateItsMessageType(t *testing.T) {
	for _, c := range []struct {
		old, next string
		produced  bool // a producer's message has recorded the old type
		rejected  bool
	}{
		{"seats", "seats.v2", false, true}, {"seats", "seats.v2", true, true}, {"seats.v2", "seats", false, true}, {"seats-v2", "seats_V3.1", false, true},
		{"seats", "seatsV2", false, true}, {"ipv4", "ipv6", false, false}, {"tax.2026", "tax.2027", false, false}, {"seats", "rooms.v2", false, false},
	} {
		inOffice(t, func(o *office) {
			w, _ := o.workAs("worker", []string{c.old, c.next})
			if c.produced {
				o.produce(&azservicebus.Message{MessageID: new("a"), Subject: &c.old, Body: []byte(`"a"`)})
			} else {
				o.start(w, oneeffect.Start{Type: c.old, Key: "a", Payload: "a"})
			}
			o.pass(time.Minute)
			if c.rejected {
				o.wantStartError(w, oneeffect.Start{Type: c.next, Key: "a", Payload: "a"}, true, `Start.MessageType & --message-type & "`+c.old+`"`)
				o.start(w, oneeffect.Start{Type: c.next, MessageType: c.next, Key: "b", Payload: "b"})
			}
			o.start(w, oneeffect.Start{Type: c.next, Key: "b", Payload: "b"})
			o.pass(time.Second)
			o.start(w, oneeffect.Start{Type: c.next, Key: "c", Payload: "c"})
			o.pass(time.Second)
			o.wantCalls(c.old + ":a " + c.next + ":b " + c.next + ":c")
		})
	}
}
