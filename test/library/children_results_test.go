package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/tasks"
)

func TestChildren_ReplayWithoutResultsPassesTheirLimit(t *testing.T) {
	value := strings.Repeat("x", 60<<10)
	for last, rejected := range map[string]string{"a": "[]", "refuse": "[18]"} {
		inHousehold(t, func(h *household) {
			specs, calls := strings.Repeat("go:"+value+" ", 18)+"go:"+last, last+strings.Repeat(" "+value, 18)
			h.start(specs)
			h.expect(2*time.Second, calls, "FAILED", "1 MiB & RunChildren[struct{}]")
			h.deploy(func(wf *parentFlow) (string, error) {
				var failed []int
				for i, r := range oneeffect.RunChildren[struct{}](wf, "all", childList(specs)) {
					if r.Err != nil {
						failed = append(failed, i)
					}
				}
				wf.Sleep("nap", time.Second) // the next attempt reads the journal
				return fmt.Sprint(failed), nil
			})
			h.resubmit("1")
			h.expect(5*time.Second, calls, rejected, "")
		})
	}
}

func TestChildren_StayAppliedUntilTheirLastCompensation(t *testing.T) {
	inHousehold(t, func(h *household) {
		releases := func(orders ...string) func(*parentFlow) (string, error) {
			return func(wf *parentFlow) (string, error) {
				for i := range oneeffect.RunChildren[string](wf, "all", childList("go:a go:b go:c")) {
					wf.Compensate(fmt.Sprint("release:", i), idempotent, func(context.Context, oneeffect.Task[json.RawMessage]) error {
						_, err := h.act(orders[i])
						return err
					})
				}
				return "", errors.New("declined")
			}
		}
		expectApplied := func(want string) {
			h.t.Helper()
			if c := (tasks.Cancellation{Task: tasks.OfClaim(claim.Stored{Claim: h.read(parentID)}, time.Now())}).View(); fmt.Sprint(c.AppliedSteps, " ", c.Effect) != want {
				h.t.Errorf("a cancel would report %v and %s, want %s", c.AppliedSteps, c.Effect, want)
			}
		}
		h.deploy(releases("x", "refuse", "z"))
		h.produce("7", "1")
		h.expect(time.Second, "a b c refuse z", "FAILED", "release:1")
		expectApplied("[all] partial")
		h.deploy(releases("x", "y", "z"))
		h.resubmit("1")
		h.expect(time.Second, "a b c refuse x y z", "FAILED", "declined")
		expectApplied("[] compensated")
	})
}
