package registry

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// SeparationSteps is the advice for deployments in two Service Bus namespaces that have shared a consumer, and so its claims.
// source has taskctl's flags for their queue or subscription. A new consumer remembers no key, so the marks come first.
func SeparationSteps(source string) string {
	return "the shared consumer drops every key that either has used, so give each a consumer of its own, or only one if their producers never use the same key. For each, in this order: " +
		"(1) stop its workers. If it has a retry or a dead letter, first stop its producer, and end that task with the release and consumer that started it; " +
		"those workers still drop queued orders with the other's keys, so check these in its downstream, and resend them at the end. " +
		"(2) Connect taskctl to its namespace, and mark the keys that its downstream has applied, or their resends run again: " +
		MarkCommand(source, "NEW") + ". (3) Deploy it with -consumer NEW, and keep that flag in a rollback"
}

// MarkCommand returns the command that gives a consumer the keys that another has applied.
func MarkCommand(source, consumer string) string {
	return "taskctl mark-done " + source + " --consumer " + consumer + " --message-type TYPE --file KEYS --reason TEXT, with the TYPE that taskctl find shows for such a key, or '' if it shows -"
}

// NamespaceOf normalises a Service Bus host name or endpoint to the form that workers register in Setup.Namespace.
// It retains a non-standard port, because the port distinguishes two emulators.
func NamespaceOf(address string) string {
	host := strings.ToLower(strings.TrimSpace(address))
	if _, rest, ok := strings.Cut(host, "://"); ok {
		host = rest
	}
	host, _, _ = strings.Cut(host, "/")
	for _, port := range []string{":443", ":5671", ":5672"} {
		host = strings.TrimSuffix(host, port)
	}
	if name, _, _ := strings.Cut(host, ":"); name == "localhost" {
		return "127.0.0.1" + host[len(name):]
	}
	return host
}

// In returns f with the registrations of other Service Bus namespaces moved to f.Elsewhere. One namespace can have
// several host names, so a different host name alone proves nothing. A host counts as another namespace only if its
// workers use a different consumer name for a source of the same name. For example, they read "orders" as consumer
// "test", while the workers of the given namespace read "orders" as consumer "prod".
func (f Fleet) In(namespace string) Fleet {
	if namespace == "" {
		return f
	}
	inUse := f.withCurrentConsumer()
	own := map[string][]string{} // consumers by source
	for _, r := range inUse {
		if r.Namespace == namespace {
			own[r.Source()] = append(own[r.Source()], r.Consumer)
		}
	}
	other := map[string]bool{}
	for _, r := range inUse {
		if consumers, shared := own[r.Source()]; shared && !slices.Contains(consumers, r.Consumer) {
			other[r.Namespace] = true
		}
	}
	seen := Fleet{Now: f.Now, Format: f.Format}
	for _, r := range f.Registrations {
		if other[r.Namespace] {
			seen.Elsewhere = append(seen.Elsewhere, r)
		} else {
			seen.Registrations = append(seen.Registrations, r)
		}
	}
	return seen
}

// Everywhere returns a Fleet with the workers of all Service Bus namespaces. It moves the registrations in
// f.Elsewhere to the end of f.Registrations.
func (f Fleet) Everywhere() Fleet {
	f.Registrations, f.Elsewhere = slices.Concat(f.Registrations, f.Elsewhere), nil
	return f
}

// In returns r without the workers of other Service Bus namespaces and their settings. Fleet.In decides which
// workers those are.
func (r Record) In(namespace string, now time.Time) Record {
	others := namespacesOf(r.Fleet(now).In(namespace).Elsewhere)
	own := Record{Setups: maps.Clone(r.Setups), Workers: maps.Clone(r.Workers)}
	maps.DeleteFunc(own.Setups, func(_ string, s StoredSetup) bool { return slices.Contains(others, s.Namespace) })
	maps.DeleteFunc(own.Workers, func(_ string, w StoredWorker) bool { return slices.Contains(others, r.Setups[w.Setup].Namespace) })
	return own
}

// Namespaces returns the sorted Service Bus namespaces whose workers use this consumer name. Such namespaces share
// claims, so a key that was processed in one is a duplicate in the others. Stopped workers count, because their
// deployment may be scaled to zero.
func (f Fleet) Namespaces(consumer string) []string {
	return namespacesOf(slices.DeleteFunc(f.Everywhere().withCurrentConsumer(), func(r Registration) bool { return r.Consumer != consumer }))
}

// FormerNamespaces returns the sorted namespaces whose workers have left this consumer for another. It still has their keys.
func (f Fleet) FormerNamespaces(consumer string) []string {
	current := f.Namespaces(consumer)
	return namespacesOf(slices.DeleteFunc(f.Everywhere().Registrations, func(r Registration) bool {
		return r.Consumer != consumer || r.Namespace == "" || slices.Contains(current, r.Namespace)
	}))
}

// OtherConsumer returns the consumer under which a worker's handlers last ran on its source and in its namespace, or "" if
// that may be the worker's own.
func (f Fleet) OtherConsumer(worker Setup) (other string) {
	for _, r := range f.Everywhere().withCurrentConsumer() {
		if r.Namespace != worker.Namespace || r.Source() != worker.Source() || !slices.ContainsFunc(r.Types, func(name string) bool { return slices.Contains(worker.Types, name) }) {
			continue
		}
		if other = r.Consumer; other == worker.Consumer {
			return ""
		}
	}
	return other
}

// withCurrentConsumer returns the registrations that have a namespace, except those whose
// deployment has changed its consumer since.
func (f Fleet) withCurrentConsumer() []Registration {
	return slices.DeleteFunc(slices.Clone(f.Registrations), func(r Registration) bool {
		return r.Namespace == "" || slices.ContainsFunc(f.Registrations, func(next Registration) bool {
			return next.Namespace == r.Namespace && next.Consumer != r.Consumer && next.Source() == r.Source() && next.replaces(r, f.Now)
		})
	})
}

// replaces reports whether r's workers have replaced old's workers, as in a deployment.
func (r Registration) replaces(old Registration, now time.Time) bool {
	started := r.Workers[0].StartedAt
	if old.Live(now) {
		// old's workers may have been killed: they then count as live for a while, but their LastSeen no longer
		// advances. So r replaces them if it started after they were last seen.
		return r.Live(now) && started.After(old.Workers[0].LastSeen)
	}
	return r.Live(now) || started.After(old.Workers[0].StartedAt)
}

func namespacesOf(registrations []Registration) (hosts []string) {
	for _, r := range registrations {
		hosts = append(hosts, r.Namespace)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}
