package tasks

import (
	"slices"
	"strings"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/fleet/registry"
)

// CheckPause rejects the pause of a type that no worker has registered, because a misspelled pause stops nothing. The
// caller skips it if the pause is early, or the registrations cannot be read.
func CheckPause(fleet registry.Fleet, taskType string) error {
	known := fleet.Types()
	if slices.Contains(known, taskType) {
		return nil
	}
	hint := "no worker has registered any type"
	if i := slices.IndexFunc(known, func(name string) bool { return strings.EqualFold(name, taskType) }); i >= 0 {
		hint = "upper and lower case matter, and the registered type is " + known[i]
	} else if len(known) > 0 {
		hint = "the registered types are " + SomeOf(known)
	}
	return wire.Fix{Set: wire.FieldEarly}.For(Refused.Errorf("nothing was paused, because no worker has registered the type %q (%s): correct the type, or pause it early if its worker has not started yet", taskType, hint))
}
