package cli

import (
	"context"
	"errors"
	"fmt"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/fleet/sweeper"
)

// addOverdueData warns if the database has tasks whose data a worker should have removed. A retired queue has them too,
// although its registration has expired.
func (d *deployment) addOverdueData(ctx context.Context, db *cosmos.Database) {
	const name = "-keep"
	switch overdue, err := sweeper.Overdue(ctx, db.Finder()); {
	case errors.Is(err, cosmos.ErrNoContainer): // another finding reports that
	case err != nil:
		d.findings = append(d.findings, finding{Check: name, State: stateUnknown, Detail: "not checked: whether data is overdue for removal: " + plain(err.Error())})
	case overdue != "":
		d.warn(name, fmt.Sprintf("the data of finished tasks is overdue for removal, such as that of claim %s", plain(overdue)), "run a worker of this database; if one has run for an hour, search its log for -keep")
	}
}
