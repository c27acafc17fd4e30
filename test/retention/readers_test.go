package retention

import (
	"context"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/fixture"
)

// A marker stops the message whose former id it has, and no message of another type (claim/C45, worker/W8).
func TestMarker_UnderAFormerID(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		o := orderOf(completes)
		s.send(o)
		effects := s.counted()
		s.config.Type, s.config.TypeFrom = "order", "none"
		s.Must(fixture.AllowFlags(s.Context(), s.OpenCosmos("operator"), "orders", registry.Reading{Format: "json", Key: s.config.Key, TypeFrom: "none"}))
		s.sweepAfter(year)
		s.expectItems(markers, 1)
		s.send(o)
		s.expectEffects(effects)
	})
	withShop(t, oneeffect.Config{Type: "order", TypeFrom: ".body.Course"}, func(s *shop) {
		first, second := orderOf("order"), orderOf(completes) // the first gets the type that both have as their Subject
		second.Key = first.Key
		s.send(first)
		s.sweepAfter(year)
		s.expectItems(markers, 1)
		if s.send(second); s.counted()["charge "+first.Key] != 2 {
			t.Errorf("the effects are %v", s.counted())
		}
	})
}

func TestMarker_DropsTheMessageOfAChild(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		parent := orderOf(splits)
		s.send(parent)
		time.Sleep(moment)
		effects := s.counted()
		s.sweepAfter(year)
		child := delivery.Child{
			ID: claim.ChildID(parent.claimID(), 1), Key: claim.ChildKey(parent.claimID(), 1, "a"+person), Type: "order",
			Payload: []byte(`{"Key":"a` + parent.Key + `","Course":"completes","Large":false,"Account":""}`),
		}
		s.operate(func(source *queues.Source) error {
			_, err := source.Bus.(interface {
				SendChildren(context.Context, string, []delivery.Child) (int, error)
			}).SendChildren(s.Context(), "orders", []delivery.Child{child})
			return err
		})
		time.Sleep(moment)
		if s.expectEffects(effects); len(s.letters()) > 0 {
			t.Errorf("the dead letters are %q", s.letters())
		}
	})
}

// A time that was started a year early does not run again, and its marker does not hold up the next time.
func TestMarker_OfAScheduledTime(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		s.yearly = true
		s.sweepAfter(0)
		_, err := s.Start(s.Context(), oneeffect.Start{Type: "report", Key: "report@2001-01-01T00:00:00Z"})
		s.Must(err)
		time.Sleep(moment)
		for range 2 {
			s.sweepAfter(60 * day)
			s.sweepAfter(year - 60*day)
		}
		s.expectEffects(map[string]int{"report 2001": 1, "report 2002": 1})
		s.config.Forget = year
		s.sweepAfter(0)
		if _, err := s.Start(s.Context(), oneeffect.Start{Type: "report", Key: "report@2003-01-01T00:00:00Z"}); err == nil {
			t.Error("a time is started although its key may be forgotten first")
		}
	})
}
