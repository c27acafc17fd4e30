package cosmos

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"oneeffect/emulator/control"
)

// replica is a copy of a container that lags behind it, as configured by a control.Lag:
//
//	commits ──▶ container ──▶ behind: commit, commit, … ──when due──▶ view
//	                │                                                  │
//	   reads with a newer session token, strong reads       all other reads
//
// A container has a replica only while a lag is set, so other containers copy nothing. The store's lock
// guards it.
type replica struct {
	lag    *control.Lag
	view   *container
	behind []commit // commits not yet applied to view, oldest first
}

// commit is a committed transaction that is waiting to be applied to a replica.
type commit struct {
	lsn     uint64
	at      time.Time // commit time on the emulator's clock
	changes []changed
}

// changed is a write to one item. It holds the item's new version, or nil if the item was deleted.
type changed struct {
	partition, id string
	now           *document
}

// mostBehind is the maximum number of commits by which a replica can lag. Older commits are applied at once,
// whatever lag is configured.
const mostBehind = 1 << 16

// lagOf returns the container's configured lag, or nil. It discards the replica if the lag has changed.
//
// The caller of this and the following methods holds the store's lock.
func (s *store) lagOf(k *container) *control.Lag {
	lag := s.hub.LagOf(k.entity)
	if k.replica != nil && k.replica.lag != lag {
		k.replica = nil
	}
	return lag
}

// fork creates a replica from the container's current state if a lag is set and no replica exists. It is
// called before each commit.
func (s *store) fork(k *container) {
	lag := s.lagOf(k)
	if lag == nil || k.replica != nil {
		return
	}
	view := s.newContainer(k.id, k.serial, k.database)
	view.kept = nil // turn persistence off, so that deletes in the replica do not reach the disk
	view.lsn = k.lsn
	for d := range k.inOrder.from(&document{}) {
		view.place(d)
	}
	k.replica = &replica{lag: lag, view: view}
}

// follow queues a commit for the replica, and applies any commits that are due.
func (r *replica) follow(c commit) {
	r.behind = append(r.behind, c)
	r.catchUp(c.at)
}

// catchUp applies to the replica the queued commits that have waited longer than its configured lag. The lag is
// either a duration or a number of commits.
func (r *replica) catchUp(now time.Time) {
	most := mostBehind
	if r.lag.Commits > 0 {
		most = min(most, r.lag.Commits)
	}
	for len(r.behind) > 0 {
		next := r.behind[0]
		due := r.lag.Duration > 0 && now.Sub(next.at) >= time.Duration(r.lag.Duration)
		if len(r.behind) <= most && !due {
			return
		}
		for _, c := range next.changes {
			old := r.view.live(c.partition, c.id, clock{})
			if old != nil && (c.now == nil || c.now.ordinal != old.ordinal) {
				r.view.forget(old)
			}
			if c.now != nil {
				r.view.place(c.now)
			}
		}
		r.view.lsn = next.lsn
		r.behind[0] = commit{} // let the garbage collector free its documents
		r.behind = r.behind[1:]
	}
}

// readable returns the container to serve a read from: k itself or its lagging replica. Strong reads, and
// reads whose session token is ahead of the replica, use k. A session token that is ahead of k gets 404/1002.
func (s *Server) readable(k *container, c *call, r *keyRange) (*container, *failure) {
	var seen uint64
	if token := c.header("X-Ms-Session-Token"); token != "" {
		var ok bool
		if seen, ok = parseSessionToken(token, r); !ok {
			return k, badRequest("The session token %q is not of the form <range>:-1#<lsn>.", token)
		}
	}
	if seen > k.lsn && !s.hub.Off("cosmos.session-reached") {
		return k, &failure{http.StatusNotFound, readSessionNotReached, "The read session is not available for the input session token."}
	}
	if s.store.lagOf(k) == nil || k.replica == nil || s.strong(c) {
		return k, nil
	}
	k.replica.catchUp(s.hub.Now())
	view := k.replica.view
	if seen > view.lsn && !s.hub.Off("cosmos.session-read") {
		return k, nil
	}
	view.settings, view.body, view.etag, view.ranges = k.settings, k.body, k.etag, k.ranges
	return view, nil
}

// parseSessionToken parses a comma-separated list of session tokens, one per physical partition. It returns
// the highest LSN among those that apply to r.
func parseSessionToken(token string, r *keyRange) (uint64, bool) {
	var greatest uint64
	for one := range strings.SplitSeq(token, ",") {
		id, vector, ok := strings.Cut(one, ":")
		if !ok {
			return 0, false
		}
		parts := strings.Split(vector, "#")
		if len(parts) < 2 {
			return 0, false
		}
		lsn, ok := parseLSN(parts[1])
		if !ok {
			return 0, false
		}
		if r.honours(id) {
			greatest = max(greatest, lsn)
		}
	}
	return greatest, true
}

func parseLSN(text string) (uint64, bool) {
	n, err := strconv.ParseUint(text, 10, 64)
	return n, err == nil
}

// strong reports whether a read uses strong consistency, and so must see every acknowledged write.
func (s *Server) strong(c *call) bool {
	return s.consistency(c) == "Strong" && !s.hub.Off("cosmos.strong-read")
}
