// Package oneeffecttest tests handlers and projections against a complete system in the
// test's own process: workers, an orchestrator, the Azure SDKs and embedded emulators.
//
// [Run] starts a system for an ordinary test. [CrashTest] injects a fault at every point
// where the worker talks to another service, and checks that no effect is repeated or lost.
//
// Both skip the sleeps of workflows, and report a workflow function that takes another path
// when it runs again.
//
// They use virtual time ([testing/synctest]) and open no ports. Handlers reach the test's
// downstream through [oneeffect.Worker.HTTPClient]. A real socket stops the virtual clock,
// so a handler that needs one must use [RunRealTime] or [CrashTestRealTime].
package oneeffecttest
