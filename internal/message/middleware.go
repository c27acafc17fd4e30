package message

import "strings"

// NotPassedOn starts the description of a failure in which a middleware did not call the handler. The cause follows.
const NotPassedOn = "a middleware did not call next: "

// MiddlewareRejected reports whether an InvalidPayload failure came from a middleware. In that case the payload may be
// valid, despite the reason's name.
func MiddlewareRejected(reason, description string) bool {
	return reason == InvalidPayload && strings.Contains(description, NotPassedOn)
}
