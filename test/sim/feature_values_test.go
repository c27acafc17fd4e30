package sim

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
	cosmosemulator "oneeffect/emulator/cosmos"
)

// largeValues is the feature in which the results of some tasks' steps are just too large for the claim. With it, a
// long sleep lasts 300 days. The checks of lists and workflows show that each step gets the result that it should.
const largeValues = "large-values"

// checkValue names the check that a value is stored before its claim refers to it, lasts as long as the unfinished
// claim, and is read as it was returned (claim/C34).
const checkValue = "VALUE"

const (
	// sawWrongValue is the outcome of a read-only step whose result is that of another step, task or payload.
	sawWrongValue = "wrong-value"

	valuePrefix = "~value:"
	valueSlack  = 25 * time.Hour // a day, and the jumps of the servers' clock

	valueOrphaned  = "a large value is stored and never recorded"
	valueTakenOver = "a claim with a large value is taken over"
	valueExtended  = "a large value is extended"
)

func init() {
	register(feature{
		name: largeValues, chance: 0.25, stage: stageScripts,
		checks: []string{checkValue}, counts: []string{valueOrphaned, valueTakenOver, valueExtended},
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				if t.Large = t.Dormant || c.oneIn(2); t.Large {
					c.shapes(t)
				}
			})
			for n := 0; n < 2 && c.plan.has(crashes); n++ {
				kill := step{At: c.time(0, 5*time.Minute), For: c.time(second, 40*second), Kind: killsAt, Target: c.anyWorker(), Droppable: true}
				kill.Rule = &control.Rule{Match: control.Match{Service: "cosmos", Operation: "create", Contains: map[string]string{"/id": valuePrefix}}, Do: "hold", When: "after", Times: 1}
				if c.oneIn(3) {
					kill.Kind, kill.Rule.When, kill.Rule.Late = killsLate, "", true
				}
				c.add(kill)
			}
		},
		check: func(s *simulation) {
			for _, t := range s.tasks() {
				if t.Large {
					s.checkValues(t.ID)
				}
			}
		},
	})
}

// padding returns what makes a result of the task large, or "". It names the step and the payload's revision.
func (t *taskSpec) padding(step string, rev int) string {
	if t == nil || !t.Large {
		return ""
	}
	return fmt.Sprint("/", step, "/", rev, strings.Repeat(".", 16<<10))
}

// itemLife has the fields that decide when an item expires.
type itemLife struct {
	Written int64 `json:"_ts"`
	TTL     int64 `json:"ttl"`
}

func (l itemLife) expires() time.Time { return time.Unix(l.Written+l.TTL, 0) }

// neededUntil returns how long a claim's values must last. A claim of an existing queue has the largest time to live, 68
// years, which no value that was written earlier can match. Its values must have half of that left (claim/C45).
func (l itemLife) neededUntil() time.Time {
	if l.TTL == math.MaxInt32 {
		l.TTL /= 2
	}
	return l.expires()
}

// valueWrite is a write of a value's item. Its life is zero after a delete.
type valueWrite struct {
	itemLife
	id string
	n  int // the position of the next commit or call
}

func (w *witness) committedValue(v cosmosemulator.Version) {
	if !strings.HasPrefix(v.ID, valuePrefix) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	write := valueWrite{id: v.ID, n: len(w.commits) + len(w.calls)}
	if err := json.Unmarshal(v.Text, &write.itemLife); err != nil && v.Text != nil {
		w.decodeErrors = append(w.decodeErrors, err.Error())
	}
	w.values = append(w.values, write)
}

type largeReference struct {
	Large struct{ Digest string }
}

func (s *simulation) checkValues(task string) {
	for _, r := range s.vendor.requests(task) {
		s.expect(checkValue, !strings.Contains(r.After, sawWrongValue), "%s has read a wrong value: %s", task, r.After)
	}
	prefix, recorded, claims := valuePrefix+s.claimID(task)+"~", map[string]bool{}, s.claimsOf(task)
	s.h.mu.Lock()
	writes := slices.DeleteFunc(slices.Clone(s.h.values), func(w valueWrite) bool { return !strings.HasPrefix(w.id, prefix) })
	s.h.mu.Unlock()
	for n, v := range claims {
		var c struct {
			itemLife
			Steps    map[string]largeReference
			Workflow struct{ Entries []largeReference }
			Failure  struct{ LacksValueOf string }
		}
		s.Must(json.Unmarshal(v.versions[0].text, &c))
		s.expect(checkValue, c.Failure.LacksValueOf == "", "%s has lost the value of %s", task, c.Failure.LacksValueOf)
		for _, r := range slices.AppendSeq(c.Workflow.Entries, maps.Values(c.Steps)) {
			id := prefix + r.Large.Digest
			if recorded[id] = true; id == prefix || v.Status == "COMPLETED" || v.Status == "CANCELLED" {
				continue
			}
			until := expiryAt(writes, id, v.n)
			s.expect(checkValue, c.neededUntil().Sub(until) < valueSlack, "at event %d, the claim of %s needs its value until %v, which lasts until %v", v.seq, task, c.neededUntil(), until)
			if n > 0 && claims[n-1].held() && claims[n-1].Fence < v.Fence {
				s.count(valueTakenOver)
			}
		}
	}
	for i, w := range writes {
		if !recorded[w.id] {
			s.count(valueOrphaned)
		} else if slices.ContainsFunc(writes[:i], func(earlier valueWrite) bool { return earlier.id == w.id && earlier.TTL < w.TTL }) {
			s.count(valueExtended)
		}
	}
}

// expiryAt returns when an item was to expire at commit n, or the zero time if it did not exist.
func expiryAt(writes []valueWrite, id string, n int) (until time.Time) {
	for _, w := range writes {
		if w.id == id && w.n <= n {
			until = w.expires()
		}
	}
	return until
}
