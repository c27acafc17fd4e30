package queues

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// RetryPrefix starts the ID of a dead letter of the retry queue.
const RetryPrefix = "retry:"

// searchTimeout limits a search of Cosmos DB for the claims of dead letters. The search is needed if Service Bus itself
// dead-lettered a message, because the message then carries no claim id.
const searchTimeout = 30 * time.Second

// queueID is the ID of a dead letter, with a prefix that shows whether the dead letter belongs to the retry queue
// or to the source queue.
type queueID struct {
	prefix string
	deadletter.ID
}

func (q entityQueue) id(ref delivery.Ref) string { return q.prefix + deadletter.IDOf(ref).String() }

// peekUpTo passes the queue's pages to visit, without the dead letters of other sources. It stops after limit messages,
// unless that is 0, and then sets more.
func (q entityQueue) peekUpTo(ctx context.Context, limit int, visit func([]delivery.Dead) error) (more bool, _ error) {
	peeked := 0
	for page, err := range deadletter.Pages(ctx, q, 0) {
		peeked += len(page)
		if err == nil {
			err = visit(slices.DeleteFunc(page, func(d delivery.Dead) bool { return d.Foreign }))
		}
		if err != nil || limit > 0 && peeked >= limit {
			return err == nil, err
		}
	}
	return false, nil
}

func (q entityQueue) position(sequence int64) string {
	return q.prefix + strconv.FormatInt(sequence, 10)
}

// parseID parses a dead letter's ID, such as "17-4f2a", or its bare sequence number. ok is false for any
// other text, such as a claim id.
func parseID(text string) (_ queueID, ok bool) {
	rest := strings.TrimPrefix(text, RetryPrefix)
	id, err := deadletter.ParseID(rest)
	return queueID{strings.TrimSuffix(text, rest), id}, err == nil
}

// idSet holds dead-letter IDs by queue. The key is RetryPrefix for the retry queue, and "" for the source.
type idSet map[string]deadletter.IDs

func newIDSet() idSet { return idSet{"": {}, RetryPrefix: {}} }

// add adds text to the set if it is the ID of a dead letter, and reports whether it is.
func (s idSet) add(text string) bool {
	id, ok := parseID(text)
	if ok {
		s[id.prefix].Add(id.ID)
	}
	return ok
}

// reader reads the dead letters that one Selection matches.
type reader struct {
	tasks.Selection
	o          *Source
	queues     []entityQueue
	ids, only  idSet
	claims     map[string]bool // the selected IDs that are not dead-letter IDs, and so are treated as claim ids
	keys       *keyFilter      // may be nil
	glance     bool            // read only the first page of each queue
	inspector  Inspector
	searchErr  error // the first error of a search for claims, which is then not tried again
	receiptErr error // the first error of a search for receipts, which is then not tried again
}

func (o *Source) read(ctx context.Context, s tasks.Selection) (r *reader, err error) {
	r = &reader{
		Selection: s, o: o, ids: newIDSet(), only: newIDSet(), claims: map[string]bool{},
		inspector: Inspector{Claims: o.Claims, Consumer: o.ConsumerName(), Registered: NewRegistered(o.Fleet, o.From.Entity())},
	}
	if o.Records != nil {
		r.inspector.Scopes = sync.OnceValues(func() ([]registry.Scope, error) { return o.Records.Scopes(ctx) })
	}
	if o.Confined {
		r.inspector.Owns = o.Owns
	}
	for _, id := range s.IDs {
		if !r.ids.add(id) {
			r.claims[id] = true
		}
	}
	for id := range s.Only {
		r.only.add(id)
	}
	if s.Filter.Key != "" {
		r.keys = o.newKeyFilter(ctx, r.inspector.Registered, s.Filter.Key)
	}
	r.queues, err = o.queues(ctx)
	return r, err
}

// bounds returns the first and last sequence number that must be read from q to find the selected dead letters.
func (r *reader) bounds(q entityQueue) (from, through int64) {
	if len(r.IDs) == 0 || len(r.claims) > 0 {
		return r.From, math.MaxInt64
	}
	from, through = math.MaxInt64, -1
	for _, text := range r.IDs {
		if id, _ := parseID(text); id.prefix == q.prefix {
			from, through = min(from, id.Sequence), max(through, id.Sequence)
		}
	}
	return max(from, r.From), through
}

// searchBatch is how many dead letters are collected before their claims are searched for. They are batched
// because each search scans every claim.
const searchBatch = 1000

// scan peeks a range of sequence numbers, in batches. For each batch, visit gets the dead letters that may match the
// selection (see reader.candidate), and the number of other messages.
func (r *reader) scan(ctx context.Context, q entityQueue, from, through int64, limit int, visit func(candidates []delivery.Dead, others int) error) error {
	if from > through {
		return nil
	}
	var candidates []delivery.Dead
	read, others := 0, 0
	for page, err := range deadletter.Pages(ctx, q, from) {
		if err != nil {
			return err
		}
		for _, d := range page {
			if !d.Foreign {
				read++
			}
			switch candidate, err := r.candidate(ctx, q, d); {
			case err != nil:
				return err
			case d.Sequence > through:
				return visit(candidates, others)
			case limit > 0 && read > limit:
				r.o.warn("%s has more dead letters: continue with --from %d", q.entity, d.Sequence)
				return visit(candidates, others)
			case candidate:
				candidates = append(candidates, d)
			default:
				others++
			}
		}
		if r.glance && len(page) == deadletter.MaxPage {
			return cmp.Or(visit(candidates, others), tasks.ErrManyLetters)
		}
		if len(candidates) >= searchBatch || !slices.ContainsFunc(candidates, needsSearch) {
			if err := visit(candidates, others); err != nil {
				return err
			}
			candidates, others = nil, 0
		}
	}
	return visit(candidates, others)
}

