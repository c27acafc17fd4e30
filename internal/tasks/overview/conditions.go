package overview

import (
	"slices"
	"time"

	"oneeffect/internal/tasks/queues"
)

const (
	// outageLength is how long every call of a type may fail before that needs a person. The alerts wait as long.
	outageLength = 5 * time.Minute
	// patience is how long anything else may go wrong that can end by itself. An outage that is shorter than
	// outageLength can delay a task for twice that. With maxJudgedTTL, a viewer learns of it within 15 minutes.
	patience = 12 * time.Minute
)

// Condition is one reason why a source may need a person.
type Condition struct {
	ID     string
	Name   string   // what is searched for, in the plural
	Alerts []string // the templates' alerts that fire for it, or for one of its causes

	figure figure
	issues func(*queues.Source, count) []Issue // does no I/O
}

// The IDs of the conditions for which an Overview has fields of their own.
const (
	idDeadLetters = "dead-letters"
	idBlockedKeys = "blocked-keys"
	idSchedules   = "schedules"
	idOverdue     = "overdue"
	idHandlers    = "handlers"
	idPauses      = "pauses"
	idOutages     = "outages"
	idWorkers     = "workers"
	idUnserved    = "unserved"
)

// Conditions lists every reason why a source may need a person.
var Conditions = []Condition{
	{idDeadLetters, "dead letters", []string{"dead letters", "new dead letters", "queue size"}, figureDeadLetters, deadLetters},
	{idBlockedKeys, "blocked keys", nil, figureBlockedKeys, blockedKeys},
	{"stuck-lines", "stuck lines", nil, figureStuckLines, stuckLines},
	{idSchedules, "late schedules", []string{"schedule misses times"}, figureSchedules, lateSchedules},
	{idOverdue, "overdue tasks", []string{"overdue claims"}, figureOverdue, overdue},
	{"lost-messages", "tasks without a message", []string{"overdue claims"}, figureLost, lostMessages},
	{idHandlers, "tasks that wait for a handler", nil, figureActive, missingHandlers},
	{"failing", "failing task types", []string{"circuit breaker open"}, figureActive, failingTypes},
	{"retrying", "tasks that keep retrying", []string{"fenced claims"}, figureActive, longRetries},
	{"unknown-outcomes", "discarded or restored tasks in doubt", []string{"unknown outcomes"}, figureAbandoned, abandoned},
	{idPauses, "paused types", nil, figureStates, pauses},
	{idOutages, "outages and rejected credentials", []string{"circuit breaker open", "downstream unauthorized"}, figureStates, outages},
	{idWorkers, "stalled workers", []string{"process stalled"}, figureStates, stalledWorkers},
	{idUnserved, "messages without a worker", []string{"no heartbeat", "work waits"}, figureUnserved, unserved},
	{"backlog", "backlogs that do not move", []string{"work waits", "store throttles", "broker throttles"}, figureStandstill, standstill},
	{"identity", "refused workers", nil, figureIdentity, refusedWorkers},
	{"destinations", "destinations that reject sends", []string{"outbox age"}, figureStates, destinations},
	{"outbox", "unsent starts and signals", []string{"outbox age"}, figureStates, unsentRows},
	{"expired-data", "data overdue for removal", nil, figureExpiredData, expiredData},
}

// Level is how much an Issue matters.
type Level int

// Needed and Broken need a person.
const (
	Fine      Level = iota
	Unchecked       // nothing can check it in this deployment, and other conditions cover its consequences
	Notice          // it is intended, or may still end by itself
	Needed
	Broken // it also fails taskctl doctor
)

// Issue is one thing that the check of a condition has found.
type Issue struct {
	Level       Level  `json:"-"`
	Subject     string `json:"subject,omitzero"` // such as "type ship"; empty for the source or a task
	Description string `json:"description"`
	Remedy      string `json:"remedy,omitzero"`
	Task        string `json:"task,omitzero"` // the claim id or key of the task that has the next steps

	others  int  // how many more things it stands for
	symptom bool // most other issues can cause it, so it is reported only without them
}

// Check is the state of one condition in a source. Its Count and Items are what needs a person.
type Check struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	Finding[Issue]
	Others []Issue `json:"-"` // the issues that need no person
}

// Notices returns the issues of that level.
func (c Check) Notices() []Issue {
	return slices.DeleteFunc(slices.Clone(c.Others), func(i Issue) bool { return i.Level != Notice })
}

// Limits returns the issues of the level Unchecked.
func (c Check) Limits() []Issue {
	return slices.DeleteFunc(slices.Clone(c.Others), func(i Issue) bool { return i.Level != Unchecked })
}

// check judges the result of the condition's search.
func (c Condition) check(source *queues.Source, found datedCount) Check {
	check := Check{ID: c.ID, Name: c.Name}
	check.Figure = found.figure()
	if check.Count = 0; found.Pending {
		return check
	}
	for _, issue := range c.issues(source, found.count) {
		if issue.Level < Needed {
			check.Others = append(check.Others, issue)
		} else if check.Count += 1 + issue.others; len(check.Items) < maxListed {
			check.Items = append(check.Items, issue)
		}
	}
	return check
}

// The values of Overview.Attention.
const (
	AttentionNeeded  = "needed"
	AttentionNone    = "none"
	AttentionUnknown = "unknown" // nothing was found, but a search is incomplete
)

// Checks has a Check for each of the Conditions.
type Checks []Check

// Attention returns AttentionNone only if every search is complete, and has found nothing (consolesvc/Q5).
func (all Checks) Attention() string {
	switch {
	case slices.ContainsFunc(all, func(c Check) bool { return c.Count > 0 }):
		return AttentionNeeded
	case len(all) == 0, slices.ContainsFunc(all, func(c Check) bool { return c.Incomplete }):
		return AttentionUnknown
	}
	return AttentionNone
}

// withoutSymptoms clears the check whose issue is a symptom, if another needs a person.
func (all Checks) withoutSymptoms() Checks {
	for i, c := range all {
		if len(c.Items) > 0 && c.Items[0].symptom && slices.ContainsFunc(all, func(other Check) bool { return other.ID != c.ID && other.Count > 0 }) {
			all[i].Count, all[i].Items = 0, nil
		}
	}
	return all
}

func (all Checks) of(id string) Check {
	return all[slices.IndexFunc(all, func(c Check) bool { return c.ID == id })]
}
