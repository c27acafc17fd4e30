package paths

import (
	"context"

	"oneeffect"
)

// remindThenShip returns a workflow that ships an order whatever becomes of its TryStep "remind".
func remindThenShip() handler {
	return workflow(func(wf *flow) (resource, error) {
		oneeffect.TryStep(wf, "remind", func(ctx context.Context, t task) error {
			_, err := step{name: "remind"}.call(nil)(ctx, t)
			return err
		})
		return ship.run(wf)
	})
}

// tryScenarios check that a TryStep is called once, and that its failure needs no operator.
var tryScenarios = []scenario{
	{name: "lost response", needs: needs(workflows), handler: remindThenShip(), play: replies("remind", loseResponse), want: done("remind ship")},
	{name: "outage", needs: needs(workflows), handler: remindThenShip(), play: replies("remind", status(503)), want: done("ship")},
	{
		name: "erase after a rejection", needs: needs(workflows), handler: remindThenShip(), want: outcome{cancelled, "", partial, "", "remind"},
		play: func(s *system) {
			replies("ship", status(400))(s)
			s.await("a")
			s.must(s.erase("a"))
		},
	},
	{
		name: "crash", needs: needs(workflows), handler: remindThenShip(), want: done("remind ship"),
		play: func(s *system) {
			s.crashDuring("remind")
			s.startWorker()
		},
	},
}
