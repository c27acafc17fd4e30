package sim

import (
	"fmt"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
)

const stocks = "an event about stock"

// stockPlan describes one inventory event that the simulation will send. Transport is its Service Bus MessageId.
type stockPlan struct {
	Transport string
	SKU       string
	Key       string
	Version   int64
	Quantity  int64 // the reserved quantity, or the whole stock if Count is set
	Count     bool
}

type stockEvents struct{ Events []stockPlan }

func init() {
	crashPoints["projector"] = []control.Match{{Service: "cosmos", Operation: "batch", Entity: "inventory"}, {Service: "servicebus", Operation: "complete"}}
	register(feature{
		name: "stock", chance: 0.18, steady: true, taskless: true, checks: []string{"R1", "R2", "R3", "R4", "R5", "R6", "R8", "P1", "P2", "P3"},
		generate: func(c *choice) {
			c.plan.Projectors = oneOf(c, 1, 1, 2, 2, 3)
			c.stock()
		},
		processes: map[string]func(*simulation, *running){"projector": func(s *simulation, r *running) { r.stop = s.projector(r.id) }},
		actions: map[string]func(*simulation, step){stocks: inBackground(func(s *simulation, st step) {
			s.publishStock(planned[stockEvents](s.plan).Events[st.N])
		})},
	})
}

// stock adds one or two SKUs, whose events may be reordered, repeated, late, conflicting or
// missing.
func (c *choice) stock() {
	for s := range 1 + c.IntN(2) {
		sku := fmt.Sprintf("sku-%d", s)
		begun := c.time(0, time.Minute)
		c.event(stockPlan{SKU: sku, Key: "inventory:" + sku + ":count:1", Version: 1, Quantity: 100, Count: true}, begun)
		at := begun
		for v := int64(2); v < 6+c.Int64N(6); v++ {
			e := stockPlan{SKU: sku, Key: fmt.Sprintf("inventory:%s:r:%d", sku, v), Version: v, Quantity: 1 + c.Int64N(5)}
			at = min(at+c.time(0, 100*second), faultPhase-time.Minute)
			c.event(e, at+c.time(0, 40*second))
			if c.IntN(3) == 0 {
				c.event(e, at+c.time(0, 2*time.Minute))
			}
			if c.IntN(6) == 0 { // another event of the same version
				other := e
				other.Key += ":other"
				c.event(other, at+c.time(0, 2*time.Minute))
			}
			if c.IntN(8) == 0 {
				e.Quantity += 10
				c.event(e, at+c.time(0, 2*time.Minute))
			}
		}
		if c.IntN(3) == 0 {
			c.event(stockPlan{SKU: sku, Key: "inventory:" + sku + ":count:2", Version: 40, Quantity: 55, Count: true}, faultPhase-time.Minute)
		}
	}
	if c.IntN(2) == 0 {
		c.event(stockPlan{SKU: "nobody", Key: "inventory:nobody:r:7", Version: 7, Quantity: 1}, c.time(0, 10*time.Minute))
	}
}

func (c *choice) event(e stockPlan, at time.Duration) {
	p := planning[stockEvents](c)
	e.Transport = fmt.Sprintf("stock-%d", len(p.Events))
	p.Events = append(p.Events, e)
	c.add(step{At: min(at, faultPhase), Kind: stocks, N: len(p.Events) - 1})
}

func (pl *player) publishStock(e stockPlan) {
	var m message.Message
	var err error
	if e.Count {
		m, err = inventory.StockCount{EventKey: e.Key, SKU: e.SKU, Version: e.Version, Stock: e.Quantity}.Message(e.Transport, time.Now())
	} else {
		m, err = inventory.Reservation{EventKey: e.Key, SKU: e.SKU, ReservationID: e.Key, Version: e.Version, Quantity: e.Quantity}.Message(e.Transport, time.Now())
	}
	pl.deliver(inventory.Topic, m, err)
}
