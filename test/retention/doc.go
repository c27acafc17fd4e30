// Package retention lets months and years of virtual time pass over the tasks of an existing queue, and checks what
// -keep and -forget leave of them.
package retention
