package cli

import (
	"context"
	"fmt"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/fleet/sweeper"
)

// addOverdueData warns if the database has tasks whose data a worker should have removed.
func (d *deployment) addOverdueData(ctx context.Context, db *cosmos.Database) {
	const name = "-keep"
	switch overdue, err := sweeper.Overdue(ctx, db.Finder()); {
	case err == nil && overdue == "":
		d.findings = append(d.findings, finding{Check: name, State: stateHolds, Detail: "no task was found whose data is overdue for removal"})
	case err != nil:
		d.findings = append(d.findings, finding{Check: name, State: stateUnknown, Detail: "not checked: whether data is overdue for removal: " + plain(err.Error())})
	default:
		d.warn(name, fmt.Sprintf("the data of finished tasks is overdue for removal, such as that of claim %s", plain(overdue)), "run a worker of this database; if one runs, search its log for -keep")
	}
}
