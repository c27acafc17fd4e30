package paths

import (
	"time"

	"oneeffect"
	"oneeffect/client"
)

// eraseScenarios check that an erased task keeps its effect, and that a duplicate makes no call.
var eraseScenarios = []scenario{
	{name: "completed task", handler: steps(charge, ship), play: eraseAfter(ok), want: done("charge ship")},
	{name: "failed task", handler: steps(charge, ship), play: eraseAfter(status(400)), want: outcome{cancelled, "", partial, "", "charge"}},
}

func eraseAfter(shipping reply) func(*system) {
	return func(s *system) {
		replies("ship", shipping, ok)(s)
		s.await("a")
		if s.show("a").status == failed {
			s.rejected("the erase of a half-done task", s.erase("a"))
			s.require(s.show("a").status == failed && len(s.deadLetters()) == 1, "the rejected erase has changed the task")
			s.must(s.giveUp("a"))
		}
		s.must(s.erase("a"))
		s.submit("a")
		time.Sleep(s.moment)
		s.wantCalls("ship", 1)
		s.require(len(s.deadLetters()) == 0, "the erased task has a dead letter")
	}
}

func (s *system) erase(order string) error {
	if s.path.queue {
		return s.library.Erase(s.Context(), oneeffect.Ref{Key: order, MessageType: orderType})
	}
	_, err := s.orchestrator().Erase(s.Context(), order, "test")
	return err
}

// giveUp cancels a half-done task.
func (s *system) giveUp(order string) error {
	if s.path.queue {
		return s.tryCancel(order)
	}
	e, err := s.orchestrator().Get(s.Context(), order)
	if err == nil {
		_, err = s.orchestrator().Cancel(s.Context(), order, "test", client.CancelOptions{IfMatch: e.Response.ETag})
	}
	return err
}
