package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/typestate"
)

// The feature "cron-schedule" runs one schedule on three workers, which have their own queue and downstream.
const (
	cronSchedule, clerk        = "cron-schedule", "clerk" // the feature, and its kind of process
	reportsQueue, archiveQueue = "reports", "archive"     // the queues of the first and the second consumer
	reportType                 = "report"
	scheduleItemID             = schedulePrefix + reportType

	schedulePrefix, workersItemID = "~schedule:", "~workers"

	deploysExpression = "a worker restarts with another expression"
	pausesSchedule    = "an operator pauses a scheduled type"
)

// lastMinute is that of a schedule's last time. Its times begin with the faults, and outlast them.
const lastMinute = 20

var clerks = []string{clerk + "-1", clerk + "-2", clerk + "-3"}

// archivist is the worker of the second consumer, which has the same handler.
const archivist = clerk + "-4"

// firstHour is when virtual time begins.
var firstHour = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

// atMinutes returns the expression for some minutes of firstHour. It matches nothing else for a year, so that a history comes to rest.
func atMinutes(minutes ...int) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(minutes), "[]"), " ", ",") + " 0 1 1 *"
}

// timesOf returns the times of a result of atMinutes that are later than after, and not later than until.
func timesOf(expression string, after, until time.Time) (times []time.Time) {
	list, _, _ := strings.Cut(expression, " ")
	for text := range strings.SplitSeq(list, ",") {
		minute, err := strconv.Atoi(text)
		if t := firstHour.Add(time.Duration(minute) * time.Minute); err == nil && t.After(after) && !t.After(until) {
			times = append(times, t)
		}
	}
	return times
}

type schedulePlan struct {
	First, Final string // the expressions at the start, and after the faults
	Missed       oneeffect.Missed
	AtMostOnce   bool
	Takes        map[int]time.Duration // by minute: how long a slow occurrence sleeps before its call
	Fails        int                   // the minute of the occurrence that the downstream rejects
}

// scheduleState is what the simulation records about the schedule and its workers.
type scheduleState struct {
	mu       sync.Mutex
	deployed map[string]string // by slot: the expression of its next process, unless that is schedulePlan.First
	clerks   map[string]clerkLife
	paused   [2]uint64 // the positions in the event log between which the type was certainly paused
}

type clerkLife struct {
	scheduleOwner
	started time.Time // by the clock of Cosmos DB
	seq     uint64
}

func init() {
	item := func(operation string) control.Match {
		return control.Match{Service: "cosmos", Operation: operation, Key: scheduleItemID}
	}
	naming, recording := item("replace"), item("replace")
	recording.Contains = map[string]string{"/last/claim": ""}
	crashPoints[clerk] = []control.Match{
		item("read"), naming, naming, recording, {Service: "servicebus", Operation: "send"}, {Service: "cosmos", Operation: "create", Entity: "claims"},
	}
	register(feature{
		name: cronSchedule, chance: 0.05, steady: true, taskless: true, causes: azureFails, stage: stageFaults,
		excludes: []string{failover}, // after a lost message, the next time waits for a day
		checks:   []string{checkNamed, checkDue, checkSerial, checkMissed, checkAdopted},
		counts:   scheduleCounts,
		generate: (*choice).planSchedule,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: reportsQueue}, engine.QueueConfig{Name: archiveQueue})
		},
		processes: map[string]func(*simulation, *running){clerk: (*simulation).startClerk},
		actions: map[string]func(*simulation, step){
			deploysExpression: (*simulation).deployExpression,
			pausesSchedule:    inBackground((*simulation).pauseSchedule),
		},
		round: func(s *simulation) bool {
			pending := s.scheduleOwes() != ""
			if pending {
				s.attendGivenUp(reportsQueue, archiveQueue)
			}
			return pending
		},
		check: (*simulation).checkSchedule,
	})
}

func (c *choice) planSchedule() {
	p := planning[schedulePlan](c)
	p.First, p.Missed, p.AtMostOnce = c.expression(), oneOf(c, oneeffect.MissedAll, oneeffect.MissedLatest), c.oneIn(2)
	p.Final, p.Fails, p.Takes = p.First, 1+c.IntN(lastMinute), map[int]time.Duration{}
	for range c.IntN(4) {
		p.Takes[1+c.IntN(lastMinute)] = c.time(30*second, 4*time.Minute)
	}
	c.plan.Others = append(c.plan.Others, clerks...)
	for _, slot := range clerks {
		c.plan.Clocks[slot] = clockError{Skew: c.time(-10*time.Minute, 10*time.Minute), Drift: c.IntN(501)}
	}
	rival := c.oneIn(3)
	if rival {
		c.plan.Others = append(c.plan.Others, archivist)
	}
	if at := c.time(time.Minute, 6*time.Minute); !c.oneIn(3) {
		p.Final = c.expression()
		if at = c.roll(p.Final, at, clerks[:1+c.IntN(len(clerks))]); c.oneIn(2) {
			p.Final = p.First
			c.roll(p.First, at+c.time(0, 4*time.Minute), clerks)
		}
	}
	if c.oneIn(3) {
		c.add(step{At: c.time(0, 10*time.Minute), For: c.time(time.Minute, 4*time.Minute), Kind: pausesSchedule})
	}
	if rival || c.oneIn(3) { // times are missed, and the second consumer may take the schedule
		c.stopClerks()
	}
	for range 4 {
		c.disturbTime(time.Duration(1+c.IntN(14)) * time.Minute)
	}
}

