package exclusive

import (
	"context"
	"slices"
	"sync"
)

const (
	// The limits of one worker's room. Even with full queues of tenants, they are below those at which its receiver stops.
	maxPlaces, maxBytes = 400, 4 << 20
	// One key may take up to 1/keyShare of the free places, so that some remain for the next key. A single key gets 100.
	keyShare = 3
)

// room has the messages that wait locked in this process, by key and oldest first. The zero value is empty.
type room struct {
	mu            sync.Mutex
	byKey         map[string][]*place
	places, bytes int
	vacated       map[string]Item // by key: see vacate
}

// place is one message in the room.
type place struct {
	key   string
	entry Entry
	size  int

	woken context.Context // cancelled when the place is taken out of the room
	wake  context.CancelFunc
	lead  context.CancelFunc // cancels the last result of untilFirst
}

// join returns a new place, which the caller must leave, or nil if the room is full.
func (l *room) join(key string, e Entry, size int) *place {
	l.mu.Lock()
	defer l.mu.Unlock()
	line := l.byKey[key]
	if len(line)*keyShare >= maxPlaces-l.places || l.bytes+size > maxBytes {
		return nil
	}
	p := &place{key: key, entry: e, size: size, lead: func() {}}
	p.woken, p.wake = context.WithCancel(context.Background())
	at := len(line)
	for at > 0 && e.precedes(line[at-1].entry) {
		at--
	}
	l.set(key, slices.Insert(line, at, p))
	l.places, l.bytes = l.places+1, l.bytes+size
	return p
}

// leave frees a place, and reports whether it was woken.
func (l *room) leave(p *place) (woken bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer p.wake()
	l.set(p.key, slices.DeleteFunc(l.byKey[p.key], func(other *place) bool { return other == p }))
	l.places, l.bytes = l.places-1, l.bytes-p.size
	return p.woken.Err() != nil
}

// untilFirst returns a context that is cancelled once p is the first of its key, or woken.
func (l *room) untilFirst(p *place) (ctx context.Context) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, p.lead = context.WithCancel(p.woken)
	l.set(p.key, l.byKey[p.key])
	return ctx
}

// wakeNext lets a message try to take the key: that of the first task in the key's line, or the oldest if that is empty.
func (l *room) wakeNext(key string, line []Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	places := l.byKey[key]
	if at := slices.IndexFunc(places, func(p *place) bool { return len(line) == 0 || p.entry.Task == line[0].Task }); at >= 0 {
		places[at].wake()
		l.set(key, slices.Delete(places, at, at+1))
	}
}

// vacate remembers a version of a key's item whose holder has completed. That is final, so the next task in its line can
// replace that version without a read (X2).
func (l *room) vacate(key string, item Item) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(item.Line) == 0 || len(l.byKey[key]) == 0 {
		return
	}
	if l.vacated == nil || len(l.vacated) >= maxPlaces {
		l.vacated = map[string]Item{}
	}
	item.Holder = ""
	l.vacated[key] = item
}

// vacatedFor removes and returns what vacate has remembered, if the given task is the next.
func (l *room) vacatedFor(key, task string) (_ Item, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	item, ok := l.vacated[key]
	if !ok || item.Line[0].Task != task {
		return Item{}, false
	}
	delete(l.vacated, key)
	return item, true
}

// set stores the places of a key, and notifies the first. The caller holds l.mu.
func (l *room) set(key string, line []*place) {
	if len(line) == 0 {
		delete(l.byKey, key)
		return
	}
	if l.byKey == nil {
		l.byKey = map[string][]*place{}
	}
	l.byKey[key] = line
	line[0].lead()
}
