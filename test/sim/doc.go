// Package sim runs the whole system in one process and in virtual time: the real services on the
// real SDKs, against the emulators of test/fixture. It has only tests.
//
// Scripted tests cause one fault each, and assert on what the emulators recorded.
//
// Random histories take their processes, requests and faults from a seed. Each has 15 minutes of
// faults, followed by a period without any, in which all work must finish. Clocks, including the
// servers', are wrong by up to ten minutes and drift by up to 0.05%. The emulators record every
// event, document version, call and effect. The invariants are checked against that record by
// code that shares only the field names with the product.
//
//	plan        everything that a seed fixes
//	faults      the kinds of fault; a theme concentrates on some of them
//	player      plays a plan, one action at a time
//	witness     the record
//	invariants  the checks of claims, events, executions, stock and effects
//	tally       how often each fault, claim result and invariant occurred; none may be missing
//
// `make sim` plays them. A seed does not fix the scheduler, so repeat one that failed until it
// fails again: go test ./test/sim -run '^TestOneHistory$' -seed=N.
//
// Advice histories (advice_*) check the product from outside. An operator follows its
// verdicts, and its reports are compared with the ledger of an unreliable downstream.
//
// Workflow histories (workflow_*) are advice histories whose tasks are generated workflows. Each
// request carries what its function has seen so far, which is compared with the ledger.
//
// A crash is simulated by isolating the process from every service, because a cancelled context
// would run clean-up code that a killed process does not.
package sim
