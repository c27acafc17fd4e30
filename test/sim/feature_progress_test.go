package sim

import (
	"context"
	"math"
	"strconv"

	"oneeffect/internal/message"
)

// progress names the feature whose workflows report how many instructions have run, before each and during its call.
// A call that hangs then renews its lease early. The feature erases checks that an erase leaves no progress.
const progress = "progress"

const checkProgress = "PROGRESS" // a claim's progress goes back only in the call that repeats a rejected step (progress/P3)

func init() {
	register(feature{
		name: progress, chance: 0.5, requires: []string{workflows}, stage: stageScripts, ambient: true, checks: []string{checkProgress},
		check: func(s *simulation) {
			newest, repeats := map[string]string{}, map[string]bool{}
			for _, c := range s.h.commits {
				for _, v := range c.versions {
					if v.doc == nil || v.container != "claims" {
						continue
					}
					if before := newest[v.id]; before != v.doc.Progress && v.doc.Progress != "" { // a repair or an erase removes it
						was, _ := strconv.ParseFloat(before, 64)
						is, err := strconv.ParseFloat(v.doc.Progress, 64)
						inCall := is != math.Floor(is)
						s.expect(checkProgress, err == nil && (is >= was || repeats[v.id] && inCall), "the progress of %s went from %s to %s", v.id, before, v.doc.Progress)
						repeats[v.id] = false
					}
					newest[v.id], repeats[v.id] = v.doc.Progress, repeats[v.id] || v.doc.awaitsRejectedStep()
				}
			}
		},
	})
}

// awaitsRejectedStep reports whether a function has failed after a rejected step, which a replay then repeats. The
// function may have reported the value after that step.
func (d *document) awaitsRejectedStep() bool {
	return d.Failure != nil && len(d.Plan) > 0 && (d.Failure.Reason == message.WorkflowFailed || d.Failure.Reason == message.DownstreamRejected)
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
