package queues

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

// Inspector reads the claims of dead letters. A worker records the claim's id on the messages that it dead-letters.
// A message that Service Bus itself dead-lettered lacks that id, so its claim must be found by a Search.
type Inspector struct {
	Claims     claim.Store
	Consumer   string     // the worker's consumer name
	Registered Registered // derives claim ids from the workers' registered settings; optional

	// Owns, if set, limits the claims that a dead letter may name. With any other, the message counts as unidentified.
	Owns func(*claim.Claim) bool

	// Scopes returns the recorded message types. Without it, an earlier task under another type cannot be ruled out.
	Scopes func() ([]registry.Scope, error)

	// OtherConsumers is set by Inspect. If Consumer has no claim for a message, the other consumers that
	// have an unfinished claim for it are added here.
	OtherConsumers []string

	mu    sync.Mutex          // guards OtherConsumers, so that Inspect can run concurrently
	found map[string][]string // claim ids by message id; nil unless the last search succeeded

	receipts map[string]receipts // by container
}

// Finder searches all claims.
type Finder interface {
	// CreatedBy returns, by message id, the ids of the claims that these messages created.
	CreatedBy(ctx context.Context, messageIDs []string) (map[string][]string, error)
}

// Search finds the claims of those dead letters in page that carry no claim id. If it fails,
// Inspect reports their outcome as unknown.
func (in *Inspector) Search(ctx context.Context, f Finder, page []delivery.Dead) (err error) {
	var ids []string
	for _, dead := range page {
		if needsSearch(dead) || isRejectedRetry(dead) {
			ids = append(ids, decoder.Storable(dead.OriginalID))
		}
	}
	if in.found = nil; len(ids) == 0 {
		return nil
	}
	found, err := f.CreatedBy(ctx, ids)
	if err == nil {
		in.found = map[string][]string{}
		maps.Copy(in.found, found)
	}
	return err
}

// withoutClaim lists the dead-letter reasons that a worker may give without having created a claim.
var withoutClaim = []string{message.InvalidMessage, message.ClaimMissing, message.RepairRejected, message.UnknownTaskType, message.MessageExpired, message.ProjectionFailed, message.StateTooLarge, message.ReceiptConflict, message.UnknownItem, receipt.WriteRefused}

// rejectedByWorker reports whether a worker dead-lettered a message that names no claim. The reason alone does not show
// that, because another consumer may use the same one.
func rejectedByWorker(dead delivery.Dead) bool {
	_, marked := dead.Properties[delivery.PropertyOriginalID]
	marked = marked || deadletter.Message{Dead: dead}.Type() != "" // release 0.2.0 only names a missing handler's type
	return marked && slices.Contains(withoutClaim, dead.Reason) || dead.Receipts() != nil
}

func needsSearch(dead delivery.Dead) bool {
	return message.CheckExecutionID(namedClaim(dead)) != nil && !rejectedByWorker(dead)
}

// isRejectedRetry reports whether a worker has rejected another worker's scheduled retry, and could not name its claim.
func isRejectedRetry(dead delivery.Dead) bool {
	return namedClaim(dead) == "" && rejectedByWorker(dead) && dead.Receipts() == nil && strings.HasPrefix(dead.MessageID, "copy/")
}

