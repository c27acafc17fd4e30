package cosmos

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/nullable"
)

// sessionsKept limits the number of cached Cosmos DB session tokens. If a partition's token has been evicted, a
// read may miss this process's own writes.
const sessionsKept = 1024

// sessions caches the latest session token of each recently used partition key. The zero
// value is empty.
type sessions struct {
	mu     sync.Mutex
	tokens map[string]string
	oldest []string // the keys of the map tokens, the oldest first, so that it can be evicted
}

func (s *sessions) of(id string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tokens[id]
}

// SessionLSN returns the LSN in a session token of the form range:version#lsn, or 0 if the token has another form.
func SessionLSN(token string) uint64 {
	_, rest, _ := strings.Cut(token, "#")
	rest, _, _ = strings.Cut(rest, "#")
	lsn, _ := strconv.ParseUint(rest, 10, 64)
	return lsn
}

// sessionVersion returns the version part of a Cosmos DB session token. The version changes with a failover.
func sessionVersion(token string) string {
	_, rest, _ := strings.Cut(token, ":")
	version, _, _ := strings.Cut(rest, "#")
	return version
}

// advance caches token, the session token of a response. sent is the token that the request carried. If a
// concurrent request has cached a newer token meanwhile, advance keeps the newer token.
func (s *sessions) advance(id, sent, token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if current := s.tokens[id]; token == "" || current != sent && SessionLSN(current) > SessionLSN(token) {
		return
	}
	if s.tokens == nil {
		s.tokens = make(map[string]string)
	}
	if _, known := s.tokens[id]; !known {
		if len(s.oldest) == sessionsKept {
			delete(s.tokens, s.oldest[0])
			s.oldest = s.oldest[1:]
		}
		s.oldest = append(s.oldest, id)
	}
	s.tokens[id] = token
}

// do runs an operation on the named container with the session token of one partition, and saves the token of the
// response.
func (s *sessions) do(ctx context.Context, d *Database, o *operation, container, id string, send request) error {
	sent := s.of(id)
	o.session = sent
	err := d.onContainer(ctx, o, container, send)
	s.advance(id, sent, o.session)
	return err
}

// suspectMark is put in front of a cached session token with which a read has failed. It is removed before the
// token is sent.
const suspectMark = "?"

// inSession runs a read with the session token of ctx's operation. If the read fails, the token is replaced by one from
// the primary replica (K9). That is done after any failure, because a bad token can also show up as a timeout: Cosmos
// DB can take longer than the operation's timeout to reject it. The failed response's own token is ignored, because it
// may come from a lagging replica.
func inSession(ctx context.Context, items *azcosmos.ContainerClient, key azcosmos.PartitionKey, id string, read func(token *string) error) error {
	o, _ := ctx.Value(operationKey{}).(*operation)
	for token, suspect := strings.CutPrefix(o.session, suspectMark); ; suspect = true {
		if suspect {
			token = cmp.Or(primaryToken(ctx, items, key, id), token)
		}
		o.session = token
		err := read(nullable.Of(token))
		if err == nil || token == "" {
			return err
		}
		response, responded := errors.AsType[*azcore.ResponseError](err)
		if responded && isResult(classify(response.StatusCode, substatus(response))) {
			return err
		}
		o.session = suspectMark + token
		if suspect || o.status != http.StatusNotFound || o.substatus != sessionUnavailable {
			return err
		}
	}
}

// primaryToken returns a session token that covers every committed write of a partition, or ""
// if it gets none in half of the remaining time. It reads an item, which need not exist, in a
// transactional batch, because that runs on the primary replica.
func primaryToken(ctx context.Context, items *azcosmos.ContainerClient, key azcosmos.PartitionKey, id string) string {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	batch := items.NewTransactionalBatch(key)
	batch.ReadItem(id, nil)
	response, err := items.ExecuteTransactionalBatch(ctx, batch, nil)
	if err != nil || !response.Success && rollbackCause(response.OperationResults).status != http.StatusNotFound {
		return ""
	}
	return response.SessionToken
}
