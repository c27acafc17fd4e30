// Package order tests ordered keys with several workers, through the library. It has only tests.
package order
