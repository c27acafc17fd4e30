package constraints_test

import (
	"fmt"
	"time"

	"oneeffect/internal/constraints"
)

// A claim that is forgotten while messages of its task can still live: by itself each
// of the two numbers is fine.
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
