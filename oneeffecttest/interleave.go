package oneeffecttest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// maxYields limits how often one task yields the processor while it waits for another, which may be blocked on the
// handler's mutex. A timeout would not work, because virtual time stands still while a goroutine waits for a
// mutex.
const maxYields = 100_000

// interleavable returns a step's HTTP requests if the test can run another task in the middle of the step, and
// otherwise nil. The step must make some request before the one that carries its idempotency key.
//
// A step that sleeps is excluded. It might hold a mutex meanwhile, and virtual time stops while the other task waits
// for that mutex. A workflow's step is excluded too, because its variables belong to one task.
func (o *observation) interleavable(step *invocation) []request {
	i := slices.IndexFunc(o.endings, func(e ending) bool { return e.sameStep(step) })
	if i < 0 || !step.inGo || step.workflow || step.serial || step.input.Key == "" || !o.realTime && o.endings[i].took >= time.Millisecond {
		return nil
	}
	sent := o.sentBy(o.endings[i])
	if slices.IndexFunc(sent, func(r request) bool { return r.writes() && o.scenario.keyOf(r.Call) != "" }) < 1 {
		return nil
	}
	return sent
}

// interleavedCase returns the crash test case for this mistake: a handler keeps its idempotency key in a variable that
// tasks share. Until the step sends its key, the test interrupts each of its requests and runs the same step for
// another task, which would overwrite that variable. Both tasks get recorded responses, so no time passes. The
// responses come from clean, the run without faults.
func interleavedCase(clean *observation) fault {
	return beforeEachStep("two_tasks/interleaved", func(ctx context.Context, s *System, v *invocation) *finding {
		recorded := clean.interleavable(v)
		if recorded == nil {
			return nil
		}
		other := stranger(v.input)
		other.Payload, other.Results = v.input.Payload, v.input.Results
		var own, foreign sync.Map // the idempotency keys sent for this task, and for the other task
		var others sync.WaitGroup
		overtake := func() {
			var done atomic.Bool
			others.Go(func() {
				defer done.Store(true)
				s.downstream.steps.runIntercepted(ctx, v.step.Call, other, func(c Call) *reply {
					foreign.Store(clean.scenario.keyOf(c), true)
					return recordedReply(recorded, c)
				})
			})
			for i := 0; i < maxYields && !done.Load(); i++ {
				runtime.Gosched()
			}
		}
		s.downstream.steps.runIntercepted(ctx, v.step.Call, v.input, func(c Call) *reply {
			if key := clean.scenario.keyOf(c); key != "" && c.writes() {
				own.Store(key, true)
			} else {
				overtake()
			}
			return recordedReply(recorded, c)
		})
		others.Wait()
		for key := range own.Range {
			if _, shared := foreign.Load(key); shared && !slices.ContainsFunc(recorded, func(r request) bool { return clean.scenario.keyOf(r.Call) == key }) {
				return &finding{
					fmt.Sprintf("%s sent %q, the key of another task that ran at the same time", v.name(), key),
					"the key is kept in a variable or a client that tasks share. Pass Task.IdempotencyKey with each request.",
				}
			}
		}
		return nil
	})
}

// recordedReply returns the recorded response to a request like c. If no endpoint matches, it matches by method,
// because c's path may contain another task's ID.
func recordedReply(recorded []request, c Call) *reply {
	i := slices.IndexFunc(recorded, func(r request) bool { return r.endpoint() == c.endpoint() })
	if i < 0 {
		i = slices.IndexFunc(recorded, func(r request) bool { return r.Method == c.Method })
	}
	if i < 0 || recorded[i].Status == 0 {
		return errorStatus(http.StatusNotFound)
	}
	r, got := recorded[i], errorStatus(recorded[i].Status)
	got.response.Header, got.response.Body, got.response.ContentLength = r.responseHeader.Clone(), io.NopCloser(strings.NewReader(r.response)), int64(len(r.response))
	return got
}
