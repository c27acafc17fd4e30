package sim

import "oneeffect/emulator/control"

// stockSeen is the state of one SKU so far in the simulation.
type stockSeen struct {
	item     *document
	receipts map[string]*document // the SKU's receipts, by event key
}

func (i *inspection) stockOf(sku string) *stockSeen {
	s, ok := i.stock[sku]
	if !ok {
		s = &stockSeen{receipts: map[string]*document{}}
		i.stock[sku] = s
	}
	return s
}

// inventory checks a Cosmos DB batch that writes a stock event's receipt and its inventory item.
func (i *inspection) inventory(c *commit) {
	var item, receipt *document
	for _, v := range c.versions {
		switch {
		case v.doc == nil:
			i.violate("R1", "%s was deleted", v.id)
			return
		case v.id == "item":
			item = v.doc
		default:
			receipt = v.doc
		}
	}
	if receipt == nil {
		i.violate("R2", "an item is written without a receipt")
		return
	}
	s := i.stockOf(receipt.SKU)
	if _, exists := s.receipts[receipt.Key]; exists {
		i.violate("R1", "the receipt of %s is written again", receipt.Key)
	}
	s.receipts[receipt.Key] = receipt
	i.exercise("R1")
	var previous document
	if s.item != nil {
		previous = *s.item
	}
	if item == nil {
		i.exercise("R3")
		if receipt.Outcome != "stale" || receipt.Version > previous.Version {
			i.violate("R3", "version %d of %s is %s alone, and its item is at version %d", receipt.Version, receipt.SKU, receipt.Outcome, previous.Version)
		}
		return
	}
	i.exercise("R2")
	s.item = item
	if receipt.Outcome != "applied" || receipt.Version != item.Version {
		i.violate("R2", "%s comes to version %d with a receipt that says %s of version %d", item.SKU, item.Version, receipt.Outcome, receipt.Version)
	}
	if item.Version <= previous.Version {
		i.violate("R3", "%s comes to version %d from %d", item.SKU, item.Version, previous.Version)
	}
	event := i.eventOf(receipt.Key)
	want := previous.Stock - event.Quantity
	if event.Count {
		want = event.Quantity
	}
	if item.Stock != want && !i.contested(receipt.Key) {
		i.violate("R4", "%s has %d after %s, want %d", item.SKU, item.Stock, receipt.Key, want)
	}
	switch {
	case previous.Version == 0 && !event.Count && item.Version != 1:
		i.violate("R8", "%s begins with version %d of a reservation", item.SKU, item.Version)
	case previous.Version > 0 && receipt.Gap != item.Version-previous.Version-1:
		i.violate("R8", "%s comes to version %d from %d, and its receipt says a gap of %d", item.SKU, item.Version, previous.Version, receipt.Gap)
	case receipt.Gap > 0:
		i.exercise("R8")
	}
}

func (i *inspection) eventOf(key string) stockPlan {
	for _, e := range planned[stockEvents](&i.h.plan).Events {
		if e.Key == key {
			return e
		}
	}
	return stockPlan{}
}

// contested reports whether two planned events have this key but different quantities. Either may arrive first.
func (i *inspection) contested(key string) bool {
	first := i.eventOf(key)
	for _, e := range planned[stockEvents](&i.h.plan).Events {
		if e.Key == key && e.Quantity != first.Quantity {
			return true
		}
	}
	return false
}

func (i *inspection) eventOfMessage(transport string) *stockPlan {
	for n, e := range planned[stockEvents](&i.h.plan).Events {
		if e.Transport == transport {
			return &planned[stockEvents](&i.h.plan).Events[n]
		}
	}
	return nil
}

// stockSettled checks that no message is completed before its receipt is stored.
func (i *inspection) stockSettled(e *control.Event) {
	event := i.eventOfMessage(e.Key)
	if event == nil {
		return
	}
	receipt := i.stockOf(event.SKU).receipts[event.Key]
	switch e.Disposition {
	case "completed":
		i.exercise("P1")
		if receipt == nil {
			i.violate("P1", "%s is completed, and there is no receipt of %s", e.Key, event.Key)
			return
		}
		if receipt.Version != event.Version {
			i.violate("R5", "%s is completed as version %d, its receipt is of version %d", e.Key, event.Version, receipt.Version)
		}
		if !event.Count && receipt.Delta != -event.Quantity {
			i.violate("R5", "%s of quantity %d is completed, and its receipt says %d", e.Key, event.Quantity, receipt.Delta)
		}
		if e.Delivery > 1 {
			i.exercise("R6")
		}
	case "abandoned":
		i.exercise("P3")
	}
}

// stockDead checks that a dead-lettered event has changed nothing.
func (i *inspection) stockDead(e *control.Event) {
	event := i.eventOfMessage(e.Key)
	if event == nil {
		return
	}
	receipt := i.stockOf(event.SKU).receipts[event.Key]
	i.exercise("P2")
	if e.Reason == "UnknownItem" {
		i.exercise("P3")
	}
	switch {
	case e.Reason == "ReceiptConflict":
		i.exercise("R5")
		if receipt == nil || !i.contested(event.Key) || !event.Count && receipt.Delta == -event.Quantity {
			i.violate("R5", "%s is dead-lettered as a conflict, and its receipt is %+v", e.Key, receipt)
		}
	case e.Reason == "UnknownItem" && i.now.at.Sub(i.events.seen[e.Entity+" "+e.Key]) < 5*second:
		i.violate("P3", "%s is dead-lettered as unknown, without waiting for the opening count of %s", e.Key, event.SKU)
	case e.Reason == "UnknownItem" && receipt != nil:
		i.violate("P2", "%s is dead-lettered as unknown, and it has a receipt", e.Key)
	}
}

// checkFinalStock checks that each SKU's stock equals its last stock count plus the changes in all later receipts.
func (i *inspection) checkFinalStock() {
	for sku, s := range i.stock {
		switch {
		case len(s.receipts) == 0:
			continue
		case s.item == nil:
			i.violate("R2", "%s has receipts and no item", sku)
			continue
		}
		i.exercise("R4")
		var counted int64
		want := int64(0)
		for key, r := range s.receipts {
			if e := i.eventOf(key); e.Count && r.Outcome == "applied" && r.Version > counted {
				counted, want = r.Version, e.Quantity
			}
		}
		for _, r := range s.receipts {
			if r.Outcome == "applied" && r.Version > counted {
				want += r.Delta
			}
		}
		if s.item.Stock != want {
			i.violate("R4", "%s has %d, and its receipts make %d", sku, s.item.Stock, want)
		}
	}
}
