package sim

import (
	"context"
	"strconv"
)

// progress names the feature whose workflows report how many instructions have run, before each and during its call.
// A call that hangs then renews its lease early. The feature erases checks that an erase leaves no progress.
const progress = "progress"

const checkProgress = "PROGRESS" // within one run, a claim's progress never goes back (progress/P3)

func init() {
	register(feature{
		name: progress, chance: 0.5, requires: []string{workflows}, stage: stageScripts, ambient: true, checks: []string{checkProgress},
		check: func(s *simulation) {
			newest := map[string]*document{}
			for _, c := range s.h.commits {
				for _, v := range c.versions {
					if v.doc == nil || v.doc.Progress == "" {
						continue
					}
					if before := newest[v.id]; before != nil && before.Run == v.doc.Run {
						was, _ := strconv.ParseFloat(before.Progress, 64)
						is, err := strconv.ParseFloat(v.doc.Progress, 64)
						s.expect(checkProgress, err == nil && is >= was, "the progress of %s went from %s to %s", v.id, before.Progress, v.doc.Progress)
					}
					newest[v.id] = v.doc
				}
			}
		},
	})
}

// reportsAt reports whether instruction n sets progress. A patch does not: it may run after a later step that had no effect.
func (in interpreter) reportsAt(wf *goWorkflow, n int) bool {
	return in.plan.has(progress) && !in.plan.Specs[wf.Payload.For].Program[n].Patch
}

// ran counts the instructions that were not skipped. A position would not do as progress: when a patch runs in front of
// a step that was already tried, the workflow itself comes to that step's position a second time.
func (t trail) ran() (count float64) {
	for _, outcome := range t {
		if outcome != sawSkipped {
			count++
		}
	}
	return count
}

// reporting makes the call of instruction n report a value between those before and after it.
func (in interpreter) reporting(wf *goWorkflow, n int, seen trail, call func(context.Context, goTask) (vendorResult, error)) func(context.Context, goTask) (vendorResult, error) {
	return func(ctx context.Context, t goTask) (vendorResult, error) {
		if in.reportsAt(wf, n) {
			t.SetProgress(seen.ran() + 0.5)
		}
		return call(ctx, t)
	}
}
