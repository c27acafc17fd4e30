package cli

import "oneeffect/internal/azure/servicebus"

// addOrder reports an entity that cannot keep the order that a handler of its workers requires.
func (d *deployment) addOrder(w sourceWorkers, name string, e servicebus.Entity) {
	if cause := e.CheckOrder(); cause != nil && w.Fleet.Orders(w.Entity()) {
		d.findings = append(d.findings, finding{name, stateBroken, "a handler is ordered, but its tasks can run out of order", plain(cause.Error())})
	}
}
