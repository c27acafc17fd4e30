package sim

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
)

// The feature "renamed-schedule" renames a scheduled handler on two workers and rolls that back, once or twice.
const (
	renamedSchedule, scribe = "renamed-schedule", "scribe" // the feature, and its kind of process
	digestsQueue            = "digests"
	oldName, newName        = "digest", "summary"

	checkRenamed = "RENAMED" // a missed time is skipped if, and only if, it has started under the other name (schedule/T7)

	deploysName      = "a worker restarts with another name for its schedule"
	skipsAfterRename = "a rollback skips a time that has started under the new name"
	skipsAfterReturn = "a repeated rename skips a time that has started under the old name"
	runsAfterRename  = "a rollback runs a missed time that the other name has not started"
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
	lives    map[string]scribeLife
}

type scribeLife struct {
	name    string
	started time.Time // by the clock of Cosmos DB
	seq     uint64
	n       int // the position of the next commit or call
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
		counts:   []string{skipsAfterRename, skipsAfterReturn, runsAfterRename},
		generate: (*choice).planRename,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: digestsQueue})
		},
		processes: map[string]func(*simulation, *running){scribe: (*simulation).startScribe},
		actions:   map[string]func(*simulation, step){deploysName: (*simulation).deployName},
		round: func(s *simulation) bool {
			pending := s.renameOwes() != ""
			if pending {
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

// startScribe starts a worker that schedules one name. It has the other handler too, so that every task can end.
func (s *simulation) startScribe(r *running) {
	p, state, id := planned[renamePlan](s.plan), stateOf[renameState](s), r.id
	s.h.mu.Lock()
	life := scribeLife{started: s.hub.Now(), seq: s.hub.Last(), n: len(s.h.commits) + len(s.h.calls)}
	s.h.mu.Unlock()
	state.mu.Lock()
	life.name = cmp.Or(state.deployed[r.slot], oldName)
	if s.recovered.Load() {
		life.name = p.Final
	}
	if state.lives == nil {
		state.lives = map[string]scribeLife{}
	}
	state.lives[id] = life
	state.mu.Unlock()

	w := oneeffect.NewWorker(s.consumerConfig(id, digestsQueue))
	handle := func(name string, options ...oneeffect.Option) {
		oneeffect.Handle(w, name, idempotentChange, func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (int, error) {
			return 0, s.applyEffect(id, keyOfTime(name, t.Payload.Due), t.IdempotencyKey)
		}, options...)
	}
	handle(life.name, oneeffect.WithSchedule(p.Cron, "", p.Missed))
	handle(otherName[life.name])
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
	for name, other := range otherName {
		items := s.attributed(s.scheduleItems(name))
		for n := 1; n < len(items); n++ {
			old, next := items[n-1], items[n]
			s.checkSkipsOfRename(name, old, next, claims)
			if next.Last.Due.After(old.Last.Due) {
				s.checkNoRepeat(name, old, next, claims[keyOfTime(other, next.Last.Due)])
			}
		}
	}
	for key, versions := range claims {
		s.checkOneEffect(key, versions)
	}
}

// checkSkipsOfRename checks that a write skips a time only if the other name has started it, or MissedLatest allows that.
func (s *simulation) checkSkipsOfRename(name string, old, next scheduleItem, claims map[string][]claimVersion) {
	skipped := slices.DeleteFunc(timesOf(old.Cron, old.Through, next.Through), next.Last.Due.Equal)
	s.expect(checkRenamed, next.Skipped-old.Skipped == len(skipped), "%s counts %d skipped times up to %s, want %d", next.by, next.Skipped-old.Skipped, clockTime(next.Through), len(skipped))
	for _, due := range skipped {
		key := keyOfTime(otherName[name], due)
		started := len(claims[key]) > 0 && claims[key][0].n < next.write.n
		listed := slices.ContainsFunc(next.Renamed, func(r struct{ Key string }) bool { return r.Key == key })
		superseded := planned[renamePlan](s.plan).Missed == oneeffect.MissedLatest && len(timesOf(old.Cron, due, next.clock)) > 0
		s.expect(checkRenamed, started || superseded && !listed, "%s skips %s, although %s has not started", next.by, clockTime(due), key)
		if listed {
			s.count(map[string]string{oldName: skipsAfterRename, newName: skipsAfterReturn}[name])
		}
	}
}

// checkNoRepeat checks a write that names a time. twin has the versions of that time's claim under the other name.
func (s *simulation) checkNoRepeat(name string, old, next scheduleItem, twin []claimVersion) {
	life, due := stateOf[renameState](s).lives[next.by], next.Last.Due
	margin := s.plan.serverClockError() + 3*second // a registration's clock is that exact
	if !due.Add(margin).Before(life.started) {     // both names may run the times of a rolling deployment
		return
	}
	replaced := s.arrivalOf(otherName[name], life).After(cmp.Or(old.Last.Due, old.Through).Add(margin)) || !due.After(old.TookOver[otherName[name]])
	started := len(twin) > 0 && twin[0].n < life.n
	s.expect(checkRenamed, !replaced || !started, "%s names %s, which had started as %s", next.by, clockTime(due), keyOfTime(otherName[name], due))
	if replaced && len(twin) == 0 {
		s.count(runsAfterRename)
	}
}

// arrivalOf returns when a name was first deployed, or had last taken over, as far as a starting worker can read that.
func (s *simulation) arrivalOf(name string, reader scribeLife) (at time.Time) {
	registered := slices.ContainsFunc(s.h.states, func(w stateWrite) bool {
		return w.ID == workersItemID && w.seq < reader.seq && bytes.Contains(w.Text, []byte(`"schedules":{`+strconv.Quote(name)))
	})
	if !registered {
		return at
	}
	for _, life := range stateOf[renameState](s).lives {
		if life.name == name && (at.IsZero() || life.started.Before(at)) {
			at = life.started
		}
	}
	for _, item := range s.scheduleItems(name) {
		if item.write.seq < reader.seq && !s.plan.claimsLag() {
			at = cmp.Or(item.TookOver[reader.name], at)
		}
	}
	return at
}
