// Package compat tests the current code against the first release: its stored
// data, its processes during a rolling upgrade, its interfaces and the examples in
// its documentation. The release is built from git. Run the tests with make compat.
package compat
