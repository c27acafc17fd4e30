package retention

import (
	"errors"
	"testing"
	"time"

	"oneeffect"
)

// A reused key runs again with all its children, whether or not a worker has swept (claim/C47).
func TestForget_LetsAKeyBeUsedAgain(t *testing.T) {
	for name, wait := range map[string]func(*shop){
		"never swept":           func(s *shop) { s.pass(61 * day) },
		"a marker":              func(s *shop) { s.sweepAfter(59 * day); s.pass(2 * day) },
		"deleted":               func(s *shop) { s.sweepAfter(31 * day); s.sweepAfter(30 * day); s.expectItems(claims, 1) },
		"deleted before marked": func(s *shop) { s.sweepAfter(61 * day); s.expectItems(claims, 1); s.expectItems(attachments, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			withShop(t, oneeffect.Config{Forget: 60 * day}, func(s *shop) {
				large := orderOf(completes)
				large.Key, large.Large = "large", true
				all := []order{orderOf(completes), orderOf(splits), large, orderOf(halfDone)}
				s.send(all...)
				time.Sleep(moment)
				want := s.counted()
				for effect := range want {
					want[effect] = 2
				}
				want["charge "+orderOf(halfDone).Key] = 1
				wait(s)
				if _, err := s.Get(s.Context(), orderOf(splits).ref()); !errors.Is(err, oneeffect.ErrTaskNotFound) {
					t.Errorf("got %v for a forgotten key", err)
				}
				_, err := s.Start(s.Context(), oneeffect.Start{Key: large.Key, Type: "order", Payload: large})
				s.Must(err)
				s.send(all...)
				time.Sleep(moment)
				s.expectEffects(want)
			})
		})
	}
}

func TestForget_RemembersAKeyUntilThen(t *testing.T) {
	withShop(t, oneeffect.Config{Forget: 60 * day}, func(s *shop) {
		s.send(orderOf(completes), orderOf(splits))
		time.Sleep(moment)
		effects := s.counted()
		s.sweepAfter(59 * day)
		s.expectItems(markers, 4)
		s.send(orderOf(completes), orderOf(splits))
		s.expectEffects(effects)
	})
}

func TestForget_AppliesToEarlierMarkers(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		o, newer := orderOf(completes), orderOf(completes)
		newer.Key = "newer"
		s.send(o, orderOf(splits))
		s.sweepAfter(40 * day)
		s.send(newer)
		s.sweepAfter(40 * day)
		s.config.Forget = 60 * day
		s.pass(0)
		if s.send(o); s.counted()["charge "+o.Key] != 2 {
			t.Errorf("the effects are %v", s.counted())
		}
		time.Sleep(moment)
		s.expectItems(claims, 2)
		s.pass(21 * day)
		s.expectItems(claims, 1)
	})
}
