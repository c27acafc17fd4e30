// Package mutation checks that the tests detect broken invariants. Every numbered
// invariant of the protocol packages has at least one mutant: a small change to the
// code that must make the test carrying the invariant's ID fail.
//
// Mutants are build overlays, so the source tree is not modified. They are applied
// by package patch and survive reformatting and renamed variables.
//
//	make test                    checks that every mutant applies and compiles
//	make variants                runs every mutant
//	make variants SINCE=main     runs those of changed packages and a rotating sample
//	make sim-variants            checks that the simulation catches the mutants of simulated.md
//	make sim-variants SAMPLE=3   checks three of them, which the commit selects
package mutation
