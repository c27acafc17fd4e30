package operator

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/queue/deadletter"
)

// RetryPrefix starts the ID of a dead letter of the retry queue.
const RetryPrefix = "retry:"

// searchTimeout limits a search of Cosmos DB for the claims of dead letters. The search is needed if Service Bus itself
// dead-lettered a message, because the message then carries no claim id.
const searchTimeout = 30 * time.Second

// Selection specifies the dead letters to which an operator's command applies.
type Selection struct {
	IDs    []string // dead-letter IDs or claim ids; empty: all dead letters that match the filter
	Filter deadletter.Filter
	Labels map[string]string // if set, only dead letters whose claim has all of these labels are selected
	Only   map[string]bool   // if set, only these IDs are selected, such as those of a dry run; a missing one is no error
	From   int64             // the first sequence number to read in each queue
	Limit  int               // how many dead letters to read from each queue; 0: all
}

// SelectionError reports that an ID from an operator matches no dead letter. Nothing was changed.
type SelectionError struct {
	ID  string
	Key bool // ID was interpreted as a key or claim id
	Run int  // the run number that the operator gave with the key; 0: any run
}

// Unselected is a SelectionError or an AmbiguousError.
type Unselected interface {
	error
	Problem() string // the error's text without "so nothing was changed", for read-only commands
}

// nothingChanged is the suffix of the messages of SelectionError and AmbiguousError.
const nothingChanged = ", so nothing was changed"

func (e SelectionError) Error() string { return e.Problem() + nothingChanged }

// Problem returns the error's text without the closing "so nothing was changed". It implements Unselected.
func (e SelectionError) Problem() string {
	if e.Key {
		return fmt.Sprintf("no dead letter%s has the key or claim id %q", ofRun(e.Run), e.ID)
	}
	return fmt.Sprintf("a dead letter with the ID %q was not found", e.ID)
}

// Is makes the error match message.ErrNotFound.
func (e SelectionError) Is(target error) bool { return target == message.ErrNotFound }

// Page returns up to limit matching dead letters. Pass an empty cursor for the first page, and then the result "next"
// of the previous call. next is empty after the last page. Any page may be short or empty.
func (o *Operator) Page(ctx context.Context, f deadletter.Filter, cursor string, limit int) (page []deadletter.Message, next string, err error) {
	start, ok := parseID(cursor)
	prefix, from := start.prefix, start.Sequence
	if !ok && cursor != "" {
		return nil, "", SelectionError{ID: cursor}
	}
	r, err := o.read(ctx, Selection{Filter: f})
	if err != nil {
		return nil, "", err
	}
	defer r.warn()
	for _, q := range r.queues {
		switch {
		case q.prefix == "" && prefix != "":
			continue
		case len(page) >= limit:
			return page, q.position(from), nil
		}
		selected, more, err := r.selector(q).Select(ctx, q, from, limit-len(page))
		if err != nil {
			return nil, "", err
		}
		if page, from = append(page, selected...), 0; more > 0 {
			return page, q.position(more), nil
		}
	}
	return page, "", nil
}

// Get returns the dead letter with the given ID. If id is a claim id instead, it returns that claim's first dead
// letter.
func (o *Operator) Get(ctx context.Context, id string) (deadletter.Message, error) {
	r, err := o.read(ctx, Selection{IDs: []string{id}})
	if err != nil {
		return deadletter.Message{}, err
	}
	defer r.warn()
	named, err := r.named(ctx)
	if err != nil {
		return deadletter.Message{}, err
	}
	return named[0], nil
}

// Each calls visit for every selected dead letter, and stops at visit's first error. It keeps one page in memory at a time.
func (o *Operator) Each(ctx context.Context, s Selection, visit func(deadletter.Message) error) error {
	r, err := o.read(ctx, s)
	if err != nil {
		return err
	}
	defer r.warn()
	return r.each(ctx, visit)
}

// Groups counts the matching dead letters by type, reason and cause.
func (o *Operator) Groups(ctx context.Context, f deadletter.Filter) (deadletter.Summary, error) {
	groups := deadletter.Groups{Filter: f}
	err := o.Each(ctx, Selection{Filter: f}, func(m deadletter.Message) error {
		groups.Add(m.Dead, m.Type())
		return nil
	})
	return groups.Summary(), err
}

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
	Selection
	o          *Operator
	queues     []entityQueue
	ids, only  idSet
	claims     map[string]bool // the selected IDs that are not dead-letter IDs, and so are treated as claim ids
	inspector  Inspector
	searchErr  error // the first error of a search for claims, which is then not tried again
	receiptErr error // the first error of a search for receipts, which is then not tried again
}

func (o *Operator) read(ctx context.Context, s Selection) (r *reader, err error) {
	r = &reader{
		Selection: s, o: o, ids: newIDSet(), only: newIDSet(), claims: map[string]bool{},
		inspector: Inspector{Claims: o.Claims, Consumer: o.ConsumerName(), Registered: NewRegistered(o.Fleet, o.Source.Entity())},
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
			switch candidate, err := r.candidate(q, d); {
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

// eachExcept visits the selected dead letters, but reads no claim for those that skip rules out.
func (r *reader) eachExcept(ctx context.Context, skip func(delivery.Dead) bool, visit func(deadletter.Message) error) error {
	for _, q := range r.queues {
		from, through := r.bounds(q)
		err := r.scan(ctx, q, from, through, r.Limit, func(candidates []delivery.Dead, _ int) error {
			selected, err := r.judge(ctx, q, slices.DeleteFunc(candidates, skip))
			for i := 0; err == nil && i < len(selected); i++ {
				err = visit(selected[i])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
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
		err = SelectionError{ID: r.IDs[i]}
	}
	return selected, err
}

func (r *reader) selector(q entityQueue) deadletter.Selector[deadletter.Message] {
	return deadletter.Selector[deadletter.Message]{
		Candidate: func(d delivery.Dead) (bool, error) { return r.candidate(q, d) },
		Judge: func(ctx context.Context, page []delivery.Dead) ([]deadletter.Message, error) {
			return r.judge(ctx, q, page)
		},
	}
}

// candidate reports whether d may match the selection, judging by the message alone. If it returns false, d's claim
// need not be read or searched for.
func (r *reader) candidate(q entityQueue, d delivery.Dead) (bool, error) {
	numbered, err := r.ids[q.prefix].Has(d)
	allowed, onlyErr := r.only[q.prefix].Has(d)
	claimID, recorded := d.Properties[delivery.PropertyClaim].(string)
	named := len(r.IDs) == 0 || numbered || recorded && r.claims[claimID] || len(r.claims) > 0 && !recorded
	// Matches is given the filter's own task type, so that its type check always passes. The real type is stored in
	// the claim, which reader.judge reads and checks later.
	return !d.Foreign && named && (r.Only == nil || allowed) && r.Filter.Matches(d, r.Filter.Type), cmp.Or(err, onlyErr)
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