func (r *reader) each(ctx context.Context, visit func(deadletter.Message) error) error {
	return r.eachExcept(ctx, func(delivery.Dead) bool { return false }, visit)
}

// eachExcept visits the selected dead letters, but reads no claim for those that skip rules out. After a glance at a
// long queue, it returns tasks.ErrManyLetters.
func (r *reader) eachExcept(ctx context.Context, skip func(delivery.Dead) bool, visit func(deadletter.Message) error) (cut error) {
	for _, q := range r.queues {
		from, through := r.bounds(q)
		err := r.scan(ctx, q, from, through, r.Limit, func(candidates []delivery.Dead, _ int) error {
			selected, err := r.judge(ctx, q, slices.DeleteFunc(candidates, skip))
			for i := 0; err == nil && i < len(selected); i++ {
				err = visit(selected[i])
			}
			return err
		})
		if errors.Is(err, tasks.ErrManyLetters) {
			cut = err
		} else if err != nil {
			return err
		}
	}
	return cut
}

// appendTo returns a visitor that collects the dead letters.
func appendTo(letters *[]deadletter.Message) func(deadletter.Message) error {
	return func(m deadletter.Message) error {
		*letters = append(*letters, m)
		return nil
	}
}

// named returns the dead letters that the operator selected by ID. It fails if an ID matches no dead letter.
func (r *reader) named(ctx context.Context) (selected []deadletter.Message, err error) {
	found := map[string]bool{}
	err = r.each(ctx, func(m deadletter.Message) error {
		number, _, _ := strings.Cut(m.ID, "-")
		selected, found[m.ID], found[number], found[m.ClaimID] = append(selected, m), true, true, true
		return nil
	})
	if i := slices.IndexFunc(r.IDs, func(id string) bool { return id == "" || !found[id] }); err == nil && i >= 0 {
		err = tasks.NoSuchLetter(r.IDs[i])
	}
	return selected, err
}

func (r *reader) selector(ctx context.Context, q entityQueue) deadletter.Selector[deadletter.Message] {
	return deadletter.Selector[deadletter.Message]{
		Candidate: func(d delivery.Dead) (bool, error) { return r.candidate(ctx, q, d) },
		Judge: func(ctx context.Context, page []delivery.Dead) ([]deadletter.Message, error) {
			return r.judge(ctx, q, page)
		},
	}
}

// candidate reports whether d may match the selection, judging by the message alone. If it returns false, d's claim
// need not be read or searched for.
func (r *reader) candidate(ctx context.Context, q entityQueue, d delivery.Dead) (bool, error) {
	numbered, err := r.ids[q.prefix].Has(d)
	allowed, onlyErr := r.only[q.prefix].Has(d)
	claimID, recorded := d.Properties[delivery.PropertyClaim].(string)
	named := len(r.IDs) == 0 || numbered || recorded && r.claims[claimID] || len(r.claims) > 0 && !recorded
	// Matches is given the filter's own task type, so that its type check always passes. The real type is stored in
	// the claim, which reader.judge reads and checks later.
	return !d.Foreign && named && (r.Only == nil || allowed) && r.Filter.Matches(d, r.Filter.Type) && r.keys.mayMatch(ctx, d), cmp.Or(err, onlyErr)
}

// judge reads the claims and receipts of a page of dead letters, and returns the dead letters that match the selection.
func (r *reader) judge(ctx context.Context, q entityQueue, page []delivery.Dead) ([]deadletter.Message, error) {
	if r.searchErr == nil {
		searchCtx, cancel := context.WithTimeout(ctx, searchTimeout)
		defer cancel()
		r.searchErr = r.inspector.Search(searchCtx, r.o.Claims, page)
	}
	if r.o.Records != nil && r.receiptErr == nil {
		r.receiptErr = r.inspector.SearchReceipts(ctx, r.o.Records, page)
	}
	messages := make([]deadletter.Message, len(page))
	err := concurrency.ForEach(len(page), deadletter.MaxParallel, func(i int) (err error) {
		messages[i], err = r.inspector.Inspect(ctx, page[i], time.Now())
		messages[i].ID, messages[i].Entity = q.id(page[i].Ref()), q.entity
		return err
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(messages, func(m deadletter.Message) bool {
		named := len(r.IDs) == 0 || r.ids[q.prefix][m.Sequence] != nil || m.ClaimID != "" && r.claims[m.ClaimID]
		labelled := len(r.Labels) == 0 || m.Claim != nil && m.Claim.HasLabels(r.Labels)
		return !named || !labelled || !r.Filter.Matches(m.Dead, m.Type()) || !r.Filter.MatchesKey(m.Key()) || !r.Filter.MatchesVerdict(m.Verdict)
	}), nil
}

// warn logs the problems, such as a failed search, that may have made the dead letters' replay verdicts wrong.
func (r *reader) warn() {
	if r.searchErr != nil {
		r.o.warn("messages that Service Bus dead-lettered are shown as %q, because the search for their claims failed: %v", deadletter.OutcomeUnknown, r.searchErr)
	}
	if r.receiptErr != nil {
		r.o.warn("a projection's dead letter may be shown as %q although a duplicate was applied, because the receipts cannot be read: %v", deadletter.Safe, r.receiptErr)
	}
	if others := r.inspector.OtherConsumers; len(others) > 0 {
		r.o.warn("the verdicts assume the consumer %q, but %q have unfinished claims for these messages: if the worker sets -consumer, pass the same --consumer", r.inspector.Consumer, others)
	}
}
