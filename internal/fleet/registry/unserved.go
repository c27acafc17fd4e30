package registry

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// Grace is how long work may wait for a worker to start. An autoscaler polls every 30 seconds,
// and a replica then needs time to start.
const Grace = 90 * time.Second

// Work describes the tasks that wait in a queue or subscription: all of them, or those of one type.
type Work struct {
	Source   string
	Type     string    // the task type; empty for all types
	Since    time.Time // when the oldest task became due
	Progress time.Time // when a worker last worked on a task; zero if that is unknown
}

// Alarm names a type or source that has work and no live worker.
type Alarm = wire.Unserved

// Serves reports whether a live worker reads the source and handles taskType. An empty taskType matches every worker.
func (f Fleet) Serves(source, taskType string) bool { return f.CountLive(source, taskType) > 0 }

// CountLive returns how many live workers read the source and handle taskType. An empty taskType matches every worker.
func (f Fleet) CountLive(source, taskType string) (n int) {
	for _, r := range f.having(source, taskType) {
		if r.Live(f.Now) {
			n += len(r.Workers)
		}
	}
	return n
}

// Receiving returns f without the workers that cannot receive the retries of a worker with the configuration own.
func (f Fleet) Receiving(own Setup) Fleet {
	if own.RetryQueue != "" {
		f.Registrations = slices.DeleteFunc(slices.Clone(f.Registrations), func(r Registration) bool { return !r.Reads(own.RetryQueue) })
	}
	return f
}

// Expects reports whether a stopped worker with a handler for taskType may be restarting, so that tasks of that type
// should wait for it. own is the caller's configuration. Two conditions must hold.
//
// First, the stopped worker ran at the same time as a configuration that is still in use: own, or that of a live
// worker. That suggests that the two are deployed side by side. If they never overlapped, the newer configuration has
// presumably replaced the stopped worker, which will not return.
//
// Second, at most Grace has passed since the stopped worker was last seen, or since the queue or subscription got a
// worker again after all had stopped.
func (f Fleet) Expects(own Setup, taskType string) bool {
	source := own.Source()
	others := slices.DeleteFunc(f.Of(source), func(r Registration) bool { return !r.Live(f.Now) && !bytes.Equal(r.identity(), own.identity()) })
	return slices.ContainsFunc(f.having(source, taskType), func(r Registration) bool {
		last := r.Workers[0].LastSeen
		ranBeside := slices.ContainsFunc(others, func(other Registration) bool {
			// The two overlapped if the stopped worker was still seen after the other had started. Require more than a
			// second, because the clock of Cosmos DB has only whole seconds.
			return last.Sub(other.Since) > time.Second
		})
		return ranBeside && f.Now.Sub(message.Latest(last, r.Resumed)) <= Grace
	})
}

// Resume lets a worker that has not registered yet see the source as resumed, as it would after registering. If the
// source has no live worker, Resume returns a copy of f in which the source's registrations have Resumed set to now.
// The stopped workers then have Grace to restart (see Expects).
//
// Pass the last result of Resume as previous. Its Resumed times are kept. Otherwise a worker that can never register
// would start Grace again at every call.
func (f Fleet) Resume(source string, previous Fleet) Fleet {
	if f.Serves(source, "") {
		return f
	}
	f.Registrations = slices.Clone(f.Registrations)
	for i, r := range f.Registrations {
		for _, p := range previous.Of(source) {
			if p.Workers[0].LastSeen.Equal(r.Workers[0].LastSeen) {
				r.Resumed = cmp.Or(r.Resumed, p.Resumed)
			}
		}
		if r.Source() == source {
			f.Registrations[i].Resumed = cmp.Or(r.Resumed, f.Now)
		}
	}
	return f
}

func (f Fleet) having(source, taskType string) []Registration {
	return slices.DeleteFunc(f.Of(source), func(r Registration) bool { return taskType != "" && !r.has(taskType) })
}

// has reports whether the worker has a handler or a projection of this name.
func (s Setup) has(name string) bool {
	return slices.Contains(s.Types, name) || slices.ContainsFunc(s.Projections, func(p Projection) bool { return p.Type == name })
}

// Unserved reports whether the waiting tasks w have had no worker for longer than a worker may need to start (Grace).
func (f Fleet) Unserved(w Work) (_ Alarm, unserved bool) {
	a := Alarm{Source: w.Source, Type: w.Type, Since: w.Since}
	if registered := f.having(w.Source, w.Type); len(registered) > 0 {
		a.LastSeen = registered[0].Workers[0].LastSeen
	}
	quietSince := message.Latest(message.Latest(w.Since, w.Progress), a.LastSeen)
	if f.Serves(w.Source, w.Type) || f.Now.Sub(quietSince) <= Grace {
		return Alarm{}, false
	}
	waiting, fix := w.Source+" has messages", "start a worker that reads it"
	if w.Type != "" {
		waiting, fix = "type "+w.Type+" has tasks", "start a worker that has its handler"
	}
	a.Description = fmt.Sprintf("%s waiting for %v and no live worker: %s", waiting, f.Now.Sub(w.Since).Round(time.Second), fix)
	return a, true
}
