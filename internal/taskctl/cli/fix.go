package cli

import (
	"strings"

	"oneeffect/internal/core/wire"
)

// flagOfField has the flag for each field that a wire.Fix can name.
var flagOfField = map[string]string{
	wire.FieldAssert: "--assert-not-applied", wire.FieldNewKey: "--new-key", wire.FieldForgetSignals: "--forget-signals", wire.FieldOutOfOrder: "--out-of-order",
	wire.FieldStep: "--step STEP", wire.FieldAll: "--all", wire.FieldValue: "--value VALUE", wire.FieldForce: "--force",
}

// fixAdvice returns the flags that fix a rejected action, or "" if none does.
func fixAdvice(f wire.Fix) string {
	if omit, _, _ := strings.Cut(flagOfField[f.Omit], " "); omit != "" {
		return "omit " + omit
	}
	var flags []string
	for field := range strings.FieldsSeq(f.Set) {
		if flag := flagOfField[field]; flag != "" {
			flags = append(flags, flag)
		}
	}
	switch advice := "pass " + strings.Join(flags, " "); {
	case flags == nil:
		return ""
	case strings.Contains(f.Set, wire.FieldAssert):
		return "only if the downstream shows no effect, " + advice
	case f.Set == wire.FieldForgetSignals:
		return "only if it may start over without its stored signals, " + advice
	case f.Set == wire.FieldOutOfOrder:
		return "only if the downstream has no newer change that it would overwrite, " + advice
	default:
		return "to do that, " + advice
	}
}

// withFix appends the flags that fix a rejected action to the text of its error.
func withFix(text string, f wire.Fix) string { return strings.TrimSuffix(text+"; "+fixAdvice(f), "; ") }

// selectSkipped follows a bulk action that has skipped dead letters.
const selectSkipped = "to include skipped dead letters, pass their keys as arguments, or each ID as --sequence; --verdict or --failure includes only those skipped for their verdict or failure"
