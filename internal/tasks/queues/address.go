package queues

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
)

// A tasks.Ref names a claim in one of three ways. An id selects it directly. A key and a message type go to a locator,
// which derives the id as the workers do. What a person has typed is searched for first, and then becomes one of those two.

// address is where an action goes: to the claim ID if that is set, and otherwise to Key and MessageType.
type address struct {
	tasks.Ref
	// These fields are set by a search.
	found   *claim.Claim
	byKey   bool  // the text is the key of found, which is no child
	missing error // why no single claim was found
}

func (o *Source) address(ctx context.Context, ref tasks.Ref) (a address, _ error) {
	if a.Ref = ref; !ref.Search {
		return a, o.checkSetup(ref)
	}
	stored, err := o.searchOne(ctx, ref)
	setup, found := o.setup(), &stored.Claim
	typed, byKey := setup.TypeFrom != decoder.NoType, !strings.EqualFold(found.ID, ref.Key) && found.Parent == nil
	switch kind := tasks.KindOf(err); {
	case kind == tasks.NotFound, kind == tasks.Ambiguous && !typed: // without types, the claims are duplicates of one task
		a.missing = err
	case err != nil:
		return a, err
	case byKey && typed && ref.Untyped && found.Origin.Type != "":
		a.missing = tasks.NotFound.Errorf("no claim exists for %s", TaskName(ref.Key, ""))
	default:
		a.found, a.byKey = found, byKey
		if shared, ok := sharedAddress(setup, ref, found); ok {
			a.Ref = shared
		} else {
			a.ID = found.ID
		}
	}
	return a, nil
}

// sharedAddress reports whether an action on the claim that a search has found must go to its message type and key.
// Under -type-from, tasks that started without that flag may have the same type and key, and one of them may have a
// signal already (claim/C31).
func sharedAddress(setup registry.Setup, to tasks.Ref, found *claim.Claim) (tasks.Ref, bool) {
	switch {
	case strings.EqualFold(found.ID, to.Key), setup.TypeFrom == "", found.Origin == nil, found.Parent != nil:
		return to, false
	case setup.TypeFrom == decoder.NoType: // a message type then means a task that started before that setting
		return to, to.MessageType == ""
	}
	to.MessageType = cmp.Or(to.MessageType, found.Origin.Type)
	return to, found.ID == decoder.ClaimID(setup.Consumer, to.MessageType, to.Key)
}

// explain names the task in the rejection of an action. If the search has found no claim, that is the better cause.
func (a address) explain(err error, early bool) error {
	e := tasks.ErrorOf(err)
	switch {
	case e.Kind == 0, e.IDs != nil, errors.Is(err, tasks.ErrChildName):
		return err
	case a.found != nil:
		e.IDs = []string{a.found.ID}
	case a.missing != nil && tasks.IsFinal(err) && !early && !IsChildKey(a.Key):
		return a.notArrived()
	}
	return e
}

// notArrived rejects an action on a key that is mistyped, or whose message has not arrived.
func (a address) notArrived() error { return wire.Fix{Set: wire.FieldEarly}.For(a.missing) }

// setup returns how the workers read messages.
func (o *Source) setup() registry.Setup {
	if o.Setup != nil {
		return *o.Setup
	}
	setup, _ := o.WorkflowSetup()
	return setup
}

// checkSetup returns an error if ref is a key, and nothing shows how the workers derive a claim's id from it.
func (o *Source) checkSetup(ref tasks.Ref) error {
	if ref.ID == "" && o.Setup == nil && len(o.setup().Types) == 0 {
		return tasks.Later.Errorf("no worker of %s has registered a handler: start the worker, and try again", o.From.Entity())
	}
	return nil
}

// WorkflowSetup returns the newest setup that a worker of the source has registered, extended with the handlers of
// the other workers. found reports whether any of the handlers may be a workflow.
func (o *Source) WorkflowSetup() (setup registry.Setup, found bool) {
	requires := map[string]int{}
	for _, r := range slices.Backward(o.Fleet.Current(o.From.Entity())) {
		if r.Consumer != o.ConsumerName() {
			continue
		}
		for _, name := range r.Types {
			setup, requires[name] = r.Setup, max(requires[name], r.Requires[name])
			found = found || r.Requires[name] >= registry.RequiresWorkflow
		}
	}
	setup.Types, setup.Requires = slices.Sorted(maps.Keys(requires)), requires
	return setup, found
}
