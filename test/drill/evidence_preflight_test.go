package drill

import (
	"testing"

	"oneeffect/internal/azure/preflight"
)

func TestPreflightRecords_KeepAFallbackAndOmitOptionalProbes(t *testing.T) {
	verdicts := []preflight.Verdict{
		{Probe: "ttl", Holds: true}, {Probe: "change-feed", Holds: true, Fallback: true}, {Probe: "sessions", NotChecked: true, Optional: true},
	}
	if records := preflightRecords(verdicts); len(records) != 2 || !records[0].Preflight.Holds || !records[1].Preflight.Holds {
		t.Errorf("the evidence is %+v, want two checks that hold", records)
	}
}
