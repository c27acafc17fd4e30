package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/fleet/registry"
)

// addPreviousHandlers reports whether a task still needs the previous handlers that the workers of a source have.
func (d *deployment) addPreviousHandlers(ctx context.Context, db *cosmos.Database, fleet registry.Fleet, source string) {
	workers, reported := fleet.Current(source), map[string]bool{}
	for _, r := range workers {
		for _, name := range slices.Sorted(maps.Keys(r.Succeeding)) {
			if reported[name] {
				continue
			}
			reported[name] = true
			f := finding{Check: "previous handler of " + plain(name) + " on " + plain(source), State: stateHolds}
			differs := func(o registry.Registration) bool {
				return slices.Contains(o.Types, name) && o.Succeeding[name] != r.Succeeding[name]
			}
			ids, complete, err := db.Finder().NeedingPrevious(ctx, r.Consumer, name, r.Succeeding[name])
			switch {
			case err != nil:
				f.State, f.Detail = stateUnknown, "not checked: whether a task needs it: "+plain(err.Error())
			case len(ids) > 0:
				f.Detail = fmt.Sprintf("keep it: running or failed tasks need it (%d found), such as %s", len(ids), plain(ids[0]))
			case !complete:
				f.State, f.Detail = stateUnknown, "keep it: the search for its tasks reached its limit"
			case slices.ContainsFunc(workers, differs):
				f.Detail = "keep it: a worker with other handlers may still start tasks that need it"
			default:
				d.warn(f.Check, "no task needs it any more", "remove the handler that has Previous() or previous: true")
				continue
			}
			d.findings = append(d.findings, f)
		}
	}
}
