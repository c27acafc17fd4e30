package oneeffecttest

import (
	"os"
	"os/exec"
	"testing"
)

func TestCrashTest_PassesOneCall(t *testing.T) { CrashTest(t, oneCall(idempotent, post, false)) }

// BenchmarkCrashTest measures the whole crash test of a one-call handler. Virtual time needs a *testing.T, which a
// benchmark lacks, so each iteration runs the test above in a child process.
func BenchmarkCrashTest(b *testing.B) {
	for b.Loop() {
		if out, err := exec.CommandContext(b.Context(), os.Args[0], "-test.run=^TestCrashTest_PassesOneCall$").CombinedOutput(); err != nil {
			b.Fatalf("%v\n%s", err, out)
		}
	}
}
