package main

import (
	"testing"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

// config has the settings of the deployed worker. If you change them in infra, change them here too.
var config = oneeffect.Config{
	Queue: "orders", Format: "json", Key: ".body.orderId", TypeFrom: ".body.type",
}

// sample is the message that the tests send. Replace it with one from your producer.
var sample = oneeffecttest.Message{
	Body: `{"name":"Ada","orderId":"1001","type":"customer.create"}`,
}

func TestHandler_RunsADuplicateOnce(t *testing.T) {
	options := oneeffecttest.Options{Register: register, Config: config, Downstream: &oneeffecttest.FakeAPI{}}
	oneeffecttest.Run(t, options, func(t *testing.T, sys *oneeffecttest.System) {
		sys.Send(sample, sample)
		sys.Drain()
		if dead := sys.DeadLetters(); len(dead) > 0 {
			t.Fatalf("%s: %s\nEdit sample in handler_test.go to fit config and the handler.", dead[0].Reason, dead[0].Description)
		}
		if results := sys.Results(); len(results) != 1 || results[0].Ref != "1" || len(sys.Calls()) != 1 {
			t.Errorf("results = %+v after the calls %v, want customer 1 after one call", results, sys.Calls())
		}
	})
}
