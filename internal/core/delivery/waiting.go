package delivery

// Waiting is a message that waits in a queue or subscription. Its Count is that of its next delivery.
type Waiting struct {
	Delivery
	Deferred  bool  // a consumer has set it aside, so no worker receives it
	Scheduled bool  // it is not due yet
	BodyErr   error // why its body cannot be read
}
