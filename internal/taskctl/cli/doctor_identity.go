package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/fleet/registry"
)

// addIdentity shows what the consumer's workers must have, and warns if a worker with the connections of taskctl would exit.
func (d *deployment) addIdentity(ctx context.Context, a *app, db *cosmos.Database, fleet registry.Fleet, source string) {
	current := fleet.Current(source)
	i := slices.IndexFunc(current, func(r registry.Registration) bool { return len(r.Types) > 0 })
	if i < 0 {
		return
	}
	name := "consumer " + plain(current[i].Consumer)
	id, err := storeSource(db, fleet, current[i].Setup).Identity(ctx, registry.NamespaceOf(a.BrokerHost()), a.Endpoint)
	if err != nil {
		d.findings = append(d.findings, finding{Check: name, State: stateUnknown, Detail: "not checked: its identity: " + plain(err.Error())})
		return
	}
	for _, difference := range id.Differences {
		cause, remedy, _ := strings.Cut(difference, ".\n  ")
		d.warn(name, plain("a worker would exit: "+cause), plain(strings.ReplaceAll(remedy, "\n  ", "; ")))
	}
	if len(id.Differences) == 0 {
		recorded := id.Handlers[current[i].Types[0]].Newest().Flags()
		d.findings = append(d.findings, finding{Check: name, State: stateHolds, Detail: plain(fmt.Sprintf("handler %q runs with %s", current[i].Types[0], recorded))})
	}
}
