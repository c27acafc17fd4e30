package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/fleet/registry"
)

// addRegistered checks the consumer names, retry queues, unsent rows and send destinations that the workers of a queue or subscription have
// registered.
func (d *deployment) addRegistered(fleet registry.Fleet, source string) {
	var consumers, retryQueues, destinations []string
	for _, r := range fleet.Current(source) {
		consumers, destinations = append(consumers, r.Consumer), append(destinations, r.SendTo...)
		retryQueues = append(retryQueues, strings.ToLower(cmp.Or(r.RetryQueue, "(none)")))
	}
	if retryQueues := sortedSet(retryQueues); len(retryQueues) > 1 {
		detail := "its workers have the retry queues " + strings.Join(retryQueues, " and ") + ", so they cannot take over each other's tasks"
		d.warn(plain(source), plain(detail), "give all workers of the source the same -retry-queue, and keep one on each other retry queue until it is empty")
	}
	if fleet.FinishingQueue(source) != "" {
		d.warn(plain(source), "a worker has -finish-only, so it receives no new message from the source", "remove -finish-only (ONEEFFECT_WORKER_FINISH_ONLY), unless you are rolling back to another consumer")
	}
	for _, consumer := range sortedSet(consumers) {
		if hosts := fleet.Namespaces(consumer); len(hosts) > 1 {
			detail := fmt.Sprintf("consumer %s is registered from the namespaces %s; as a result, a key that one has processed is a duplicate in the other", consumer, strings.Join(hosts, " and "))
			d.warn(plain(source), plain(detail), registry.SharedClaimsRemedy)
		}
	}
	for _, rows := range fleet.UnsentRows(source) {
		problem, remedy := registry.DescribeUnsent(rows)
		d.warn(plain(source), plain(problem), remedy)
	}
	for _, name := range sortedSet(destinations) {
		d.findings = append(d.findings, sendFinding(fleet, source, name))
	}
}

// sendFinding reports whether the live workers of a source may send to a destination. If any worker was rejected,
// the finding reports that, even if other workers succeeded.
func sendFinding(fleet registry.Fleet, source, name string) finding {
	f := finding{Check: plain(name), State: stateUnknown, Detail: "not checked: no live worker has had a response from this destination"}
	for _, r := range fleet.Current(source) {
		if !r.Live(fleet.Now) || !slices.Contains(r.SendTo, name) {
			continue
		}
		for _, w := range r.Workers {
			switch c := w.SendCheck; {
			case c == nil || slices.Contains(c.Unknown, name):
			case slices.Contains(c.Rejected, name):
				cause := "its log has the cause"
				if c.Rejected[0] == name {
					cause = c.Cause
				}
				return finding{f.Check, stateBroken, plain("worker " + w.ID + " cannot send to it: " + cause), registry.SendRemedy + "; the worker checks again every minute"}
			default:
				f.State, f.Detail = stateHolds, plain("worker "+w.ID+" may send to it")
			}
		}
	}
	return f
}
