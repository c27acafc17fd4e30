package cosmos_test

import (
	"errors"
	"testing"
	"testing/synctest"

	emulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/test/fixture"
)

// The check of the account uses the document that the first request has read (cosmos/K13).
func TestCheckAccount_NeedsSessionConsistency(t *testing.T) {
	for level, want := range map[string]error{"Strong": nil, "Session": nil, "ConsistentPrefix": cosmos.ErrUnsuitableAccount, "Eventual": cosmos.ErrUnsuitableAccount} {
		synctest.Test(t, func(t *testing.T) {
			f := fixture.New(t, fixture.Options{Cosmos: emulator.Options{Consistency: level}})
			db := f.OpenCosmos("worker")
			f.Must(db.CheckFormat(t.Context()))
			before := f.Hub.Last()
			if err := db.CheckAccount(); !errors.Is(err, want) || f.Hub.Last() != before {
				t.Errorf("%s: got %v after %d events, want %v after none", level, err, f.Hub.Last()-before, want)
			}
		})
	}
}
