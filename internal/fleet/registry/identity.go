package registry

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// KeyFunc is the Reading.Key of a worker whose key comes from Go code. It is not a valid jq expression.
const KeyFunc = "KeyFunc"

// Reading has the flags from which a worker derives a message's claim id.
type Reading struct {
	Format   string `json:"format"`
	Key      string `json:"key,omitzero"`
	TypeFrom string `json:"typeFrom,omitzero"`
}

// Reading returns the part of a setup that decides which claims its workers find.
func (s Setup) Reading() Reading {
	if s.KeyFunc {
		s.Key = KeyFunc
	}
	return Reading{s.Format, strings.TrimSpace(s.Key), strings.TrimSpace(s.TypeFrom)}
}

// Against returns r's values of the flags that differ in other, as a worker takes them.
func (r Reading) Against(other Reading) string {
	var flags []string
	for _, f := range [][3]string{{"format", r.Format, other.Format}, {"key", r.Key, other.Key}, {"type-from", r.TypeFrom, other.TypeFrom}} {
		if f[1] != f[2] {
			flags = append(flags, "-"+f[0]+" "+Quote(f[1]))
		}
	}
	return strings.Join(flags, " ")
}

// Flags returns r as arguments of taskctl.
func (r Reading) Flags() string {
	return fmt.Sprintf("--format %s --key %s --type-from %s", r.Format, Quote(r.Key), Quote(r.TypeFrom))
}

// Quote returns text as one word of a shell.
func Quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// Finds reports whether a worker with r finds the marks that taskctl mark-done has written with the flags "marked". A key
// function cannot be compared.
func (r Reading) Finds(marked Reading) bool {
	if r.Key == KeyFunc || marked.Key == KeyFunc {
		marked.Key = r.Key
	}
	return r == marked
}

// Identity records what the ids and claims of one consumer depend on (registry/I1).
type Identity struct {
	Consumer   string               `json:"consumer"`
	Account    string               `json:"account,omitzero"`     // the host of the Cosmos DB account; see NamespaceOf
	Namespaces []string             `json:"namespaces,omitempty"` // sorted
	Handlers   map[string]Readings  `json:"handlers,omitempty"`
	Sources    map[string]Reception `json:"sources,omitempty"` // by Setup.Source

	// Marked has the flags of a taskctl mark-done that no worker has confirmed yet. The next worker must have them.
	Marked *Reading `json:"marked,omitzero"`
	// Accepted is the last change that an operator has accepted.
	Accepted Acceptance `json:"accepted,omitzero"`
	// Restore is the reason with which the last restore was accepted, by which a repeat is recognised.
	Restore string `json:"restore,omitzero"`
	// Refused is set if the last worker that started has exited, because it differs.
	Refused Refusal `json:"refused,omitzero"`
}

// Refusal records why a worker has exited at its start. Such a worker never registers.
type Refusal struct {
	At        time.Time `json:"at"` // by the clock of Cosmos DB
	Source    string    `json:"source"`
	Namespace string    `json:"namespace,omitzero"`
	Cause     string    `json:"cause"` // with what ends it
}

// Readings are the values with which one handler runs.
type Readings struct {
	Allowed  []Reading `json:"allowed"`            // they give every message the same id; the newest is last
	Replaced []Reading `json:"replaced,omitempty"` // the values before the last change that gave messages new ids
}

// Newest returns the value that was recorded last.
func (r Readings) Newest() Reading {
	if len(r.Allowed) == 0 {
		return Reading{}
	}
	return r.Allowed[len(r.Allowed)-1]
}

// Reception records since when a claim exists for every message of a source that may have been applied (worker/W23).
type Reception struct {
	Since     time.Time `json:"since,omitzero"`     // by the clock of Cosmos DB; zero if release 0.8.0 received first
	Finishing bool      `json:"finishing,omitzero"` // a worker has had -finish-only, so another consumer may have taken over
}

// Acceptance records who has run taskctl accept, and why.
type Acceptance struct {
	By     string `json:"by,omitzero"`
	Reason string `json:"reason,omitzero"`
}

// OfConsumer returns the registrations of a consumer's workers with handlers, in every namespace. The most recently
// seen comes first.
func (f Fleet) OfConsumer(consumer string) Fleet {
	own := slices.DeleteFunc(f.Everywhere().Registrations, func(r Registration) bool { return r.Consumer != consumer || len(r.Types) == 0 })
	slices.SortStableFunc(own, func(a, b Registration) int { return b.Workers[0].LastSeen.Compare(a.Workers[0].LastSeen) })
	return Fleet{Now: f.Now, Registrations: own}
}

