package main

import (
	"fmt"
	"testing"
	"time"

	"oneeffect/oneeffecttest"
)

// placeOrder returns a test scenario that orders the items. The fake shop rejects the item "anvil".
func placeOrder(items ...string) oneeffecttest.Scenario {
	shop := &oneeffecttest.FakeAPI{Rejects: func(_, body string) bool { return body == `"anvil"` }}
	return oneeffecttest.Scenario{
		Register: register, Type: "order.place", Payload: order{Cents: 1250, Items: items, Email: "ada@example.com"},
		Downstream: shop, EffectsByEndpoint: shop.EffectsByEndpoint,
	}
}

func TestCrashes_Approved(t *testing.T) {
	if testing.Short() {
		t.Skip("runs about 100 cases")
	}
	t.Parallel()
	oneeffecttest.CrashTest(t, func(*testing.T) oneeffecttest.Scenario {
		s := placeOrder("book")
		s.Signals = []oneeffecttest.Signal{{Name: "approval", Value: approval{Approved: true}}}
		s.WantEffectsByEndpoint = map[string]int{"/charges": 1, "/reservations": 1, "/emails": 1}
		return s
	})
}

func TestCrashes_ItemRefused(t *testing.T) {
	t.Parallel()
	oneeffecttest.CrashTest(t, func(*testing.T) oneeffecttest.Scenario {
		s := placeOrder("book", "anvil")
		s.WantFailure = oneeffecttest.Compensated
		s.WantEffectsByEndpoint = map[string]int{"/charges": 1, "/reservations": 1, "/releases": 1, "/refunds": 1}
		return s
	})
}

func TestCrashes_ApprovalTimesOut(t *testing.T) {
	if testing.Short() {
		t.Skip("runs about 100 cases")
	}
	t.Parallel()
	oneeffecttest.CrashTest(t, func(*testing.T) oneeffecttest.Scenario {
		s := placeOrder("book")
		s.WantFailure = oneeffecttest.Compensated
		s.WantEffectsByEndpoint = map[string]int{"/charges": 1, "/reservations": 1, "/releases": 1, "/refunds": 1}
		return s
	})
}

func TestCheckout_RefundsADeclinedOrder(t *testing.T) {
	options := oneeffecttest.Options{Register: register, Downstream: &oneeffecttest.FakeAPI{}}
	oneeffecttest.Run(t, options, func(t *testing.T, sys *oneeffecttest.System) {
		id := sys.Submit("order.place", order{Cents: 1250, Items: []string{"book"}})
		sys.WaitAt(id, "approval")
		sys.Advance(48 * time.Hour)
		sys.Signal(id, "approval", approval{Approved: false})
		const want = "[charge=compensated reserve:0=compensated approval=signalled release:0=applied refund=applied]"
		if result := sys.Wait(id); fmt.Sprint(result.Steps) != want {
			t.Errorf("result = %+v, want the steps %s", result, want)
		}
		calls := sys.Calls()
		if refund := calls[len(calls)-1]; refund.Body != `{"ID":"1"}` {
			t.Errorf("the refund names %s, want the charge", refund.Body)
		}
	})
}
