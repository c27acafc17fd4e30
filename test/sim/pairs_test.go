package sim

import (
	"slices"
	"strings"
)

// actedOn records that a simulation feature has affected tasks, to count which pairs of features were tested on the
// same task. It ignores ids that are not tasks. A feature need not call actedOn for the Target of its step, or for a
// task that its fault rule hits: both are recorded automatically.
func (s *simulation) actedOn(feature string, tasks ...string) {
	s.records.Lock()
	defer s.records.Unlock()
	for _, id := range tasks {
		if s.plan.Specs[id] != nil && !slices.Contains(s.acted[id], feature) {
			s.acted[id] = append(s.acted[id], feature)
		}
	}
}

// actedOnRunning records that a feature has acted on every task that was last seen running.
func (s *simulation) actedOnRunning(feature string) {
	for _, t := range s.tasks() {
		if status := s.report(t.ID).status; status == "" || status == "RUNNING" {
			s.actedOn(feature, t.ID)
		}
	}
}

// heldBy returns the tasks whose claims a process holds.
func (s *simulation) heldBy(process string) (tasks []string) {
	for _, t := range s.tasks() {
		if c := s.h.claim(s.claimID(t.ID)); c != nil && c.doc.held() && pod(c.doc.Owner) == process {
			tasks = append(tasks, t.ID)
		}
	}
	return tasks
}

// held reports whether a claim has an owner that has not released it. Its lease may have expired.
func (d *document) held() bool { return d != nil && d.Status == "IN_PROGRESS" && !d.Released }

// pairs returns the pairs of features that have acted on the same task.
func (s *simulation) pairs() (pairs []string) {
	carriers := map[string]string{} // maps a MessageId to the id of its task
	for _, e := range s.h.events {
		if e.Kind == "enqueued" || e.Kind == "scheduled" {
			carriers[e.Key] = e.CorrelationID
		}
	}
	for _, t := range s.tasks() {
		claim, names := s.claimID(t.ID), slices.Concat(s.acted[t.ID], t.Features, s.refusedBy(t.ID))
		for _, e := range s.h.events {
			if e.Kind == "rule-reached" && (e.Key == claim || carriers[e.Key] == t.ID || strings.HasPrefix(e.Key, t.ID+"/") || e.Key == t.ID) {
				names = append(names, s.ruleFeatures[e.Rule])
			}
		}
		for _, f := range s.features {
			if f.ambient {
				names = append(names, f.name)
			}
		}
		slices.Sort(names)
		names = slices.Compact(names)
		for i, a := range names {
			for _, b := range names[i+1:] {
				pairs = append(pairs, a+" + "+b)
			}
		}
	}
	slices.Sort(pairs)
	return slices.Compact(pairs)
}

// possiblePairs returns the pairs of features that can affect the same task. For example, the features goLists and
// workflows cannot: each gives its tasks a different kind of handler, and a task has only one.
func possiblePairs() (pairs []string) {
	for _, a := range features {
		for _, b := range features {
			if a.name < b.name && a.chance > 0 && b.chance > 0 && !a.taskless && !b.taskless && canMeet(a, b) {
				pairs = append(pairs, a.name+" + "+b.name)
			}
		}
	}
	slices.Sort(pairs)
	return pairs
}

func canMeet(a, b *feature) bool {
	both := withRequirements(a.name, b.name)
	slices.Sort(both)
	forms := slices.DeleteFunc(slices.Compact(slices.Clone(both)), func(name string) bool { return featureNamed(name).form == nil })
	return !conflict(both) && len(forms) <= 1 && !keepsOut(a, b) && !keepsOut(b, a)
}

// keepsOut reports whether the first feature is "four-forms" and the second creates or redefines tasks. They never
// share a task, because "four-forms" compares four tasks that must differ only in how their handler is declared.
func keepsOut(a, b *feature) bool {
	return a.name == "four-forms" && b.stage == stageTasks && b.name != holdBack
}
