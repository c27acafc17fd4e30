package executions

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/apiclient"
)

// MaxKey is the API's limit for an idempotency key, in bytes.
const MaxKey = 256

// ErrNoSuchKey is wrapped by the error for a key under which nothing was submitted.
var ErrNoSuchKey = errors.New("no execution has the key")

// at makes a request for the execution that ref names. It tries what a person has typed as an id, and then as a key.
func at[T any](ctx context.Context, s *Source, ref tasks.Ref, request func(id string) (T, error)) (response T, asID error) {
	if ref.ID != "" {
		return request(ref.ID)
	}
	if asID = tasks.Invalid.Of(message.CheckExecutionID(ref.Key)); asID == nil && ref.Search {
		if response, asID = request(ref.Key); tasks.KindOf(asID) != tasks.NotFound {
			return response, asID
		}
	} else if ref.Key == "" || len(ref.Key) > MaxKey {
		return response, asID
	}
	id, asKey := s.idOfKey(ctx, ref.Key)
	switch kind := tasks.KindOf(asKey); {
	case asKey == nil:
		return request(id)
	case !ref.Search, kind == tasks.Ambiguous, errors.Is(asKey, apiclient.ErrUnavailable), kind == tasks.NotFound && tasks.KindOf(asID) != tasks.NotFound:
		return response, asKey
	case kind == tasks.NotPermitted:
		return response, kind.Errorf("no execution has the id %q, and a search by key requires the role read", ref.Key)
	}
	return response, asID
}

// idOfKey returns the id of the execution that has the idempotency key. Exactly one must have it.
func (s *Source) idOfKey(ctx context.Context, key string) (string, error) {
	switch ids, err := s.idsOfKey(ctx, key); {
	case err != nil:
		return "", err
	case len(ids) == 0:
		return "", tasks.NotFound.Errorf("%w %q", ErrNoSuchKey, key)
	case len(ids) > 1:
		return "", tasks.Error{Kind: tasks.Ambiguous, Err: fmt.Errorf("several executions have the key %q: %s", key, tasks.SomeOf(ids)), IDs: ids}
	default:
		return ids[0], nil
	}
}

// idsOfKey returns the executions that were submitted under a key, without their children.
func (s *Source) idsOfKey(ctx context.Context, key string) (ids []string, _ error) {
	query := url.Values{"key": {key}, "limit": {strconv.Itoa(pageSize)}}
	page, err := get[tasks.ExecutionPage](ctx, s.Conn, "/v1/executions?"+query.Encode())
	for _, row := range page.Executions {
		if !slices.ContainsFunc(page.Executions, func(parent tasks.ExecutionRow) bool {
			return parent.Type == tasks.TypeFanOut && strings.HasPrefix(row.ExecutionID, parent.ExecutionID+":")
		}) {
			ids = append(ids, row.ExecutionID)
		}
	}
	return ids, err
}

// mentionKey warns if a person has typed an execution's id that is also the idempotency key of others.
func (s *Source) mentionKey(ctx context.Context, ref tasks.Ref, found tasks.Task) {
	if !ref.Search || found.ExecutionID != ref.Key {
		return
	}
	ids, _ := s.idsOfKey(ctx, ref.Key) // an error only loses the warning
	if ids = slices.DeleteFunc(ids, func(id string) bool { return id == ref.Key }); len(ids) > 0 {
		s.warn(fmt.Sprintf("this is the execution with the id %s, which is also the key of %s", ref.Key, tasks.SomeOf(ids)))
	}
}
