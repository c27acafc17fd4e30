// Package sim runs the whole system in one process and in virtual time: the real services on the
// real SDKs, against the emulators of test/fixture. It has only tests.
//
// Scripted tests cause one fault each, and assert on what the emulators recorded.
//
// TestHistories runs random simulations, called histories. A history is composed of features, each of
// which adds tasks, processes, requests, faults or checks. A seed chooses which features are enabled.
// A history has 15 minutes of faults, followed by a period without any, in which all work must finish.
// Only Service Bus throttling continues for another half hour. Throughout, a simulated operator follows
// the product's advice. These are the main files:
//
//	feature     what a feature can add; each feature_* file registers some
//	generate    turns a seed into a plan: the processes, tasks and timed actions and faults
//	form_*      the kinds of handler: lists of steps in Go and YAML, lists with compensations, and workflows
//	faults      the kinds of fault rule
//	simulation  runs a plan
//	player      performs the plan's timed actions, one at a time
//	vendor      the downstream, with its ledger of the effects that it has applied
//	operator    the simulated operator, who uses the API or taskctl
//	witness     the record of every event, document version and call
//	calm        finds the periods without faults, in which checks with a time limit apply
//	tally       how often each fault, claim result, check and pair of features occurred
//
// There are two kinds of check. Those in promise_*, *checks and feature_* observe the product from
// outside: responses, dead letters and the ledger. Those in invariants_* go through every recorded
// event, write and call, and share only the field names with the product. The checks of workflows do not
// rely on the journal: a workflow function puts the outcomes that it has seen so far into each downstream
// request, and into the payload of Continue.
//
// A few features have their own queue, workers, downstream and operator: "children", "accounts" for exclusive keys, "listings" for ordered ones,
// "cron-schedule", "renamed-schedule", "try-steps" for TryStep, and "started-tasks" for Worker.Start.
//
// TestLostClaims_RepeatNoEffect plays restores and deleted claims in histories of its own.
//
// `make sim` plays 1,000 histories, and `make sim SEEDS=100 FIRST=719` plays 100 from seed 719 on. It
// prints the counts, and the pairs of features that never acted on the same task. A run of 1,000 or
// more also fails if a fault, action or check never occurred, and a run of 5,000 or more if it prints
// any pair. The gate plays seeds 1 to 50. "make check-all" plays 1 to 100 and another 100 derived from the commit, and
// prints the command that repeats them.
//
// A seed does not fix the scheduling of goroutines, so repeat a failed seed until it fails again:
//
//	go test ./test/sim -run '^TestOneHistory$' -seed=N
//
// -with and -without force features on and off, -healthy leaves out the faults of Azure and of the
// hosts, and -check reports only one check. A history that computes or is blocked for five minutes
// fails with its seed and the goroutines that stall it.
//
// `make sim-variants` mutates the product and runs up to 150 histories per mutant.
//
// A crash is simulated by isolating the process from every service, because a cancelled context
// would run clean-up code that a killed process does not.
package sim
