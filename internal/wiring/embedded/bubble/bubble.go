// Package bubble runs a test in virtual time, and identifies the goroutines that outlive it. The Service Bus SDK can
// leak goroutines that no caller can stop, and testing/synctest alone would fail a correct test for them.
package bubble

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
)

// Goroutine is the stack trace of one goroutine.
type Goroutine string

// RenewsToken reports whether g renews a link's token. If azservicebus 1.11.0 recovers a link while its client closes,
// it restarts that renewal, and nothing stops it.
func (g Goroutine) RenewsToken() bool {
	return strings.Contains(string(g), "startNegotiateClaimRenewer")
}

// bubble returns the number of the bubble that g belongs to, or "".
func (g Goroutine) bubble() string {
	header, _, _ := strings.Cut(string(g), "]:\n")
	_, rest, _ := strings.Cut(header, "synctest bubble ")
	number, _, _ := strings.Cut(rest, " ")
	return number
}

// Run is like synctest.Test, but returns the goroutines that are still blocked after f, instead of panicking.
func Run(t *testing.T, f func(*testing.T)) (leaked []Goroutine) {
	t.Helper()
	root := make(chan Goroutine, 1)
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if strings.Contains(fmt.Sprint(p), "blocked goroutines remain") {
			leaked = inBubbleOf(<-root)
		}
		if len(leaked) == 0 {
			panic(p)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		root <- Goroutine(debug.Stack())
		f(t)
	})
	return nil
}

// maxStacks limits the size of the stack traces of all goroutines.
const maxStacks = 64 << 20

func inBubbleOf(root Goroutine) (all []Goroutine) {
	stacks := make([]byte, maxStacks)
	for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		if g := Goroutine(stack); g.bubble() == root.bubble() {
			all = append(all, g)
		}
	}
	return all
}
