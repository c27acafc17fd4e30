// Package queues is the tasks.Source of an existing queue or subscription, which has claims and dead letters, and no
// orchestrator. It also has what only such a source has, such as starts, marks, schedules and children.
//
// Start at address.go, which decides which claim a tasks.Ref means. Each action has a file of its own.
package queues
