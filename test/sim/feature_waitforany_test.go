package sim

import (
	"fmt"
	"slices"
	"strings"

	"oneeffect"
)

// This feature turns some waits for a signal into a WaitForAny. It runs after "signals", which adds the waits.
func init() {
	register(feature{
		name: "wait-for-any", chance: 0.55, requires: []string{signalling}, stage: stagePrograms,
		generate: func(c *choice) {
			c.eachProgram(func(c *choice, t *taskSpec) {
				for n, i := range t.Program {
					if i.Op == opAwait && !c.oneIn(4) {
						t.Program[n].AnyOf = c.signalNames(t, i.Signal)
						c.shapes(t)
					}
				}
			})
		},
	})
}

// signalNames returns the signal names for a WaitForAny: the given name, and up to two that other waits also use. It
// may plan a signal for each added name.
func (c *choice) signalNames(t *taskSpec, own string) []string {
	names := []string{own}
	for range 2 {
		name := oneOf(c, "cancel", "cancel", "reply", "progress")
		if !slices.Contains(names, name) {
			names = slices.Insert(names, c.IntN(len(names)+1), name)
		}
		if c.oneIn(2) {
			c.signal(signalPlan{Task: t.ID, Name: name, Malformed: c.oneIn(6)}, c.soonAfter(t.At))
		}
	}
	return names
}

// awaits reports whether the instruction waits for a signal with the given name.
func (i instruction) awaits(name string) bool {
	return i.Signal == name || slices.Contains(i.AnyOf, name)
}

// await waits for a signal and returns its value. If WaitForAny reports the wrong name or sets the wrong variable,
// await returns a value that was never sent, so that a check fails.
func (in interpreter) await(wf *goWorkflow, i instruction, n int) (string, error) {
	if i.AnyOf == nil {
		return oneeffect.WaitForSignal[string](wf, i.Signal, i.Wait)
	}
	values := make([]string, len(i.AnyOf))
	var cases []oneeffect.SignalCase
	for k, name := range i.AnyOf {
		cases = append(cases, oneeffect.OnSignal(name, &values[k]))
	}
	name, err := wf.WaitForAny(anyWaitName(n), i.Wait, cases...)
	if err != nil {
		return "", err
	}
	value := strings.Join(values, "")
	original, _, _ := strings.Cut(value, "r") // remove the suffix that signalSender.repaired adds
	sent := slices.Contains(planned[signalsPlan](in.plan).Signals, signalPlan{Task: wf.Payload.For, Name: name, Value: original})
	if k := slices.Index(i.AnyOf, name); !sent || k < 0 || values[k] != value {
		return name + "=" + strings.Join(values, ","), nil
	}
	return value, nil
}

func anyWaitName(n int) string { return fmt.Sprint("any:", n) }

// waitReads reports whether a wait accepts a signal. The arguments are the wait's name in the journal and the
// signal's name.
func waitReads(program []instruction, wait, signal string) bool {
	for n, i := range program {
		if wait == anyWaitName(n) {
			return i.awaits(signal)
		}
	}
	return wait == signal
}
