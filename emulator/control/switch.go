package control

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// SwitchState is an element of the GET /control/switches response.
type SwitchState struct {
	Name string `json:"name"`
	Off  bool   `json:"off"`
	Says string `json:"whenOff"` // behaviour while the switch is off
}

// Off reports whether the named emulator guarantee has been switched off. The switch for one entity, such as
// "cosmos.if-match/executions", also counts as off if the general switch, "cosmos.if-match", is off.
func (h *Hub) Off(name string) bool {
	off := *h.switches.Load()
	if len(off) == 0 {
		return false
	}
	base, _, _ := strings.Cut(name, "/")
	return off[name] || off[base]
}

// Switch disables the named emulator guarantee if off is true, and restores it otherwise.
func (h *Hub) Switch(name string, off bool) error {
	base, entity, hasEntity := strings.Cut(name, "/")
	known, ok := knownSwitches[base]
	switch {
	case !ok:
		return fmt.Errorf("switch %q: unknown name; valid switches are %s",
			name, strings.Join(slices.Sorted(maps.Keys(knownSwitches)), ", "))
	case hasEntity && !known.perEntity:
		return fmt.Errorf("switch %q: %s cannot be set per entity; omit the entity", name, base)
	case hasEntity && entity == "":
		return fmt.Errorf("switch %q: the entity after the / is missing", name)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	next := maps.Clone(*h.switches.Load())
	if off {
		next[name] = true
	} else {
		delete(next, name)
	}
	h.switches.Store(&next)
	return nil
}

// Switches lists the emulator behaviours that can be switched off, with their states. A switch for a single
// entity is listed only while it is off.
func (h *Hub) Switches() []SwitchState {
	off := *h.switches.Load()
	names := slices.Collect(maps.Keys(knownSwitches))
	for name := range off {
		if strings.Contains(name, "/") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	states := make([]SwitchState, 0, len(names))
	for _, name := range names {
		base, _, _ := strings.Cut(name, "/")
		states = append(states, SwitchState{Name: name, Off: off[name], Says: knownSwitches[base].off})
	}
	return states
}