// Inspect reads a dead letter's claim and determines whether it can be replayed.
func (in *Inspector) Inspect(ctx context.Context, dead delivery.Dead, now time.Time) (m deadletter.Message, err error) {
	run, _ := strconv.Atoi(decoder.PropertyText(dead.Properties, delivery.PropertyRun))
	m = deadletter.Message{Dead: dead, Run: max(run, 1), Event: in.eventStatus(dead)}
	var stored *claim.Stored
	var absent bool
	if id := namedClaim(dead); message.CheckExecutionID(id) == nil {
		m.ClaimID = id
		stored, err = in.read(ctx, id)
		if stored != nil && in.Owns != nil && !in.Owns(&stored.Claim) {
			stored, m.ClaimID, m.Unidentified = nil, "", true
		}
	} else if isRejectedRetry(dead) {
		stored, _, err = in.identify(ctx, dead)
		if stored != nil && !exclusive.KeepsKey(&stored.Claim) { // only a holder's dead letter must stay (deadletter/O12)
			stored = nil
		}
	} else if needsSearch(dead) {
		var ambiguous bool
		if stored, ambiguous, err = in.identify(ctx, dead); stored == nil && err == nil {
			d := in.Registered.derive(ctx, dead, in.Consumer)
			m.DerivedType, m.DerivedKey = d.taskType, d.key
			if in.found != nil && !ambiguous {
				stored, absent = in.derivedClaim(ctx, dead, d)
			}
		}
		if stored == nil && err == nil {
			stored, err = in.claimOfReplay(ctx, m)
		}
		if stored == nil {
			event := in.Registered.projects(ctx, dead, m.DerivedType)
			m.Unidentified = !event || !slices.Contains(withoutClaim, dead.Reason) // a projection of release 0.2.0 sets no property
			m.Inherited = !event && !deadletter.NeverReceived(dead)
		}
	} else if dead.Reason == message.InvalidMessage {
		err = in.inspectResend(ctx, &m)
	}
	if err == nil && stored != nil {
		stored.Claim, err = stored.Claim.WithoutFinalChildren(ctx, in.readClaim)
	}
	if err == nil {
		if stored == nil && !m.IsChild() && (m.Unidentified || m.ClaimID != "" || dead.Reason == message.UnknownTaskType) {
			m.Unclaimed = in.Registered.derive(ctx, dead, in.Consumer).unclaimed
			m.Unclaimed.Absent = absent
		}
		if stored != nil && stored.Claim.Expired() {
			m.DerivedKey = in.Registered.derive(ctx, dead, in.Consumer).key
		}
		if stored != nil && stored.Claim.RepairedIn() > 0 {
			m.HasRepairedPayload = hasPayloadOf(dead, &stored.Claim)
			m.HasReplacedPayload = !m.HasRepairedPayload && decoder.HasPayload(dead, stored.Claim.Replaced)
		}
		m.Ordered = in.Registered.orders(ctx, dead, stored)
		m.Judge(stored, now)
	}
	return m, err
}

// readClaim implements claim.Reader.
func (in *Inspector) readClaim(ctx context.Context, id string) (*claim.Claim, error) {
	stored, err := in.read(ctx, id)
	if stored == nil {
		return nil, err
	}
	return &stored.Claim, err
}

// claimOfReplay returns the claim that an operator's replay or repair names, or nil. A search cannot find that claim if
// a duplicate created it, or if the message is a repair and the claim still has the old payload.
func (in *Inspector) claimOfReplay(ctx context.Context, m deadletter.Message) (*claim.Stored, error) {
	id, _ := m.ReplayIDs()
	if named := message.CheckExecutionID(id) == nil; !named {
		return nil, nil
	}
	stored, err := in.read(ctx, id)
	// The claim belongs to another consumer if a tool has resubmitted that consumer's dead letter to the topic.
	if err != nil || stored == nil || stored.Claim.Origin == nil || stored.Claim.Origin.Consumer != in.Consumer {
		return nil, err
	}
	c := &stored.Claim
	if unstartedRepair := m.RepairedClaim() == id && c.Run < m.Run; !unstartedRepair && !hasPayloadOf(m.Dead, c) {
		return nil, nil
	}
	return stored, nil
}

func (in *Inspector) read(ctx context.Context, id string) (*claim.Stored, error) {
	stored, err := in.Claims.Record(id).Read(ctx)
	if errors.Is(err, message.ErrNotFound) || stored.Claim.AwaitsMessage() {
		return nil, nil
	}
	return &stored, err
}

// identify returns the claim that a worker created for the message, or nil. A nil result does not prove that the task
// never ran. The message may have no MessageId to search by, or a duplicate of it may have created the claim.
func (in *Inspector) identify(ctx context.Context, dead delivery.Dead) (own *claim.Stored, ambiguous bool, err error) {
	var others []string
	for _, id := range in.found[decoder.Storable(dead.OriginalID)] {
		stored, err := in.read(ctx, id)
		switch {
		case err != nil:
			return nil, false, err
		case stored == nil, stored.Claim.Origin == nil, !hasPayloadOf(dead, &stored.Claim):
		case stored.Claim.Origin.Consumer != in.Consumer:
			if stored.Claim.Status != claim.StatusCompleted {
				others = append(others, stored.Claim.Origin.Consumer)
			}
		case own != nil:
			return nil, true, nil // two claims match, so the producer must have reused the MessageId
		default:
			own = stored
		}
	}
	if own == nil {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.OtherConsumers = slices.Compact(slices.Sorted(slices.Values(append(in.OtherConsumers, others...))))
	}
	return own, false, nil
}

// hasPayloadOf reports whether the message, read in any format, has the claim's payload.
func hasPayloadOf(dead delivery.Dead, c *claim.Claim) bool {
	return decoder.HasPayload(dead, func(payload jsontext.Value) bool { return c.Matches("", payload) })
}
