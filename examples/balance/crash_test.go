package main

import (
	"testing"

	"oneeffect/oneeffecttest"
)

func TestCrashes(t *testing.T) {
	oneeffecttest.CrashTest(t, func(*testing.T) oneeffecttest.Scenario {
		return oneeffecttest.Scenario{Register: register, Messages: []oneeffecttest.Message{
			{Body: `{"id": "t1", "account": "a", "cents": 500}`},
			{Body: `{"id": "t2", "account": "a", "cents": -120}`},
		}}
	})
}
