package library_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
)

// workAs runs a worker with the named handlers, until stop is called. Each records its name and payload.
func (o *office) workAs(id string, handlers []string, changes ...func(*oneeffect.Config)) (_ *oneeffect.Worker, stop func()) {
	w := o.bare(id, changes...)
	for _, name := range handlers {
		oneeffect.Handle(w, name, oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[string]) (string, error) {
			return o.act(name + ":" + t.Payload)
		})
	}
	stop = o.Go(w.Run)
	o.pass(time.Second)
	return w, stop
}

func TestStart_ReadsOwnAndRecordedTypesAtOnce(t *testing.T) {
	var handlers []string
	for i := range 30 {
		handlers = append(handlers, fmt.Sprint("h", i))
	}
	for _, recorded := range []int{0, 20} {
		inOffice(t, func(o *office) {
			w, _ := o.workAs("worker", handlers)
			for _, name := range handlers[:recorded] {
				o.produce(&azservicebus.Message{MessageID: &name, Subject: &name, Body: []byte(`"a"`)})
			}
			o.pass(2 * time.Minute)
			o.start(w, oneeffect.Start{Type: "h29", Key: "first", Payload: "a"})
			o.pass(time.Second)

			const latency = 100 * time.Millisecond
			o.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Do: "delay", Delay: control.Duration(latency)})
			began := time.Now()
			o.start(w, oneeffect.Start{Type: "h29", Key: "7", Payload: "a"})
			if rounds := time.Since(began) / latency; rounds != 2 {
				o.t.Errorf("%d recorded types: %d rounds, want one of reads and the create", recorded, rounds)
			}
			for i, name := range handlers[:29] {
				reads := o.countEvents(func(e control.Event) bool {
					return e.Service == "cosmos" && e.Operation == "read" && e.Key == decoder.ClaimID("in", name, "7")
				})
				if (reads > 0) != (i < recorded) {
					o.t.Errorf("%d recorded types: %d reads under the type %s", recorded, reads, name)
				}
			}
		})
	}
}

// The server has last read the recorded types before the workers recorded that of the task.
func TestStart_FindsAFormerTaskOfANewlyRecordedType(t *testing.T) {
	inOffice(t, func(o *office) {
		_, stop := o.work("before", func(c *oneeffect.Config) { c.Type = "ship" })
		api := o.bare("api")
		disconnect, err := api.Connect()
		o.Must(err)
		o.wait(api, o.start(api, oneeffect.Start{Type: "ship", MessageType: "Gift", Key: "1", Payload: "a"}))
		o.produce(&azservicebus.Message{MessageID: new("2"), Subject: new("OrderPlaced"), Body: []byte(`"b"`)})
		stop()
		o.allowUntyped()
		o.work("after", func(c *oneeffect.Config) { c.Type, c.TypeFrom = "ship", decoder.NoType })
		o.start(api, shipment("2", "b"))
		o.start(api, oneeffect.Start{Type: "ship", MessageType: "Gift", Key: "1", Payload: "a"})
		o.pass(time.Minute)
		o.wantCalls("a b")
		o.Must(disconnect(o.Context()))
	})
}
