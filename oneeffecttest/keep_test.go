package oneeffecttest_test

import (
	"context"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

func TestAdvance_ResendAfterFiveYears(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for forget, want := range map[time.Duration]int{0: 1, year: 2} {
		charges := 0
		options := oneeffecttest.Options{
			Config: oneeffect.Config{Queue: "orders", Format: oneeffect.FormatJSON, Key: ".body.id", Type: "charge", Forget: forget},
			Register: func(w *oneeffect.Worker) {
				oneeffect.Handle(w, "charge", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[struct{}]) (int, error) {
					charges++
					return charges, nil
				})
			},
		}
		oneeffecttest.Run(t, options, func(t *testing.T, s *oneeffecttest.System) {
			for range 2 {
				s.Send(oneeffecttest.Message{Body: `{"id":1042}`})
				s.Drain()
				s.Advance(5 * year)
			}
			if charges != want || len(s.DeadLetters()) > 0 {
				t.Errorf("with Forget %v: %d charges, and the dead letters %v", forget, charges, s.DeadLetters())
			}
			if got, err := s.Worker().Get(t.Context(), oneeffect.Ref{Key: "1042"}); forget == 0 && (err != nil || !got.Expired) {
				t.Errorf("got %+v and %v", got, err)
			}
		})
	}
}