// expression chooses one with a time every one, two or three minutes.
func (c *choice) expression() string {
	var minutes []int
	for every, m := oneOf(c, 1, 1, 2, 2, 3), c.IntN(2); m <= lastMinute; m += every {
		minutes = append(minutes, m)
	}
	return atMinutes(minutes...)
}

// roll restarts workers with an expression, one after the other, and returns when that is over.
func (c *choice) roll(expression string, at time.Duration, slots []string) time.Duration {
	for _, slot := range slots {
		c.add(step{At: at, For: c.time(second, 10*second), Kind: deploysExpression, Target: slot, Body: expression})
		at += c.time(10*second, 70*second)
	}
	return at
}

// stopClerks takes all workers of the first consumer away, for longer than they count as live.
func (c *choice) stopClerks() {
	at, how := c.time(time.Minute, 9*time.Minute), oneOf(c, kills, terminates, pauses)
	for _, slot := range clerks {
		c.add(step{At: at, For: c.time(3*time.Minute, 5*time.Minute), Kind: how, Target: slot})
	}
}

// disturbTime plans faults around a minute. Any worker may be the one that names it.
func (c *choice) disturbTime(at time.Duration) {
	point, how := c.crashPoint(clerk, c.oneIn(3)), killsAt
	if point.Late {
		how = killsLate
	}
	for _, slot := range clerks {
		if c.oneIn(2) {
			c.add(step{At: at - second, For: c.time(second, 40*second), Kind: how, Target: slot, Rule: point})
		} else {
			c.disturbStage(slot, at-second)
		}
	}
	if commits := c.IntN(5); commits > 0 && c.plan.has(replicaLag) {
		c.add(step{At: at - second, For: 2 * time.Minute, Kind: lagsCommits, Entity: "claims", N: commits})
	}
}

func (s *simulation) deployExpression(st step) {
	state := stateOf[scheduleState](s)
	state.mu.Lock()
	if state.deployed == nil {
		state.deployed = map[string]string{}
	}
	state.deployed[st.Target] = st.Body
	state.mu.Unlock()
	st.Kind = terminates
	s.inject(st)
}

func (s *simulation) pauseSchedule(st step) {
	set := func(paused bool) {
		s.insist(st.Kind, func() bool {
			ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
			defer cancel()
			return s.db.Types().SetPause(ctx, typestate.Pause{Type: reportType, Paused: paused}) == nil
		})
	}
	set(true)
	from := s.hub.Last()
	time.Sleep(st.For)
	state := stateOf[scheduleState](s)
	state.mu.Lock()
	state.paused = [2]uint64{from, s.hub.Last()}
	state.mu.Unlock()
	set(false)
	s.count(st.Kind)
}

func (s *simulation) startClerk(r *running) {
	p, state, id := planned[schedulePlan](s.plan), stateOf[scheduleState](s), r.id
	state.mu.Lock()
	own := scheduleOwner{Consumer: reportsQueue, Cron: cmp.Or(state.deployed[r.slot], p.First)}
	if r.slot == archivist {
		own.Consumer = archiveQueue
	}
	if s.recovered.Load() {
		own.Cron = p.Final
	}
	if state.clerks == nil {
		state.clerks = map[string]clerkLife{}
	}
	state.clerks[id] = clerkLife{own, s.hub.Now(), s.hub.Last()}
	state.mu.Unlock()

	guarantee := idempotentChange
	if p.AtMostOnce {
		guarantee = oneeffect.AtMostOnce()
	}
	w := oneeffect.NewWorker(s.consumerConfig(id, own.Consumer))
	oneeffect.HandleWorkflow(w, reportType, func(wf *oneeffect.Workflow[oneeffect.Occurrence]) (int, error) {
		if d := p.Takes[wf.Payload.Due.Minute()]; d > 0 {
			wf.Sleep("collect", d)
		}
		return oneeffect.RunStep(wf, "publish", guarantee, func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (int, error) {
			if t.Payload.Due.Minute() == p.Fails {
				return 0, oneeffect.Permanent(errors.New("the report is empty"))
			}
			return 0, s.applyEffect(id, occurrenceKey(t.Payload.Due), t.IdempotencyKey)
		})
	}, oneeffect.WithSchedule(own.Cron, "", p.Missed))
	s.runConsumer(r, w, s.clockOf(id))
}

func occurrenceKey(due time.Time) string { return keyOfTime(reportType, due) }

func keyOfTime(taskType string, due time.Time) string {
	return taskType + "@" + due.Format(time.RFC3339)
}

// scheduleOwes returns what the schedule has yet to do, or "".
func (s *simulation) scheduleOwes() string {
	return s.owedBy(reportType, planned[schedulePlan](s.plan).Final, reportsQueue, archiveQueue)
}

// owedBy returns what a type's schedule with the final expression, or a task of the consumers, has yet to do, or "".
func (s *simulation) owedBy(taskType, final string, consumers ...string) string {
	items := s.scheduleItems(taskType)
	if len(items) == 0 {
		return "its item does not exist"
	}
	switch item := items[len(items)-1]; {
	case item.Cron != final:
		return fmt.Sprintf("it follows %q, and its workers have %q", item.Cron, final)
	case item.unrecorded():
		return "the start of " + clockTime(item.Last.Due) + " is not recorded"
	case len(timesOf(final, item.Through, firstHour.Add(time.Hour))) > 0:
		return "it has only come to " + clockTime(item.Through)
	}
	for key, versions := range s.claimsByKey(consumers...) {
		if !slices.ContainsFunc(versions, claimVersion.ended) {
			return key + " has not ended"
		}
	}
	return ""
}
