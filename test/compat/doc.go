// Package compat tests the current code against each release: its stored data, its
// processes during a rolling upgrade, its interfaces and its examples. The releases
// are built from git, once, into the user's cache directory, which also holds what else depends only on a release.
// Run the tests with make compat.
//
// Effects are counted at a downstream that also compares the key and body of every repeated call.
//
// For 0.1.0 (c56e1dc), 0.2.0 (c3542ac), 0.3.0 (5082a43), 0.4.0 (666cacf9), 0.5.0 (30e376bd), 0.6.0 (3946bc4d)
// and 0.7.0 (29a8ff33):
//
//   - Stored executions in every state finish, with and without taskctl upgrade.
//   - Old and new processes share a queue, and old ones finish what new ones started.
//   - Flags, routes, response fields, make targets and the importable Go API still exist, and own.go compiles.
//   - The requests in the release's documentation run on the current binaries.
//   - taskctl workers wait sees a call that the release's worker has in flight.
//
// Since 0.2.0:
//
//   - The release's example programs pass their tests, and its recipes are valid.
//   - A poll, scheduled tasks and a pause continue after an upgrade and after a rollback.
//   - YAML and Go workers on existing queues, and a projection, are killed and replaced by the other version.
//
// Since 0.3.0:
//
//   - Go and YAML workflows continue after an upgrade, after a rollback and in a mixed fleet. They are
//     asleep, waiting for a signal, half compensated, behind a patch, or have a signal in the outbox.
//   - Each version relays the outbox entries of the other, except that 0.3.0 sends no ordered entry.
//   - A released worker in a long call retains its lease while the current version sends signals and tries to take over.
//   - taskctl has the same exit codes and JSON output, apart from added fields and the fields that hold prose.
//   - oneeffect upgrade turns the release's project into a current one, and retains its parameters.
//
// Since 0.7.0:
//
//   - After an upgrade and after a rollback, a repeated start is the same task, a schedule runs each time once,
//     an exclusive key stays with its holder, and a label finds the tasks of both versions.
//
// For one release:
//
//   - Beside 0.2.0, handlers that require format 3 make no call until taskctl upgrade, while the others run.
//   - taskctl upgrade is rejected while a 0.3.0 or 0.4.0 worker or projector is live.
//   - On an existing queue, a 0.4.0 worker makes no call for a cancelled task, preserves the record of a repair,
//     and reads a signal that was stored while its task had failed. A task that 0.4.0 has discarded can still run.
//   - A replay that depends on a lookup is rejected beside 0.6.0, and settles its unknown outcomes after taskctl upgrade.
//   - The Dockerfile of a project of 0.4.0 or later still sets the program's version.
package compat
