package registry

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"maps"
	"slices"
	"time"
)

// maxUnusedBytes limits the total size of the stored setups that no live worker uses, because Cosmos DB charges every
// write for the whole record. The last setup of each source in each namespace is exempt.
const maxUnusedBytes = 16 << 10

// workerBytes is about the size of a stored Worker and its key.
const workerBytes = 300

// Record is the Cosmos DB item that holds all registrations. Workers with the same configuration share one stored
// Setup, so the item does not grow as replicas come and go.
type Record struct {
	Setups  map[string]StoredSetup  `json:"setups"`  // by Entry.SetupID
	Workers map[string]StoredWorker `json:"workers"` // by the random id of the worker's process (Entry.Process)
}

// StoredSetup is a worker configuration as stored in Cosmos DB, with the worker that last wrote it.
type StoredSetup struct {
	Setup
	Last  Worker    `json:"last"`
	Since time.Time `json:"since,omitzero"` // when the first worker with this Setup started

	// Resumed is set when a worker starts on this Setup's queue or subscription and finds no live worker there. The
	// stopped workers' time to restart (Grace) counts from then. Resumed is cleared when a worker with this Setup next
	// writes its registration.
	Resumed time.Time `json:"resumed,omitzero"`
}

// StoredWorker is a Worker and the id of its Setup.
type StoredWorker struct {
	Worker
	Setup string `json:"setup"`
}

// Entry is the registration that one worker process writes to Cosmos DB.
type Entry struct {
	Process string // a random id of the process, because workers on one host have the same default worker id
	Setup   Setup
	Worker  Worker
	Since   time.Time // when the first known worker with this Setup started
}

// SetupID returns a hash of the entry's Setup, which is the same for equal setups.
func (e Entry) SetupID() string {
	sum := sha256.Sum256(e.Setup.identity())
	return hex.EncodeToString(sum[:8])
}

// StoredSetup returns the worker's settings in the form that is stored in Record.Setups.
func (e Entry) StoredSetup() StoredSetup {
	return StoredSetup{Setup: e.Setup, Last: e.Worker, Since: cmp.Or(e.Since, e.Worker.StartedAt)}
}

// StoredWorker returns the value for Record.Workers.
func (e Entry) StoredWorker() StoredWorker { return StoredWorker{e.Worker, e.SetupID()} }

// identity encodes the settings that distinguish one Setup from another. It omits KeyWindows, Exclusive and Remembers, so that
// a worker keeps the Setup that it had in a release which did not register them.
func (s Setup) identity() []byte {
	s.KeyWindows, s.Exclusive, s.Remembers = nil, nil, false
	return s.encoded()
}

func (s Setup) encoded() []byte {
	// Marshal cannot fail on a Setup, which holds only plain values such as strings and numbers.
	text, _ := json.Marshal(s, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
	return text
}

// With returns the record with e added. It drops workers that can no longer have a call or write in flight, and
// worker configurations (setups) that have expired or exceed maxUnusedBytes.
func (r Record) With(e Entry) Record {
	now := e.Worker.LastSeen
	next := Record{Setups: map[string]StoredSetup{}, Workers: map[string]StoredWorker{}}
	maps.Copy(next.Setups, r.Setups)
	maps.Copy(next.Workers, r.Workers)
	if source, own := e.Setup.Source(), r.In(e.Setup.Namespace, now); !own.Fleet(now).Serves(source, "") {
		for id, s := range own.Setups {
			if s.Source() == source {
				s.Resumed = cmp.Or(s.Resumed, now)
				next.Setups[id] = s
			}
		}
	}
	next.Setups[e.SetupID()], next.Workers[e.Process] = e.StoredSetup(), e.StoredWorker()
	maps.DeleteFunc(next.Workers, func(_ string, w StoredWorker) bool { return now.After(w.quietAt()) })

	live, seen, unused := next.liveWorkers(now), map[string]bool{}, 0
	for _, id := range next.newestFirst() {
		s := next.Setups[id]
		address := s.Namespace + "/" + s.Source()
		superseded := len(live[id]) == 0 && seen[address]
		if seen[address] = true; superseded {
			unused += len(s.encoded()) + workerBytes
		}
		if s.expired(now) || superseded && unused > maxUnusedBytes {
			delete(next.Setups, id)
		}
	}
	return next
}

// Fleet returns the workers' registrations that have not expired. It does not set the result's Format field.
func (r Record) Fleet(now time.Time) Fleet {
	f, live := Fleet{Now: now}, r.liveWorkers(now)
	for _, id := range r.newestFirst() {
		s, workers := r.Setups[id], live[id]
		if len(workers) == 0 {
			workers = []Worker{s.Last}
		}
		if !s.expired(now) {
			f.Registrations = append(f.Registrations, Registration{s.Setup, workers, s.since(), s.Resumed})
		}
	}
	slices.SortStableFunc(f.Registrations, func(a, b Registration) int { return cmp.Compare(a.Source(), b.Source()) })
	return f
}

// LiveSetups returns the Setup of each live worker, in every namespace. The worker that started last comes first.
func (r Record) LiveSetups(now time.Time) (setups []Setup) {
	for _, w := range slices.SortedFunc(maps.Values(r.Workers), func(a, b StoredWorker) int {
		return cmp.Or(b.StartedAt.Compare(a.StartedAt), cmp.Compare(a.Setup, b.Setup))
	}) {
		if w.Live(now) {
			setups = append(setups, r.Setups[w.Setup].Setup)
		}
	}
	return setups
}

// Since returns when the first known worker with the entry's Setup started, or the zero time.
func (r Record) Since(e Entry) time.Time { return r.Setups[e.SetupID()].since() }

func (s StoredSetup) since() time.Time { return cmp.Or(s.Since, s.Last.StartedAt) }

func (s StoredSetup) expired(now time.Time) bool { return now.Sub(s.Last.LastSeen) > Retention }

// liveWorkers returns the live workers by the id of their setup, the most recently seen first.
func (r Record) liveWorkers(now time.Time) map[string][]Worker {
	live := map[string][]Worker{}
	for _, w := range slices.SortedFunc(maps.Values(r.Workers), func(a, b StoredWorker) int {
		return cmp.Or(b.LastSeen.Compare(a.LastSeen), cmp.Compare(a.ID, b.ID))
	}) {
		if w.Live(now) {
			live[w.Setup] = append(live[w.Setup], w.Worker)
		}
	}
	return live
}

// newestFirst returns the ids of the stored worker configurations, the most recently seen first.
func (r Record) newestFirst() []string {
	return slices.SortedFunc(maps.Keys(r.Setups), func(a, b string) int {
		x, y := r.Setups[a].Last, r.Setups[b].Last
		return cmp.Or(y.LastSeen.Compare(x.LastSeen), y.StartedAt.Compare(x.StartedAt), cmp.Compare(a, b))
	})
}
