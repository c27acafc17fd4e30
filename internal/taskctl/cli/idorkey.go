package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"oneeffect/client"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/taskctl/command"
)

// maxCandidates limits how many execution ids an error or warning lists.
const maxCandidates = 10

// byIDOrKey makes an API request for an execution that the operator has named by its id or its idempotency key.
// It first tries the text as an id. If no execution has that id, it repeats the request for the only execution
// with that key.
func byIDOrKey[T any](ctx context.Context, a *app, text string, request func(id string) (T, error)) (response T, err error) {
	if err = checkID(text); err == nil {
		if response, err = request(text); !errors.Is(err, client.ErrNotFound) {
			return response, err
		}
	} else if text == "" || len(text) > maxKey {
		return response, err
	}
	id, keyErr := a.idOfKey(ctx, text)
	_, several := errors.AsType[ambiguousKey](keyErr)
	rejection, _ := errors.AsType[*client.Error](keyErr)
	switch {
	case keyErr == nil:
		return request(id)
	case rejection != nil && rejection.Status == http.StatusForbidden:
		return response, command.Failed(fmt.Errorf("no execution has the id %q, and a search by key requires the role read", text), "pass the execution's id, or use a token that has that role")
	case several, errors.Is(keyErr, client.ErrUnavailable), errors.Is(keyErr, errNoSuchKey) && !errors.Is(err, client.ErrNotFound):
		return response, keyErr
	}
	// The search by key found nothing or failed, perhaps because the orchestrator is too old to support it. Return the
	// error from trying the text as an id.
	return response, err
}

var errNoSuchKey = errors.New("no execution has the key")

// ambiguousKey is the error for a key that matches several executions.
type ambiguousKey struct {
	key string
	ids []string
}

func (k ambiguousKey) Error() string {
	return fmt.Sprintf("several executions have the key %q: %s", k.key, candidates(k.ids))
}

func candidates(ids []string) string {
	if len(ids) > maxCandidates {
		return plain(strings.Join(ids[:maxCandidates], ", ")) + " and more"
	}
	return plain(strings.Join(ids, ", "))
}

// idOfKey returns the id of the execution that has the given idempotency key. Exactly one must have it.
func (a *app) idOfKey(ctx context.Context, key string) (string, error) {
	ids, err := a.idsOfKey(ctx, key)
	switch {
	case err != nil:
		return "", err
	case len(ids) == 0:
		return "", command.Failed(fmt.Errorf("%w %q", errNoSuchKey, key), "taskctl find also searches existing queues")
	case len(ids) > 1:
		return "", command.Failed(ambiguousKey{key, ids}, "pass one of these ids; taskctl list --key="+shellWord(plain(key))+" describes them")
	}
	return ids[0], nil
}

// idsOfKey returns the executions that were submitted under a key, without their children.
func (a *app) idsOfKey(ctx context.Context, key string) (ids []string, err error) {
	page, err := a.api.ListPage(ctx, client.ListOptions{Key: key, Limit: pageSize})
	for _, s := range page.Executions {
		if !slices.ContainsFunc(page.Executions, func(parent client.Summary) bool {
			return parent.Type == execution.TypeOrchestration && strings.HasPrefix(s.ExecutionID, parent.ExecutionID+":")
		}) {
			ids = append(ids, s.ExecutionID)
		}
	}
	return ids, err
}

// mentionKey warns if an execution's id is also the idempotency key of other executions.
func (a *app) mentionKey(ctx context.Context, id string) {
	ids, _ := a.idsOfKey(ctx, id) // an error only loses the warning
	if ids = slices.DeleteFunc(ids, func(other string) bool { return other == id }); len(ids) > 0 {
		fmt.Fprintf(a.Stderr, "warning: this is the execution with the id %s, which is also the key of %s\n", plain(id), candidates(ids))
	}
}
