package api

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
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

var keyEscapes = strings.NewReplacer(`\"`, `"`, `\\`, `\`)

// unquoteKey returns the value of a key that is written as a quoted string.
func unquoteKey(key string) string {
	if len(key) < 3 || key[0] != '"' || key[len(key)-1] != '"' {
		return key
	}
	return keyEscapes.Replace(key[1 : len(key)-1])
}

// idForKey derives an execution ID from the caller and the idempotency key. Repeated requests thus get the same ID, and
// only one of them can create the execution (orchestrator/O1). Without a key the ID is random.
//
// Quotes around the key are ignored. An execution of database format 1 has the ID that was derived with the quotes, so
// that ID is returned if it exists.
func (srv *Server) idForKey(ctx context.Context, key string) (string, error) {
	if key == "" {
		return rand.Text(), nil
	}
	caller := PrincipalOf(ctx).Name
	literal, bare := execution.IDForKey(caller, key), unquoteKey(key)
	if bare == key {
		return literal, nil
	}
	if _, err := srv.Orchestrator.Store.LoadLatest(ctx, literal); !errors.Is(err, message.ErrNotFound) {
		return literal, err
	}
	return execution.IDForKey(caller, bare), nil
}

// firstUsedKey returns the first of the given keys under which the API caller has submitted an execution, or "".
func (srv *Server) firstUsedKey(ctx context.Context, keys []string) (string, error) {
	for _, key := range keys {
		id, err := srv.idForKey(ctx, key)
		if err != nil {
			return "", err
		}
		switch _, err := srv.Orchestrator.Store.LoadState(ctx, id); {
		case err == nil:
			return key, nil
		case !errors.Is(err, message.ErrNotFound):
			return "", err
		}
	}
	return "", nil
}
