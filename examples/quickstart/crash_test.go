package main

import (
	"testing"

	"oneeffect/oneeffecttest"
)

func TestCrashes(t *testing.T) {
	oneeffecttest.CrashTest(t, func(*testing.T) oneeffecttest.Scenario {
		crm := &oneeffecttest.FakeAPI{}
		return oneeffecttest.Scenario{
			Register: register, Type: "customer.create", Payload: customer{Name: "Ada"},
			Downstream: crm, Effects: crm.Effects,
		}
	})
}
