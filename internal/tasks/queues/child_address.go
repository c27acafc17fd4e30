package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// A child's id derives from its key alone, so neither a message type nor the workers' settings are needed to find it.

// leadingClaimID matches the claim id, a version 8 UUID, that starts a child's key or an idempotency key.
var leadingClaimID = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}`)

var errNoChild = fmt.Errorf("%w, and only its parent creates that of a child: check the key, or address the parent", tasks.ErrNoTask)

// IsChildKey reports whether key has the form of a child's key. A producer's key that starts with a UUID of another
// version has not.
func IsChildKey(key string) bool {
	return claim.ChildIDOf(key) != "" && leadingClaimID.MatchString(key)
}

// FindRelative returns the child that has the given key or id, or has sent it as an idempotency key, or the parent,
// exclusive or erased task that has that id. It returns nil if there is none. It reads at most one claim.
func FindRelative(ctx context.Context, read func(context.Context, string) (claim.Stored, error), text string) (*claim.Stored, error) {
	bare := strings.Trim(text, `"`)
	id := leadingClaimID.FindString(bare)
	if id == "" {
		return nil, nil
	}
	stored, err := read(ctx, cmp.Or(claim.ChildIDOf(text), id))
	if errors.Is(err, message.ErrNotFound) {
		return nil, nil
	}
	c := &stored.Claim
	sent := func(s wire.StepSent) bool { return strings.Trim(s.Key, `"`) == bare }
	switch {
	case err != nil, c.Origin == nil, c.Parent == nil && (c.Children.Total == 0 && c.Exclusion.Key == "" && c.Erasure == nil || text != id):
		return nil, err
	case text == id, text == c.Origin.Key, c.Erasure != nil && IsChildKey(text), slices.ContainsFunc(c.Sent(), sent):
		return &stored, nil
	}
	return nil, nil
}

// childAt returns the id of the consumer's child that an address names, or "". With another message type than the
// child's, its id is the key of another task, such as one that the child has sent.
func (o *Source) childAt(ctx context.Context, to tasks.Ref) (string, error) {
	stored, err := FindRelative(ctx, o.currentClaim, to.Key)
	if stored == nil {
		return "", err
	}
	c := &stored.Claim
	if c.Parent == nil || c.Origin.Consumer != o.ConsumerName() || !IsChildKey(to.Key) && cmp.Or(to.MessageType, c.TaskType) != c.TaskType {
		return "", nil
	}
	return c.ID, nil
}

// rejectChildKey prevents a placeholder under a child's key, which no child would read. A task without children may
// have sent a message whose key has that form.
func (l *locator) rejectChildKey(ctx context.Context) error {
	if !IsChildKey(l.to.Key) {
		return nil
	}
	parent, err := l.manager().ReadPrimary(ctx, leadingClaimID.FindString(l.to.Key))
	if parent != nil && parent.Children.Total > 0 {
		return l.reject("%w", errNoChild)
	}
	return err
}

// namedClaim returns the claim id that a message carries, or "". That of a child or a start always carries one.
func namedClaim(d delivery.Dead) string {
	return cmp.Or(decoder.PropertyText(d.Properties, delivery.PropertyClaim), claim.ChildIDOf(d.Text(delivery.PropertyChild)), d.StartedClaim())
}

// orChild gives an address the id of the child that its key names, if there is one.
func (o *Source) orChild(ctx context.Context, to address) (_ address, err error) {
	if to.ID == "" {
		to.ID, err = o.childAt(ctx, to.Ref)
		to.byKey = false
	}
	return to, err
}
