package cosmos

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// continuation is the content of a query's continuation token. It is opaque to clients and valid only for the
// container and query that produced it.
//
// It records a position in the scan or sort order, so a write between two pages cannot make other items
// repeat or disappear. Queries with DISTINCT, OFFSET, JOIN or aggregates resume by counting results instead.
type continuation struct {
	bound   string // hash of the container, query, parameters and partition key
	more    bool   // another page follows
	ordinal uint64 // creation number of the last item examined or, with ORDER BY, of the last item returned
	keys    []value
	taken   int       // number of results returned so far
	within  *keyRange // range of partition key hashes being read, still valid after a partition split; nil means all
}

// token encodes the continuation for the x-ms-continuation header. It returns "" after the last page.
func (c continuation) token() string {
	if !c.more {
		return ""
	}
	o := &object{}
	o.set("b", c.bound)
	o.set("o", integerOf(int64(c.ordinal)))
	o.set("n", integerOf(int64(c.taken)))
	if c.within != nil {
		o.set("p", fmt.Sprintf("%x %x", c.within.Min, c.within.Max))
	}
	var keys []any
	for _, k := range c.keys {
		// JSON cannot represent undefined, so each sort key gets its own array. An undefined key is encoded as [].
		keys = append(keys, []any{k})
	}
	if keys != nil {
		o.set("k", keys)
	}
	return base64.StdEncoding.EncodeToString(appendValue(nil, o))
}

// unlimitedToken is the length of a query's continuation token if the client sets no limit. Azure adds the state of its
// index lookup to a token, and this length has been reported (Azure/azure-cosmos-dotnet-v3, issue 5080).
const unlimitedToken = 12_150

// sizedToken returns the token for a query over items. limitKB is the request's limit, or "". Without one, the token
// is padded, so that a client that cannot send a long token fails here as it would on a large container.
func (c continuation) sizedToken(limitKB string) (string, *failure) {
	token := c.token()
	if limitKB == "" {
		if token == "" || len(token) >= unlimitedToken {
			return token, nil
		}
		return token + strings.Repeat(tokenPadding, unlimitedToken-len(token)), nil
	}
	limit, err := strconv.ParseUint(limitKB, 10, 31)
	if err != nil {
		return "", badRequest("x-ms-documentdb-responsecontinuationtokenlimitinkb %q is not a number of kilobytes.", limitKB)
	}
	if uint64(len(token)) > limit<<10 {
		return "", badRequest("The continuation token needs %d bytes, and its limit is %d KB: raise the limit.", len(token), limit)
	}
	return token, nil
}

// tokenPadding is not in the alphabet of base64.
const tokenPadding = "."

func parseContinuation(token, rid string, spec querySpec, key string) (continuation, *failure) {
	hash := sha256.New()
	for _, part := range []string{rid, spec.bound(), key} {
		hash.Write([]byte(part))
		hash.Write([]byte{0})
	}
	for _, name := range slices.Sorted(maps.Keys(spec.parameters)) {
		hash.Write(appendValue([]byte(name), spec.parameters[name]))
	}
	at := continuation{bound: hex.EncodeToString(hash.Sum(nil)[:12])}
	if token == "" {
		return at, nil
	}
	invalid := badRequest("The continuation token is invalid, or belongs to another query or container.")
	if len(token) == unlimitedToken { // a token that has been cut short keeps its padding, and is invalid
		token = strings.TrimRight(token, tokenPadding)
	}
	text, err := base64.StdEncoding.DecodeString(token)
	if err != nil {
		return at, invalid
	}
	o, err := parseObject(text)
	if err != nil || o.text("b") != at.bound {
		return at, invalid
	}
	ordinal, _ := o.get("o")
	taken, _ := o.get("n")
	n, ok := wholeNumber(ordinal)
	m, ok2 := wholeNumber(taken)
	if !ok || !ok2 {
		return at, invalid
	}
	at.ordinal, at.taken = uint64(n), int(m)
	if positions := o.text("p"); positions != "" {
		at.within = &keyRange{}
		if _, err := fmt.Sscanf(positions, "%x %x", &at.within.Min, &at.within.Max); err != nil {
			return at, invalid
		}
	}
	keys, _ := o.get("k")
	list, _ := keys.([]any)
	for _, k := range list {
		one, _ := k.([]any)
		if len(one) == 0 {
			at.keys = append(at.keys, undefined{})
		} else {
			at.keys = append(at.keys, one[0])
		}
	}
	if at.taken > 0 && !spec.selection.skips() && len(at.keys) != len(spec.selection.orderBy) {
		return at, invalid
	}
	return at, nil
}

// bound returns the query text that must stay the same for a continuation token to be valid. This is normally the whole
// text. For an ORDER BY query sent to one partition key range, the WHERE clause is left out. A client that merges
// sorted partitions rewrites that clause when it resumes, to exclude the results that it already has.
func (q querySpec) bound() string {
	tokens, err := lex(q.text)
	if !q.ranged || q.selection == nil || len(q.selection.orderBy) == 0 || err != nil {
		return q.text
	}
	at := q.selection.whereAt
	if at.end == 0 {
		return q.text
	}
	return q.text[:tokens[at.start].start] + q.text[tokens[at.end-1].end:]
}
