package cosmos

import (
	"strconv"
	"strings"
	"sync"
)

// sessionsKept limits the cached session tokens. Without its token, a read may be as
// stale as a read by another process.
const sessionsKept = 1024

// sessions caches the latest session token of each recently used partition key. The zero
// value is empty.
type sessions struct {
	mu     sync.Mutex
	tokens map[string]string
	oldest [sessionsKept]string // a ring of the keys of tokens
	next   int
}

func (s *sessions) of(id string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tokens[id]
}

func (s *sessions) remember(id, token string) { s.advance(id, s.of(id), token) }

// sessionLSN reads a token of the form range:version#lsn, and is 0 for any other.
func sessionLSN(token string) uint64 {
	_, rest, _ := strings.Cut(token, "#")
	rest, _, _ = strings.Cut(rest, "#")
	lsn, _ := strconv.ParseUint(rest, 10, 64)
	return lsn
}

// advance stores the token of a response, unless a concurrent request has stored a newer
// one since sent was read.
func (s *sessions) advance(id, sent, token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if current := s.tokens[id]; token == "" || current != sent && sessionLSN(current) > sessionLSN(token) {
		return
	}
	if s.tokens == nil {
		s.tokens = make(map[string]string)
	}
	if _, known := s.tokens[id]; !known {
		delete(s.tokens, s.oldest[s.next])
		s.oldest[s.next] = id
		s.next = (s.next + 1) % sessionsKept
	}
	s.tokens[id] = token
}
