// Package constraints validates the constraints between configured durations, counts and
// sizes. Two settings that are each valid can together cause a duplicate effect: a
// claim may expire before its message, or an idempotency key between two calls.
//
// The constraints are a table, H1 to H28. Each row states a rule and the consequence of
// violating it. The check, its error message and docs/internals/constraints.md are generated
// from the same row.
//
//	R1  Check reports all violated constraints at once. For each, it gives the values on
//	    both sides and the settings to change, under the names that the caller supplied.
//	R2  A constraint with an unknown value is reported as not checked, never as
//	    satisfied.
//	R3  The package checks only the values that the caller supplies and looks nothing up.
//	    The same table therefore validates a starting process, a planned deployment and
//	    the entities of a live namespace.
package constraints
