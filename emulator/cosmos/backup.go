package cosmos

import (
	"bytes"
	"maps"
	"slices"

	"oneeffect/emulator/control"
)

// Backup is an account's databases, containers, offers and items at one moment.
type Backup struct{ records *memory }

// memory is a keeper without a disk.
type memory struct {
	keeper                               // nil: only Put and Load are used
	buckets map[string]map[string][]byte // the records of the on-disk format
}

// Backup copies the account. Later writes do not change the copy.
func (s *Server) Backup() *Backup {
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	b := &memory{buckets: map[string]map[string][]byte{}}
	account := newStore(b, s.store.off)
	account.serial, account.stamps = s.store.serial, s.store.stamps
	for _, d := range s.store.databases {
		copied := &database{id: d.id, serial: d.serial, body: d.body, containers: map[string]*container{}}
		account.putDatabase(copied)
		for _, c := range d.containers {
			k := account.newContainer(c.id, c.serial, copied)
			account.putContainer(k, c.settings, c.body, c.etag)
			k.lsn, k.ordinals = c.lsn, c.ordinals
			k.writeCounters(account.stamps)
			k.setRanges(c.ranges)
			for _, item := range c.items {
				k.write(item)
			}
		}
	}
	for _, o := range s.store.offers {
		account.putOffer(&offer{rid: o.rid, serial: o.serial}, o.body, o.etag)
	}
	return &Backup{b}
}

// Restore returns a new in-memory account with the backup's data, as a point-in-time restore of Azure does. Serve it at
// another address than the original.
func (b *Backup) Restore(h *control.Hub, o Options) (*Server, error) {
	held, err := restored(b.records, h.Off)
	if err != nil {
		return nil, err
	}
	held.kept, held.mu.kept = nil, nil
	for _, d := range held.databases {
		for _, c := range d.containers {
			c.kept = nil
		}
	}
	return serve(h, o, held), nil
}

// Put adds a record.
func (b *memory) Put(bucket string, key, value []byte) {
	if b.buckets[bucket] == nil {
		b.buckets[bucket] = map[string][]byte{}
	}
	b.buckets[bucket][string(key)] = bytes.Clone(value)
}

// Load visits the records in the order of their buckets and keys.
func (b *memory) Load(visit func(bucket string, key, value []byte) error) error {
	for _, bucket := range slices.Sorted(maps.Keys(b.buckets)) {
		for _, key := range slices.Sorted(maps.Keys(b.buckets[bucket])) {
			if err := visit(bucket, []byte(key), b.buckets[bucket][key]); err != nil {
				return err
			}
		}
	}
	return nil
}
