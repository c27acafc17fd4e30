package cosmos

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"strings"
)

func ridBytes(rid string) []byte {
	b, err := base64.StdEncoding.DecodeString(strings.ReplaceAll(rid, "-", "/"))
	if err != nil {
		return nil
	}
	return b
}

// resolveSelfLink translates a path of resource IDs (_rid), such as a _self link, to names. An unknown ID is left in
// place, so the request gets the usual 404. The result's link field is the path's last resource ID in lower case,
// because that is what the client signs in such a request.
func (s *store) resolveSelfLink(t target) target {
	if !strings.HasSuffix(t.database, "==") || len(ridBytes(t.database)) != 4 {
		return t
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.databases[t.database] != nil {
		return t // a database name that only looks like a resource ID
	}
	named := t
	named.link, named.byRID = strings.ToLower(cmp.Or(t.item, t.container, t.database)), true
	for _, d := range s.databases {
		if d.rid != t.database {
			continue
		}
		named.database = d.id
		for _, k := range d.containers {
			if k.rid == t.container {
				named.container, named.item = k.id, k.itemID(t.item)
			}
		}
	}
	return named
}

func (k *container) itemID(rid string) string {
	if b := ridBytes(rid); len(b) == 16 {
		if i, j, found := k.inOrder.find(&document{ordinal: binary.BigEndian.Uint64(b[8:])}); found {
			if d := k.inOrder.chunks[i].held[j]; k.itemRID(d.ordinal) == rid {
				return d.id
			}
		}
	}
	return rid
}
