package advice

import (
	"strings"

	"oneeffect/internal/tasks/deadletter"
)

// outOfOrder marks each step that runs an ordered task again although it has lost its place.
func (p *plan) outOfOrder() {
	if p.Letter == nil || !p.Letter.LostPlace() {
		return
	}
	for i := range p.steps {
		s := &p.steps[i]
		if p.IsAboutTask(*s) && (s.Do == Replay || s.Do == Assert || s.Do == LookUp || s.Do == Repair) {
			s.Fact, s.OutOfOrder = strings.TrimSuffix(deadletter.WhyOutOfOrder+": check that first; "+s.Fact, "; "), true
		}
	}
}