// Adopt records the handlers that only workers of release 0.8.0 have run: with the values of its live workers, or else
// of the newest.
func (i *Identity) Adopt(f Fleet) {
	own := f.OfConsumer(i.Consumer).Registrations
	for _, r := range own {
		if _, recorded := i.Sources[r.Source()]; !recorded {
			i.receive(r.Source(), Reception{Finishing: r.FinishOnly})
		}
	}
	known, hadNamespace := maps.Clone(i.Handlers), len(i.Namespaces) > 0
	for _, live := range []bool{true, false} {
		for _, r := range own {
			for _, name := range r.Types {
				if r.Live(f.Now) != live || known[name].Allowed != nil || !live && i.Handlers[name].Allowed != nil {
					continue
				}
				if allowed := i.Handlers[name].Allowed; !slices.Contains(allowed, r.Reading()) {
					i.set(name, Readings{Allowed: slices.Insert(allowed, 0, r.Reading())})
				}
				if !hadNamespace {
					i.AddNamespace(r.Namespace)
				}
			}
		}
	}
}

func (i *Identity) set(handler string, r Readings) {
	if i.Handlers == nil {
		i.Handlers = map[string]Readings{}
	}
	i.Handlers[handler] = r
}

func (i *Identity) receive(source string, r Reception) {
	if i.Sources == nil {
		i.Sources = map[string]Reception{}
	}
	i.Sources[source] = r
}

// Receive records that a worker is about to receive, and returns the Reception.Since of its source.
func (i *Identity) Receive(worker Setup, f Fleet) time.Time {
	source := worker.Source()
	r, recorded := i.Sources[source]
	if worker.FinishOnly {
		r.Finishing = true
	} else if !recorded || r.Finishing || f.OfConsumer(i.Consumer).FinishingQueue(source) != "" {
		r = Reception{Since: f.Now}
	}
	i.receive(source, r)
	return r.Since
}

// Restart records that claims from before now may be missing, on every source.
func (i *Identity) Restart(now time.Time) {
	for source, r := range i.Sources {
		i.Sources[source] = Reception{Since: now, Finishing: r.Finishing}
	}
}

// AddNamespace records a namespace, unless host is empty.
func (i *Identity) AddNamespace(host string) {
	if at, found := slices.BinarySearch(i.Namespaces, host); !found && host != "" {
		i.Namespaces = slices.Insert(i.Namespaces, at, host)
	}
}

// HandlerNames returns the names of the recorded handlers, sorted.
func (i *Identity) HandlerNames() []string { return slices.Sorted(maps.Keys(i.Handlers)) }

// OtherAccount reports whether the consumer's claims were written in another account than the given one.
func (i *Identity) OtherAccount(host string) bool { return i.Account != "" && i.Account != host }

// OtherNamespace reports whether the consumer's messages have come only from other namespaces than the given one.
func (i *Identity) OtherNamespace(host string) bool {
	return host != "" && len(i.Namespaces) > 0 && !slices.Contains(i.Namespaces, host)
}

// Differing returns those of the handlers that are recorded, and may not run with r.
func (i *Identity) Differing(handlers []string, r Reading) []string {
	return slices.DeleteFunc(slices.Clone(handlers), func(name string) bool {
		recorded, known := i.Handlers[name]
		return !known || slices.Contains(recorded.Allowed, r)
	})
}

// Allow lets the handlers run with r, in addition to their recorded values.
func (i *Identity) Allow(handlers []string, r Reading) {
	for _, name := range handlers {
		if recorded := i.Handlers[name]; !slices.Contains(recorded.Allowed, r) {
			recorded.Allowed = append(recorded.Allowed, r)
			i.set(name, recorded)
		}
	}
}

// Replace lets the handlers run only with r.
func (i *Identity) Replace(handlers []string, r Reading) {
	for _, name := range handlers {
		i.set(name, Readings{Allowed: []Reading{r}, Replaced: i.Handlers[name].Allowed})
	}
}

// Join records a worker that is known not to differ.
func (i *Identity) Join(worker Setup, account string) {
	i.Account, i.Marked = cmp.Or(i.Account, account), nil
	if i.Refused.Source == worker.Source() {
		i.Refused = Refusal{}
	}
	i.AddNamespace(worker.Namespace)
	i.Allow(worker.Types, worker.Reading())
}
