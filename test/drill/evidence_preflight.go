package drill

import (
	"slices"

	"oneeffect/internal/azure/preflight"
	"oneeffect/test/evidence"
)

// preflightRecords converts the results of preflight checks to evidence records. A failed check invalidates the
// evidence.
func preflightRecords(verdicts []preflight.Verdict) []evidence.Record {
	verdicts = slices.DeleteFunc(slices.Clone(verdicts), func(v preflight.Verdict) bool { return v.Optional })
	records := make([]evidence.Record, len(verdicts))
	for i, v := range verdicts {
		records[i] = evidence.Record{Kind: evidence.KindPreflight, Expected: evidence.Held, Preflight: &evidence.Verdict{
			Reliance: v.Probe + ": " + v.Reliance, Expected: v.Expected, Seen: "sent " + v.Sent + "; observed: " + v.Seen, Holds: v.Holds,
		}}
	}
	return records
}
