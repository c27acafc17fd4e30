package queues_test

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"
	"testing"
	"time"

	"oneeffect/emulator/cosmos"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

func shipAtOnce(context.Context, handler.Call) handler.Outcome {
	return handler.Outcome{Kind: handler.Applied}
}

var balances = decoder.Projection{Container: "balances", PartitionKeyPath: "/account", CreateContainer: true, Event: func(payload jsontext.Value) (receipt.Event, error) {
	var p struct {
		Account string `json:"account"`
	}
	err := json.Unmarshal(payload, &p)
	return receipt.Event{Entity: p.Account, Effect: receipt.Replace(payload)}, err
}}

func TestFind_ClaimsAndReceiptsOfEverySourceWithoutAScan(t *testing.T) {
	bus := fixture.Deployed(t)
	bus.Namespace.Queues = []broker.QueueConfig{{Name: "orders"}, {Name: "events"}, {Name: "payments"}}
	fixture.Run(t, fixture.Options{ServiceBus: bus, Cosmos: cosmos.Options{Partitions: 2}}, func(t *testing.T, f *fixture.Fixture) {
		conns := services.Open(f, "operator")
		run := func(queue string, configure func(*workersvc.Config), messages ...message.Message) {
			_, stop := services.StartWorker(f, queue, func(c *workersvc.Config, _ *process.Deps) {
				c.Queue, c.Format, c.Key, c.Type, c.HandlersFile = queue, decoder.FormatJSON, ".body.id", "ship", ""
				c.Handlers = []*handler.Handler{{Type: "ship", Steps: []handler.Step{{Call: shipAtOnce}}}}
				configure(c)
				c.Consumer = queue
				f.Deploying(queue, c.Format, c.Key, c.TypeFrom)
			})
			defer stop()
			sender, err := conns.ServiceBus.Sender(queue)
			f.Must(err)
			for i, m := range messages {
				m.ID = fmt.Sprint(i)
				f.Must(sender.Send(t.Context(), m))
			}
			time.Sleep(3 * time.Second)
		}
		order := func(subject string, id int) message.Message {
			return message.Message{Subject: subject, Body: fmt.Appendf(nil, `{"id":%d,"account":"ada"}`, id)}
		}
		run("orders", func(*workersvc.Config) {}, order("Order Placed", 5004), order("Order Amended", 5004))
		run("orders", func(c *workersvc.Config) { c.TypeFrom = decoder.NoType }, order("Other", 5004))
		run("events", func(c *workersvc.Config) { c.Format, c.Key = decoder.FormatCloudEvents, "" },
			message.Message{Body: []byte(`{"specversion":"1.0","source":"/shop","id":"5004","type":"com.shop.paid","data":{}}`)})
		payments := make([]message.Message, 50)
		for i := range payments {
			payments[i] = order("Paid", 5000+i)
		}
		run("payments", func(c *workersvc.Config) {
			c.Type, c.Handlers, c.Projections = "", nil, []decoder.Projection{balances}
		}, payments...)

		fleet, err := conns.Cosmos.Fleet(t.Context())
		f.Must(err)
		before := f.Hub.Last()
		found, err := queues.Find(t.Context(), conns.Cosmos.Finder(), fleet.Setups(), "5004")
		f.Must(err)
		var got []string
		for _, r := range found {
			got = append(got, fmt.Sprintf("%s|%s|%s|%t|%s", r.Consumer, r.Type, r.Key, r.Claim != nil, r.Entity))
		}
		slices.Sort(got)
		want := []string{"events|com.shop.paid|/shop 5004|true|", "orders|Order Amended|5004|true|", "orders|Order Placed|5004|true|", "orders||5004|true|", "payments|Paid|5004|false|ada"}
		if !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
		requests, units := 0, 0.0
		for _, e := range f.Hub.Events(before) {
			if e.Kind == "request" {
				requests, units = requests+1, units+e.Charge
			}
		}
		// Find is expected to read the recorded message types, nine possible claim ids, the key index of the consumer
		// that has -type-from, and the container's settings. It also queries each partition.
		if t.Logf("%d requests, %.1f RU", requests, units); requests != 14 || units > 18 {
			t.Errorf("the search took %d requests and %.1f RU", requests, units)
		}
	})
}
