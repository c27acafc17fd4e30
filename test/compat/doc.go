// Package compat tests the current code against each release: its stored data, its
// processes during a rolling upgrade, its interfaces and its examples. The releases
// are built from git. Run the tests with make compat.
package compat
