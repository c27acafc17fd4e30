// Package control provides the emulators' shared clock, fault rules, event log, switches, client isolation and
// replica lag. Tests use it to inject faults and to wait for events without polling or sleeping.
//
// A [Hub] holds all of this state. A fault rule holds, delays or fails the operations that it matches; to arm a rule
// is to activate it. A switch disables one guarantee of an emulator. An isolated client is cut off as if it had
// crashed.
//
//	client ──▶ service ──▶ Before ──▶ apply ──▶ After ──▶ response
//	                         │                    │
//	                         └── rules: hold, drop, delay, answer, detach, end, close, reset, lose-lock, silence
//
// Limits: 1,024 rules, the newest 65,536 events, 10 minutes per wait, 366 days per clock jump, 24 hours or 65,536
// commits of replica lag, and 1,000 partitions.
//
// Invariants:
//
//	H1  An operation that a fault rule holds blocks only its own caller.
//	H2  An operation held before it is applied is discarded if its client disconnects. If the rule sets Late,
//	    the operation is still applied on release.
//	H3  WaitReached and WaitPeerGone observe their event whether it occurs before or during the call.
//	H4  A rule with a seed fires on the same matching operations in every run.
//	H5  Hub.Before blocks every request from an isolated client, and Hub.After blocks every response to it.
//	H6  Events are numbered consecutively in recording order. The log retains the newest 65,536, and a reader
//	    can always detect that it missed evicted events.
//	H7  An invalid rule, switch, lag or clock setting is rejected with all its validation errors.
//	H8  The package works inside a testing/synctest bubble: it never waits while holding a mutex and starts no
//	    goroutines.
//
// Locking: Hub.mu guards rules, holds, isolation, lags and the clock; eventLog.mu guards the log. Code that needs
// both must acquire Hub.mu first.
package control
