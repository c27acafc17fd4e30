package constraints_test

import (
	"fmt"
	"time"

	"oneeffect/internal/wiring/constraints"
)

// The claim would expire before its message, although each value is valid alone.
func ExampleCheck() {
	s := constraints.Defaults()
	s.Worker.Keep = constraints.Is("-keep", 7*24*time.Hour)
	violations, _ := constraints.Check(s)
	for _, v := range violations {
		fmt.Println(v.ID+":", v.Consequence)
		fmt.Println("remedy:", v.Remedy)
	}
	// Output:
	// H11: a claim can expire before its message, which risks a second effect
	// remedy: lower -max-attempts or an idempotent task's retry.backoff; or raise -keep
	// H11: a claim can expire before its message, which risks a second effect
	// remedy: lower -max-attempts; or raise -keep
}
