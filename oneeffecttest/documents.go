package oneeffecttest

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"oneeffect/emulator/cosmos"
	"oneeffect/internal/claim"
)

// documents follows the commits of the Cosmos DB emulator.
type documents struct {
	claimsContainer string

	mu       sync.Mutex
	claimIDs []string
	items    map[string]string // projection states, by resource ID
}

func (d *documents) committed(container string, versions []cosmos.Version) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, v := range versions {
		var fields map[string]json.RawMessage
		switch {
		case container == d.claimsContainer:
			if !housekeeping(v.ID) && !slices.Contains(d.claimIDs, v.ID) {
				d.claimIDs = append(d.claimIDs, v.ID)
			}
		case v.ID == "item" && json.Unmarshal(v.Text, &fields) == nil:
			state := container
			for _, name := range slices.Sorted(maps.Keys(fields)) {
				if !strings.HasPrefix(name, "_") && name != "id" && name != "ttl" {
					state += " " + name + "=" + string(fields[name])
				}
			}
			if d.items == nil {
				d.items = map[string]string{}
			}
			d.items[container+string(fields["_rid"])] = state
		}
	}
}

// housekeeping reports whether a document ID belongs to the worker and not to a task.
func housekeeping(id string) bool { return strings.HasPrefix(id, "~") || id == "startup.check" }

// states returns every projection state, in a form that can be compared between runs.
func (d *documents) states() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Values(d.items))
}

func (s *System) claims() (claims []claim.Claim) {
	s.t.Helper()
	s.documents.mu.Lock()
	ids := slices.Clone(s.documents.claimIDs)
	s.documents.mu.Unlock()
	for _, id := range ids {
		stored, err := s.conns.Cosmos.Claims().Record(id).Read(s.ctx)
		s.must(err)
		claims = append(claims, stored.Claim)
	}
	return claims
}
