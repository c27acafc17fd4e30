package sim

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/queues"
)

// The feature "renamed-schedule" renames a scheduled handler on two workers and rolls that back, once or twice. An
// operator tries to accept each deployment until it succeeds.
const (
	renamedSchedule, scribe = "renamed-schedule", "scribe" // the feature, and its kind of process
	digestsQueue            = "digests"
	oldName, newName        = "digest", "summary"

	checkRenamed = "RENAMED" // each time starts under one name, unless MissedLatest skips it (schedule/T7, schedule/T10)

	deploysName     = "a worker restarts with another name for its schedule"
	acceptsName     = "an operator accepts a renamed schedule"
	acceptsRollback = "an operator accepts the rollback of a renamed schedule"
	runsAfterHold   = "a time that passed during a hold runs under the accepted name"
)

var (
	scribes   = []string{scribe + "-1", scribe + "-2"}
	otherName = map[string]string{oldName: newName, newName: oldName}
)

type renamePlan struct {
	Cron   string
	Missed oneeffect.Missed
	Final  string // the name that is scheduled after the faults
}

// renameState is what the simulation records about the workers.
type renameState struct {
	mu       sync.Mutex
	deployed map[string]string // by slot: the name that its next process schedules, unless that is oldName
}

func init() {
	for _, name := range []string{oldName, newName} {
		crashPoints[scribe] = append(crashPoints[scribe], control.Match{Service: "cosmos", Operation: "replace", Key: schedulePrefix + name})
	}
	crashPoints[scribe] = append(crashPoints[scribe], control.Match{Service: "servicebus", Operation: "send"}, control.Match{Service: "cosmos", Operation: "create", Entity: "claims"})
	register(feature{
		name: renamedSchedule, chance: 0.04, steady: true, taskless: true, causes: azureFails, stage: stageFaults,
		excludes: []string{failover}, // after a lost message, the next time waits for a day
		checks:   []string{checkRenamed},
		counts:   []string{acceptsName, acceptsRollback, runsAfterHold},
		generate: (*choice).planRename,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: digestsQueue})
		},
		processes: map[string]func(*simulation, *running){scribe: (*simulation).startScribe},
		actions:   map[string]func(*simulation, step){deploysName: (*simulation).deployName, acceptsName: inBackground((*simulation).acceptName)},
		round: func(s *simulation) bool {
			pending := s.renameOwes() != ""
			if pending {
				s.tryAccept(planned[renamePlan](s.plan).Final)
				s.attendGivenUp(digestsQueue)
			}
			return pending
		},
		check: (*simulation).checkRename,
	})
}

// planRename begins each deployment just after a time. Most end before the next, and some leave times without a worker.
func (c *choice) planRename() {
	p := planning[renamePlan](c)
	var minutes []int
	for m := 1; m <= lastMinute; m++ {
		minutes = append(minutes, m)
	}
	p.Cron, p.Missed, p.Final = atMinutes(minutes...), oneOf(c, oneeffect.MissedAll, oneeffect.MissedLatest), oldName
	c.plan.Others = append(c.plan.Others, scribes...)
	minute := time.Duration(1+c.IntN(2)) * time.Minute
	for range 2 + c.IntN(3) {
		p.Final = otherName[p.Final]
		at, down := minute+c.time(3*second, 10*second), c.time(second, 10*second)
		if c.oneIn(4) {
			down += time.Minute
		}
		c.add(step{At: at + c.time(0, 90*second), For: 2 * time.Minute, Kind: acceptsName, Body: p.Final})
		for _, slot := range scribes {
			c.add(step{At: at, For: down, Kind: deploysName, Target: slot, Body: p.Final})
			if c.oneIn(3) {
				c.disturbStage(slot, at+down)
			}
			at += c.time(0, oneOf(c, 20*second, 20*second, 70*second))
		}
		minute += time.Duration(2+c.IntN(2)) * time.Minute
	}
}

