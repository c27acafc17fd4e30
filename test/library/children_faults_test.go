package library_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"go.opentelemetry.io/otel/attribute"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
)

// Everything after the start of the step uses the stored list (claim/C36).
func TestChildren_AnotherListIsAChangedHandler(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.start("go:a sleep:20s")
		h.expect(5*time.Second, "a", "children", "")
		h.deploy(gathers(childList("go:a sleep:20s go:b")))
		h.expect(30*time.Second, "a", "handler-changed", "")
		h.deploy(gathers(childList("go:a sleep:20s")))
		h.expect(time.Minute, "a", "[a 20s]", "")
	})
}

func TestChildren_AnotherPayloadIsNotSent(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.start("sleep:20s")
		h.expect(5*time.Second, "", "children", "")
		h.loseSleeper()
		h.deploy(gathers(childList("sleep:1s")))
		h.expect(90*time.Minute, "", "FAILED", "HandlerChanged & payload")
		h.deploy(gathers(childList("sleep:20s")))
		h.resubmit("1")
		h.expect(6*time.Minute, "", "[20s]", "")
	})
}

// No claim of a child is created once a child may have been sent (claim/C36).
func TestChildren_DeletedClaimFailsTheParent(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.start("sleep:10s go:a")
		h.expect(5*time.Second, "a", "children", "")
		id := claim.ChildID(parentID, 2)
		_, err := h.claims.DeleteItem(h.Context(), azcosmos.NewPartitionKeyString(id), id, nil)
		h.Must(err)
		h.expect(time.Minute, "a", "FAILED", "ClaimMissing & "+id)
		h.resubmit("1")
		h.expect(time.Minute, "a", "FAILED", "ClaimMissing & "+id)
	})
}

func TestChildren_LostMessageIsSentAgain(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.start("sleep:10s go:a")
		h.expect(5*time.Second, "a", "children", "")
		h.loseSleeper()
		h.expect(14*time.Minute, "a", "children", "")
		h.expect(5*time.Minute, "a", "[10s a]", "")
	})
}

func TestChildren_DiscardedDeadLetterReturnsOnce(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.start("go:lose")
		h.expect(5*time.Second, "lose", "children", "OutcomeUnknown")
		h.takeDeadLetter()
		child, claims := h.read(claim.ChildID(parentID, 1)), claim.Manager{Store: h.OpenCosmos("operator").Claims(), Timeout: time.Minute}
		h.Must(claims.RecordDiscard(h.Context(), child.ID, child.Fence))
		h.expect(45*time.Minute, "lose", "children", "OutcomeUnknown")
		if letters := h.deadLetters(); strings.Count(letters, "\n") != 1 {
			h.t.Errorf("want one dead letter, got:\n%s", letters)
		}
	})
}

func TestChildren_FailedSendIsNoRejection(t *testing.T) {
	for _, rule := range []control.Rule{
		{Do: "answer", Condition: "amqp:not-allowed", Times: 2}, // the batch, and then its first child
		{Do: "answer", Condition: "amqp:unauthorized-access", Times: 4},
		{Do: "drop", When: "after", Nth: 1},
	} {
		inHousehold(t, func(h *household) {
			h.deploy(gathers(childList("go:a go:b go:c")))
			name := h.fault("servicebus send", rule)
			h.produce("7", "1")
			h.WaitReached(name)
			h.expect(5*time.Minute, "a b c", "[a b c]", "")
		})
	}
}

func TestChildren_PausedTypePilesUpNoDuplicates(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.pause(true)
		h.start("go:a go:b")
		h.expect(70*time.Minute, "", "children", "")
		if n := len(h.peek("in", 0)); n != 3 {
			h.t.Errorf("the queue has %d messages, want the parent's and two", n)
		}
		h.pause(false)
		h.expect(12*time.Minute, "a b", "[a b]", "")
	})
}

func TestChildren_RepairedParentStartsNewOnes(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.deploy(func(wf *parentFlow) (string, error) {
			r := oneeffect.RunChildren[string](wf, "all", []oneeffect.Child{{Name: "only", Type: "go", Payload: wf.Payload}})[0]
			return r.Value, r.Err
		})
		h.produce("7", `"refuse"`)
		h.expect(5*time.Second, "refuse", "FAILED", "DownstreamRejected")
		h.resubmit(`"refuse"`)
		h.expect(5*time.Second, "refuse refuse", "FAILED", "DownstreamRejected")
		h.resubmit(`"a"`)
		h.expect(5*time.Second, "a refuse refuse", "a", "")
		for _, id := range []string{parentID, claim.ChildID(parentID, 1), claim.ChildID(parentID, 2), claim.ChildID(parentID, 3)} {
			if days := h.read(id).TTL / (24 * 3600); days != 366+30 {
				h.t.Errorf("claim %s is retained for %d days", id, days)
			}
		}
	})
}

