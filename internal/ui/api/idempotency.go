package api

import (
	"fmt"
	"net/http"
)

// maxKey limits the length of an idempotency key.
const maxKey = 256

// idempotencyKey returns the request's Idempotency-Key header, or "".
func idempotencyKey(r *http.Request) (string, error) {
	keys := r.Header.Values("Idempotency-Key")
	switch {
	case len(keys) == 0:
		return "", nil
	case len(keys) > 1:
		return "", problem{InvalidRequest, "the request has several Idempotency-Key headers: send one"}
	case keys[0] == "" || len(keys[0]) > maxKey:
		return "", problem{InvalidRequest, fmt.Sprintf("the Idempotency-Key has %d characters: use 1 to %d", len(keys[0]), maxKey)}
	}
	return keys[0], nil
}
