// Package rule implements subscription rules: SQL filters, correlation filters and SQL actions. It is independent
// of AMQP and queues.
//
//	message ──▶ filter ──matches──▶ action ──▶ the subscription's copy
//	                └─does not──▶ nothing
//
// Invariants:
//
//	R1  A missing user property evaluates to unknown, as does any calculation or comparison that uses it. A
//	    filter matches only if it evaluates to true.
//	R2  NOT, AND and OR use three-valued logic. If one operand determines the result, the other may be unknown.
//	R3  Names are case-insensitive. String values are case-sensitive.
//	R4  IS NULL is true for a missing or null property. EXISTS is true for a present property, even if it is
//	    null.
//	R5  A correlation filter matches if all its properties exist and are equal. Numbers are compared by value
//	    regardless of type.
//	R6  Invalid expressions are rejected at rule creation, with the error position. This includes unknown system
//	    properties, unbound parameters, and more than 1024 characters or 32 statements.
//	R7  An evaluation failure is an error for that message, never false. Examples are division by zero, ordering
//	    a string against a number, and building a string too large for any message.
//	R8  An action modifies its copy one statement at a time, and each statement sees earlier changes. A number
//	    keeps the property's existing type if it fits.
//
// Where the grammar's documentation is silent, C# semantics apply, as in Azure: + concatenates strings, integer
// division truncates, and integers wrap on overflow.
package rule
