package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

// ledger is the downstream emulator's own record of calls and effects. It is the authority on how many
// effects occurred.
type ledger struct {
	Effects int     `json:"effects"`
	Entries []entry `json:"entries"`
}

// entry is the downstream's record of the calls with one path and idempotency key.
type entry struct {
	Path    string `json:"path"`
	Key     string `json:"key"`
	Calls   int    `json:"calls"`
	Effects int    `json:"effects"`
}

// ledger fetches the downstream's record of calls and effects.
func (s *system) ledger(ctx context.Context) (ledger, error) {
	answer, _, err := ask(ctx, http.DefaultClient, http.MethodGet, "http://"+s.downstream+"/ledger", nil)
	if err != nil {
		return ledger{}, err
	}
	var l ledger
	if err := json.Unmarshal(answer, &l); err != nil {
		return ledger{}, fmt.Errorf("read the ledger: %w", err)
	}
	return l, nil
}
