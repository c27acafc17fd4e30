package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/outbox"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// In the feature "ordered-outbox", several processes commit to the same partitions through ordered outboxes. They
// are called authors and editors. One author uses an unordered outbox instead.
//
//	authors ─outbox─▶ edits ─ProjectAndSend of the editors─▶ revisions
const (
	orderedOutbox                      = "ordered-outbox"
	edits, revisions                   = "edits", "revisions"
	draftsContainer, editionsContainer = "drafts", "editions"
	author, editor                     = "author", "editor"
	unorderedAuthor                    = author + "-3"

	commitsEdits    = "authors commit edits"
	splitsDrafts    = "the partitions of an ordered outbox split"
	throttlesAuthor = "a process with an ordered outbox is throttled"
)

var (
	authors = []string{author + "-1", author + "-2", unorderedAuthor}
	editors = []string{editor + "-1", editor + "-2"}
)

// editSessions has the session ids of the three messages that each committed batch sends.
var editSessions = []string{"a", "b", "a"}

type orderedRun struct {
	authors sync.Map // maps a process name, such as "author-1", to its runningProducer

	mu      sync.Mutex
	commits []*editCommit
}

// editCommit records one call that commits an outbox batch, and whether the call reported success.
type editCommit struct {
	id, draft string
	ordered   bool
	after     []*editCommit // the ordered commits to the same draft that had succeeded before this commit started
	succeeded bool
}

func (c *editCommit) messageID(index int) string { return fmt.Sprint(c.id, "/", index) }

func revisionID(draft string, n int) string { return fmt.Sprint(draft, "/revision-", n) }

func init() {
	points := []control.Match{{Service: "cosmos", Operation: "batch"}, {Service: "cosmos", Operation: "patch"}, {Service: "servicebus", Operation: "send"}}
	crashPoints[author], crashPoints[editor] = points, points
	register(feature{
		name: orderedOutbox, chance: 0.06, steady: true, taskless: true, causes: azureFails, stage: stageFaults,
		checks: []string{checkOvertakes, checkDelivered, checkPhantom}, counts: []string{throttlesAuthor, resendsOrdered},
		generate: (*choice).edits,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: edits}, engine.QueueConfig{Name: revisions, RequiresSession: true})
		},
		start:     func(s *simulation) { s.createCustomerContainers(draftsContainer, editionsContainer) },
		processes: map[string]func(*simulation, *running){author: (*simulation).startAuthor, editor: (*simulation).startEditor},
		actions: map[string]func(*simulation, step){
			commitsEdits: inBackground((*simulation).commitEdits),
			splitsDrafts: func(s *simulation, _ step) { s.split(draftsContainer, editionsContainer) },
		},
		round: func(s *simulation) bool { return len(s.orderedState().unsent) > 0 },
		check: (*simulation).checkOrdered,
	})
}

// edits plans four bursts of concurrent commits. During each burst, every committing process gets faults, and Cosmos
// DB's replicas may lag.
func (c *choice) edits() {
	slots := slices.Concat(authors, editors)
	c.plan.Others = append(c.plan.Others, slots...)
	for round := range 4 {
		at := time.Duration(round)*150*second + c.time(5*second, time.Minute)
		for _, slot := range slots {
			c.disturbStage(slot, at-second)
		}
		// Drop the response to a commit. Skip the first transactional batch that the rule matches, which is not a
		// commit: it only reads the partition's counter of ordered commits.
		batch := control.Match{Service: "cosmos", Operation: "batch"}
		c.add(step{At: at - second, For: 40 * second, Kind: losesRequest, Target: oneOf(c, slots...), Rule: &control.Rule{Match: batch, Do: "drop", When: "after", Nth: 2 + c.IntN(4)}})
		c.add(step{At: at + c.time(0, 3*second), For: c.time(second, 30*second), Kind: throttlesAuthor, Target: oneOf(c, slots...), Rule: oneOf(c,
			&control.Rule{Match: control.Match{Service: "cosmos"}, Do: "answer", Status: 429, RetryAfter: control.Duration(second)},
			&control.Rule{Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "answer", Condition: "com.microsoft:server-busy"},
		)})
		if c.oneIn(3) {
			c.add(step{At: at - second, For: c.time(10*second, time.Minute), Kind: brokerIsDown, Rule: &control.Rule{Match: control.Match{Service: "servicebus"}, Do: "drop"}})
		}
		for _, container := range []string{draftsContainer, editionsContainer} {
			if c.oneIn(2) {
				c.add(step{At: at - second, For: 80 * second, Kind: lagsTime, Entity: container, Jump: c.time(second, 40*second)})
			}
		}
		for range 2 {
			c.add(step{At: at + oneOf(c, 0, 0, 2*second, 20*second), Kind: commitsEdits, Target: fmt.Sprint("draft-", c.IntN(2)), N: c.IntN(len(authors))})
		}
	}
	c.add(step{At: c.time(0, 10*time.Minute), Kind: splitsDrafts})
}

func (s *simulation) startAuthor(r *running) {
	stateOf[orderedRun](s).authors.Store(r.slot, s.startOutbox(r, draftsContainer, r.slot != unorderedAuthor))
}

func (s *simulation) startEditor(r *running) {
	s.startConsumer(r, edits, func(w *oneeffect.Worker) {
		oneeffect.ProjectAndSend(w, oneeffect.Projection[string]{
			Container: editionsContainer, PartitionKeyPath: "/customer", PartitionKey: func(draft string) string { return draft }, Ordered: true,
		}, func(n int, draft string) (int, []oneeffect.Outgoing, error) {
			return n + 1, []oneeffect.Outgoing{{Entity: revisions, Message: &azservicebus.Message{MessageID: new(revisionID(draft, n+1)), SessionID: &draft}}}, nil
		})
	})
}

// commitEdits commits four batches in sequence to the partition st.Target, rotating through the author processes.
func (s *simulation) commitEdits(st step) {
	run := stateOf[orderedRun](s)
	for n := range 4 {
		slot := authors[(st.N+n)%len(authors)]
		stored, _ := run.authors.Load(slot)
		p, _ := stored.(runningProducer)
		c := run.start(st.Target, slot != unorderedAuthor)
		err := p.edit(c)
		run.mu.Lock()
		c.succeeded = err == nil
		run.mu.Unlock()
	}
}

func (r *orderedRun) start(draft string, ordered bool) *editCommit {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := &editCommit{id: fmt.Sprint("edit-", len(r.commits)), draft: draft, ordered: ordered}
	for _, earlier := range r.commits {
		if ordered && earlier.ordered && earlier.succeeded && earlier.draft == draft {
			c.after = append(c.after, earlier)
		}
	}
	r.commits = append(r.commits, c)
	return c
}

func (p runningProducer) edit(c *editCommit) error {
	ctx, cancel := context.WithTimeout(p.life, 20*second)
	defer cancel()
	batch := p.outbox.NewBatch(c.draft)
	batch.CreateItem(fmt.Appendf(nil, `{"id":%q,"customer":%q}`, c.id, c.draft), nil)
	for i, session := range editSessions {
		batch.Send(edits, &azservicebus.Message{MessageID: new(c.messageID(i)), SessionID: new(c.draft + session), Subject: new("edit"), Body: fmt.Appendf(nil, "%q", c.draft)})
	}
	err := batch.Commit(ctx)
	if errors.Is(err, outbox.ErrOutcomeUnknown) {
		err = batch.Commit(ctx)
	}
	return err
}
