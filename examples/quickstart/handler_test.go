package main

import (
	"testing"

	"oneeffect/oneeffecttest"
)

func TestCreateCustomer(t *testing.T) {
	options := oneeffecttest.Options{Register: register, Downstream: &oneeffecttest.FakeAPI{}}
	oneeffecttest.Run(t, options, func(t *testing.T, sys *oneeffecttest.System) {
		result := sys.Wait(sys.Submit("customer.create", customer{Name: "Ada"}))
		if result.Status != oneeffecttest.Completed || result.Ref != "1" {
			t.Errorf("result = %+v, want customer 1", result)
		}
	})
}
