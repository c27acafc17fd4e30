package oneeffecttest

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
)

// onExistingQueue reports whether the worker reads an existing queue instead of the orchestrator's task queue. Tasks
// are then identified by their business keys.
func (s *System) onExistingQueue() bool {
	format := s.options.Config.Format
	return format != "" && format != registry.FormatTask
}

func hasKey(c claim.Claim, key string) bool {
	return c.Origin != nil && (c.ID == decoder.ClaimID(c.Origin.Consumer, c.Origin.Type, key) || c.Parent != nil && c.Origin.Key == key)
}

// claimOfKey returns the claim with the given business key, or the zero value. If messages of several types have that
// key, it returns the claim that belongs to a workflow.
func (s *System) claimOfKey(key string) claim.Claim {
	s.t.Helper()
	claims := slices.DeleteFunc(s.claims(), func(c claim.Claim) bool { return !hasKey(c, key) })
	if len(claims) == 0 {
		return claim.Claim{}
	}
	if len(claims) > 1 {
		ambiguous := fmt.Errorf("tasks of the message types %q and %q have the key %q: pass the type to WaitRef or WaitAtRef, or to Signal or Cancel of System.Worker()", claims[0].Origin.Type, claims[1].Origin.Type, key)
		if claims = slices.DeleteFunc(claims, func(c claim.Claim) bool { return c.Workflow == nil && !c.AwaitsMessage() }); len(claims) != 1 {
			s.must(ambiguous)
		}
	}
	return claims[0]
}

// WaitRef is [System.Wait] for a task of an existing queue whose key is also used by messages of another type.
func (s *System) WaitRef(task oneeffect.Ref) Result {
	s.t.Helper()
	return s.waitForRef(task, func(claim.Claim) bool { return false })
}

// WaitAtRef is [System.WaitAt] for a task of an existing queue whose key is also used by messages of another type.
func (s *System) WaitAtRef(task oneeffect.Ref, name string) Result {
	s.t.Helper()
	return s.requireWaiting(task.Key, name, s.waitForRef(task, s.reaches(name)))
}

func (s *System) waitForRef(task oneeffect.Ref, reached func(claim.Claim) bool) Result {
	s.t.Helper()
	if !s.onExistingQueue() {
		s.must(errors.New("a Ref names a task of an existing queue: set Config.Format, or pass the execution's ID to Wait or WaitAt"))
	}
	find := func() claim.Claim {
		for _, c := range s.claims() {
			if hasKey(c, task.Key) && c.Origin.Type == task.MessageType {
				return c
			}
		}
		return claim.Claim{}
	}
	return s.waitForClaim(fmt.Sprintf("the key %q and the MessageType %q", task.Key, task.MessageType), find, reached)
}

// waitForClaim waits until the task whose claim find returns has finished, or reached returns true for that claim.
// It is for a worker on an existing queue. identity names the task in an error.
func (s *System) waitForClaim(identity string, find func() claim.Claim, reached func(claim.Claim) bool) Result {
	s.t.Helper()
	var c claim.Claim
	started := func() bool { return c.ID != "" && !c.AwaitsMessage() }
	finished := s.await(func() bool {
		// Check the queue before the claim. Otherwise a task could start and finish between the two reads, and this
		// function would see an empty queue but no claim.
		// A stored start or signal must first have been tried, as if the test had sent it directly.
		tried, drained := s.unsentRows().Fresh == 0, s.drained()
		c = find()
		return tried && started() && (c.Status != claim.StatusInProgress || reached(c) || blocked(c, s.claims())) || !started() && drained
	})
	if !started() {
		s.must(fmt.Errorf("no message with %s has started a task: send one, and pass the result of Config.Key or KeyFunc. The dead letters are %.1000v", identity, s.DeadLetters()))
	}
	if !finished {
		s.giveUp(fmt.Sprintf("the task with %s (%s) is still running", identity, c.TaskType))
	}
	s.pause(time.Millisecond) // let the worker settle the message, which it does after writing the claim
	return resultOf(c)
}
