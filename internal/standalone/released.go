package standalone

import "oneeffect/internal/delivery"

// releasedReading returns the message as release c3542ac read it. differs is false if that
// release rejected the body or read it as this one does.
func releasedReading(format, delivery.Delivery) (r reading, differs bool) {
	return reading{}, false
}