func TestChildren_ResultLimits(t *testing.T) {
	for _, test := range []struct {
		count, size int
		dead        string
	}{{2, 60 << 10, ""}, {1, 240<<10 - 2, "children[0] & 64 KiB"}, {18, 60 << 10, "1 MiB"}} {
		inHousehold(t, func(h *household) {
			value := strings.Repeat("x", test.size)
			specs, calls := strings.Repeat(" go:"+value, test.count), strings.Repeat(" "+value, test.count)[1:]
			if h.start(specs); test.dead == "" {
				h.expect(5*time.Second, calls, fmt.Sprint([]string{value[:20], value[:20]}), "")
				return
			}
			h.expect(5*time.Second, calls, "FAILED", "WorkflowStopped & resolve & "+test.dead)
		})
	}
}

func TestChildren_ParentContinuesPromptly(t *testing.T) {
	for _, wait := range []time.Duration{2100 * time.Millisecond, 45 * time.Second, 7 * time.Minute, 80 * time.Minute} {
		inHousehold(t, func(h *household) {
			h.start("sleep:" + wait.String())
			child := h.finishedAt(claim.ChildID(parentID, 1))
			if late := h.finishedAt(parentID).Sub(child); late > min(max(wait/10, time.Second), 5*time.Minute) {
				h.t.Errorf("after a wait of %v, the parent was %v late", wait, late)
			}
		})
	}
}

// This is the row of docs/internals/benchmarks.md.
func TestChildren_ThreeTakeLessThanTwiceOne(t *testing.T) {
	measure := func(parent func(*parentFlow) (string, error)) (took time.Duration) {
		inHousehold(t, func(h *household) {
			h.deploy(parent)
			h.fault("cosmos", control.Rule{Do: "delay", Delay: control.Duration(5 * time.Millisecond)})
			h.fault("servicebus send", control.Rule{Do: "delay", Delay: control.Duration(10 * time.Millisecond)})
			start := time.Now()
			h.produce("7", "1")
			took = h.finishedAt(parentID).Sub(start)
		})
		return took
	}
	step := measure(func(wf *parentFlow) (string, error) {
		return oneeffect.RunStep(wf, "call", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[json.RawMessage]) (string, error) { return new(brood).act("2s") })
	})
	one, three := measure(gathers(childList("go:2s"))), measure(gathers(childList("go:2s go:2s go:2s")))
	if t.Logf("one step: %v, one child: %v, three children: %v", step, one, three); three >= 2*min(step, one) {
		t.Error("three children took twice as long")
	}
}

func TestChildren_AThousandStayWithinTheCredits(t *testing.T) {
	inHousehold(t, func(h *household) {
		peak, calls := h.WatchCredits(), strings.Repeat(" a", 1000)[1:]
		h.deploy(func(wf *parentFlow) (string, error) {
			return fmt.Sprint(len(oneeffect.RunChildren[string](wf, "all", childList(strings.Repeat("go:a ", 1000))))), nil
		})
		h.produce("7", "1")
		h.expect(10*time.Second, calls, "1000", "")
		if h.t.Logf("peak: %d credits a second", peak()); peak() > 800 {
			h.t.Error("the children left less than a fifth of the namespace's credits")
		}
	})
}

func TestChildren_ADaysWaitReadsOneChildPerPoll(t *testing.T) {
	for size, hours := range map[int]int{1: 1, 100 << 10: 24} {
		inHousehold(t, func(h *household) {
			h.deploy(func(wf *parentFlow) (string, error) {
				_, _ = oneeffect.RunStep(wf, "earlier", idempotent, func(context.Context, oneeffect.Task[json.RawMessage]) (string, error) {
					return strings.Repeat("x", size), nil
				})
				return gathers(childList(fmt.Sprintf("go:a sleep:%dh10m sleep:%[1]dh10m", hours)))(wf)
			})
			h.produce("7", "1")
			h.expect(10*time.Second, "a", "children", "")
			before, reads := h.read(parentID).Fence, int64(0)
			for range hours {
				last := h.Hub.Last()
				time.Sleep(time.Hour)
				for _, e := range h.Hub.Events(last) {
					// Count the children and the large result, but not the parent's claim or the worker's own items.
					if e.Operation == "read" && e.Key != parentID && len(e.Key) >= len(parentID) {
						reads++
					}
				}
			}
			polls := h.read(parentID).Fence - before
			if h.t.Logf("%d polls, %d reads", polls, reads); reads != polls || polls > 400 {
				h.t.Errorf("after a result of %d bytes, want one read for each of at most 400 polls", size)
			}
			h.expect(15*time.Minute, "a", fmt.Sprintf("[a %dh10m %[1]dh10m]", hours), "")
		})
	}
}

func TestChildren_ContinueTheParentsTrace(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.start("go:a")
		h.expect(5*time.Second, "a", "[a]", "")
		for _, s := range h.spans.Ended() {
			ofChild := slices.ContainsFunc(s.Attributes(), func(a attribute.KeyValue) bool { return a.Value.AsString() == claim.ChildID(parentID, 1) })
			if ofChild && s.Name() == "process in" && s.SpanContext().TraceID().String() == traceID && len(s.Links()) > 0 {
				return
			}
		}
		h.t.Error("no delivery of the child is in its parent's trace and linked to its send")
	})
}
