package cli

import (
	"cmp"
	"fmt"
	"strings"

	"oneeffect/internal/fleet/registry"
)

// addRegistered checks the consumer names and retry queues that the workers of a queue or subscription have registered.
func (d *deployment) addRegistered(fleet registry.Fleet, source string) {
	var consumers, retryQueues []string
	for _, r := range fleet.Current(source) {
		consumers = append(consumers, r.Consumer)
		retryQueues = append(retryQueues, strings.ToLower(cmp.Or(r.RetryQueue, "(none)")))
	}
	if retryQueues := sortedSet(retryQueues); len(retryQueues) > 1 {
		detail := "its workers have the retry queues " + strings.Join(retryQueues, " and ") + ", so they cannot take over each other's tasks"
		d.warn(plain(source), plain(detail), "give all workers of the source the same -retry-queue, and keep one on each other retry queue until it is empty")
	}
	for _, consumer := range sortedSet(consumers) {
		from := sourceOf(fleet.Current(source)[0].Setup)
		from.RetryQueue = ""
		steps := registry.SeparationSteps(plain(from.Flags()))
		switch hosts, former := fleet.Namespaces(consumer), fleet.FormerNamespaces(consumer); {
		case len(hosts) > 1:
			detail := fmt.Sprintf("consumer %s is registered from the namespaces %s; as a result, a key that one has processed is a duplicate in the other", consumer, strings.Join(hosts, " and "))
			d.warn(plain(source), plain(detail), "if they are separate deployments, such as staging and production, "+steps)
		case len(hosts) == 1 && len(former) > 0:
			detail := fmt.Sprintf("%s has left consumer %s, which still has its keys; as a result, they are duplicates in %s", strings.Join(former, " and "), consumer, hosts[0])
			d.warn(plain(source), plain(detail), "only the deployment in "+plain(hosts[0])+" is left to separate: "+steps)
		}
	}
}
