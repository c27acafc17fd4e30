package servicebus

// Finishing implements [message.Waiter]. It frees the slot, so that receiving and starting
// the next message overlap with this one's last two round trips. A session keeps its
// slot, because its next message must wait for the settlement.
func (d *lockedMessage) Finishing() {
	if d.session == nil && !d.finishing && d.pump.slots.finish() {
		d.finishing = true
		<-d.pump.running
	}
}

// reoccupy takes back the slot that Finishing freed, after the handler has returned.
func (d *lockedMessage) reoccupy() {
	if d.finishing {
		d.finishing = false
		d.pump.slots.unfinish()
	}
}
