// Package compat tests the current code against the releases. The data of every release must open whole. Only the last
// release may run beside the current code or be rolled back to, and only its interfaces must be kept.
//
//	make compat                  every release
//	make compat RELEASES=last    the last release, as in make check
//	make compat RELEASES=older   the data of the earlier ones, which make check-all adds
//
// The releases are built from git, once, into the user's cache directory, which also holds what else depends only on a
// release. Effects are counted at a downstream that also compares the key and body of every repeated call.
//
// # Data
//
// A release stores the data, and its processes stop. The current version runs taskctl upgrade, and takes over. Each
// line applies to every release since the one that it names.
//
//	0.1.0  Executions in every state finish, and are found by their keys. Receipts deduplicate. Evidence records verify.
//	0.2.0  A poll, scheduled tasks and a pause continue. So does the work of YAML and Go workers on existing queues, and
//	       of a projection, after they were killed.
//	0.3.0  Go and YAML workflows continue. They are asleep, waiting for a signal, half compensated, behind a patch, or
//	       have a signal in the outbox. Outbox entries are relayed.
//	0.4.0  A discarded task can be shown, replayed and cancelled.
//	0.5.0  Failed and retrying children can be resolved and cancelled.
//	0.6.0  A replay that depends on a lookup settles an unknown outcome.
//	0.7.0  A repeated start is the same task, a schedule runs each time once, an exclusive key stays with its holder, and
//	       a label finds the tasks of both versions.
//	0.8.0  The tables of package sqltx: a receipt prevents a second write, and a stored start is sent.
//
// The claims and receipts of 0.2.0 are also found under the ids that only that release derived.
//
// On a database of a format below 7, the current worker and orchestrator exit with an error that names taskctl upgrade.
// They call and dead-letter nothing. That command is rejected while a registered process of such a release is live.
//
// # The last release
//
//   - Its processes and current ones share a queue, and each version finishes what the other has started. The tests of
//     polls, existing queues, workflows, the outbox, schedules and sqltx also run as a rollback.
//   - Its worker retains its lease in a long call, while the current version sends signals and tries to take over.
//   - taskctl workers wait sees a call that its worker has in flight.
//   - Its commands, flags, routes, response fields and importable Go API still exist. The exceptions are listed at the
//     top of interfaces_test.go.
//   - taskctl has the same exit codes and JSON output, apart from added fields and the fields that hold prose.
//   - The requests in its documentation run on the current binaries. Its example programs pass their tests, and its
//     recipes are valid.
//   - oneeffect upgrade turns its project into a current one, and retains the parameters. The project's Dockerfile still
//     sets the program's version.
//
// # Adding a release
//
// Add its commit to package released, and a row to releases in main_test.go. The new row is last, and the one before
// it gets a name of its own. Keep that name in the tests of data that start at last. Empty the lists of removed names.
package compat