func (s *simulation) deployName(st step) {
	state := stateOf[renameState](s)
	state.mu.Lock()
	if state.deployed == nil {
		state.deployed = map[string]string{}
	}
	state.deployed[st.Target] = st.Body
	state.mu.Unlock()
	st.Kind = terminates
	s.inject(st)
}

// acceptName repeats an acceptance for a while. It may overlap the next deployment, and that one's acceptance.
func (s *simulation) acceptName(st step) {
	for limit := time.Now().Add(st.For); !s.tryAccept(st.Body) && time.Now().Before(limit); {
		time.Sleep(7 * second)
	}
}

func (s *simulation) tryAccept(name string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	request := queues.AcceptScheduleRequest{Type: name, Replaces: otherName[name], Reason: "renamed"}
	done, err := s.queueOperator(decoder.Source{Queue: digestsQueue}).AcceptSchedule(ctx, request)
	s.note(acceptsName, name, fmt.Sprint(done, err), 0)
	return err == nil
}

// startScribe starts a worker that schedules one name. It has the other handler too, so that every task can end.
func (s *simulation) startScribe(r *running) {
	p, state, id := planned[renamePlan](s.plan), stateOf[renameState](s), r.id
	state.mu.Lock()
	scheduled := cmp.Or(state.deployed[r.slot], oldName)
	if s.recovered.Load() {
		scheduled = p.Final
	}
	state.mu.Unlock()

	w := oneeffect.NewWorker(s.consumerConfig(id, digestsQueue))
	handle := func(name string, options ...oneeffect.Option) {
		oneeffect.Handle(w, name, idempotentChange, func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (int, error) {
			return 0, s.applyEffect(id, keyOfTime(name, t.Payload.Due), t.IdempotencyKey)
		}, options...)
	}
	handle(scheduled, oneeffect.WithSchedule(p.Cron, "", p.Missed))
	handle(otherName[scheduled])
	s.runConsumer(r, w, s.clockOf(id))
}

// renameOwes returns what the final schedule has yet to do, or "".
func (s *simulation) renameOwes() string {
	p := planned[renamePlan](s.plan)
	return s.owedBy(p.Final, p.Cron, digestsQueue)
}

func (s *simulation) checkRename() {
	owed, claims := s.renameOwes(), s.claimsByKey(digestsQueue)
	s.expect(checkEnds, owed == "", "the renamed schedule is unfinished: %s", owed)
	p, first := planned[renamePlan](s.plan), firstHour.Add(time.Hour)
	superseded := map[int64]bool{} // by time: a write has passed it, and named a later one
	for name := range otherName {
		items := s.scheduleItems(name)
		if len(items) > 0 && !items[0].held() && items[0].Through.Before(first) {
			first = items[0].Through
		}
		for n := 1; n < len(items); n++ {
			old, next := items[n-1], items[n]
			if old.held() && !next.held() {
				s.count(map[string]string{oldName: acceptsRollback, newName: acceptsName}[name])
				if len(timesOf(p.Cron, next.Through, time.Unix(next.Stamp, 0))) > 0 {
					s.count(runsAfterHold)
				}
			}
			for _, due := range timesOf(p.Cron, old.Through, next.Last.Due.Add(-second)) {
				superseded[due.Unix()] = superseded[due.Unix()] || next.Skipped > old.Skipped && p.Missed == oneeffect.MissedLatest
			}
		}
	}
	for _, due := range timesOf(p.Cron, first, firstHour.Add(time.Hour)) {
		asOld, asNew := len(claims[keyOfTime(oldName, due)]) > 0, len(claims[keyOfTime(newName, due)]) > 0
		s.expect(checkRenamed, !asOld || !asNew, "%s has started under both names", clockTime(due))
		s.expect(checkRenamed, asOld || asNew || superseded[due.Unix()] || owed != "", "%s has started under neither name", clockTime(due))
	}
	for key, versions := range claims {
		s.checkOneEffect(key, versions)
	}
}

func (i scheduleItem) held() bool { return len(i.HeldBeside) > 0 || i.ReplacedBy != "" }
