// Package typestate describes task types that are held back: paused by an operator, or postponed by a worker. Workers
// and the orchestrator share these records through Cosmos DB.
package typestate

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/message"
)

// Pause is an operator's last decision to pause or resume a task type.
type Pause struct {
	Type   string    `json:"type"`
	Paused bool      `json:"paused"`
	By     string    `json:"by"`
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`
	Source string    `json:"source,omitzero"` // a source of the hosted console that has paused the type early

	Since     time.Time `json:"since,omitzero"`     // the start of this pause, by the clock of Cosmos DB; zero in a pause of release 0.4.0 or earlier
	ResumedAt time.Time `json:"resumedAt,omitzero"` // the end of the last pause, by the clock of Cosmos DB
}

// Deadline extends a task's deadline for pauses of its type. The deadline never passes during a pause. After a resume,
// the task gets its full waiting time again, which the caller passes as length.
func (p Pause) Deadline(deadline, now time.Time, length time.Duration) time.Time {
	if p.Paused {
		return message.Latest(deadline, now.Add(length))
	}
	return message.Latest(deadline, p.ResumedAt.Add(length))
}

// ExpiryNotice is how long before a paused task reaches a time limit the warnings start.
const ExpiryNotice = 24 * time.Hour

// UnknownWindow is the key window of a handler that does not declare its steps in advance, or whose worker has not
// registered them.
const UnknownWindow time.Duration = -1

// KeyWarning warns, from ExpiryNotice before, that the pause outlasts the type's shortest key window. It returns "" if
// there is nothing to warn of. The window is 0 if no step has a key. A call that is in doubt started before the pause,
// so the age of the pause is enough, whatever the task's source.
func (p Pause) KeyWarning(window time.Duration, now time.Time) string {
	const task = "a task whose last call has an unknown outcome "
	if now.Before(p.At) { // the time of Cosmos DB has whole seconds, and may come from a cache
		now = p.At
	}
	end := cmp.Or(p.Since, p.At).Add(window)
	switch at := end.UTC().Format(time.RFC3339); {
	case !p.Paused || window == 0 || end.Sub(now) > ExpiryNotice:
		return ""
	case window == UnknownWindow:
		return task + "fails if the pause lasts until its idempotency key expires: resume within the key window of its step"
	case now.After(end):
		return task + "fails after the resume, because its idempotency key had expired by " + at + ": then check the downstream for its effect"
	default:
		return task + "fails once its idempotency key expires, which is by " + at + ": resume well before then"
	}
}

// The states of a Report.
const (
	Open      = "open"      // a circuit breaker is open
	Throttled = "throttled" // the downstream's Retry-After has not elapsed
	Deferring = "deferring" // tasks were held back recently and may still be waiting
)

// Report is one worker's report that it holds back tasks of a type. Workers do not
// report healthy types.
type Report struct {
	Worker    string               `json:"worker"`
	Source    string               `json:"source,omitzero"` // empty from a worker of 0.3.0 or earlier
	Type      string               `json:"type"`
	Step      string               `json:"step,omitzero"`
	State     string               `json:"state"`
	Cause     message.FailureClass `json:"cause,omitzero"` // in state Deferring: the cause of a breaker that another worker opened
	Since     time.Time            `json:"since,omitzero"`
	ExpiresAt time.Time            `json:"expiresAt"`   // after this time, the worker is assumed gone and the report is ignored
	At        time.Time            `json:"at,omitzero"` // when the report was stored, by the clock of Cosmos DB; zero if written by release 0.3.0 or earlier

	Tenants int `json:"tenants,omitzero"` // in state Deferring: how many tenants are held back after a 401 or 429
	// Unauthorized is set in state Deferring if one of those tenants keeps getting 401.
	Unauthorized bool `json:"unauthorized,omitzero"`
	// Only lists TenantTags, separated by spaces, if the worker delays only the tasks of those tenants.
	Only string `json:"onlyTenants,omitzero"`

	Adopted bool `json:"-"` // set by States.Breakers if another worker opened the breaker, and this worker's own calls have not failed
}

// States is the state of all task types that are, or were, held back, for example by a pause or a circuit breaker.
type States struct {
	Pauses  []Pause
	Reports []Report
}

// Breakers returns the reports of a type's open circuit breakers and Retry-Afters. If the workers that opened a
// shared breaker have gone, it returns the reports of the workers that still hold tasks back because of it.
func (s States) Breakers(taskType string) (own []Report) {
	var adopted []Report
	for _, r := range s.Reports {
		switch {
		case r.Type != taskType:
		case r.State != Deferring:
			own = append(own, r)
		case r.Cause != "":
			r.State, r.Adopted = Open, true
			adopted = append(adopted, r)
		}
	}
	if own == nil {
		return adopted
	}
	return own
}

// HeldTenants returns the most tenants of a type that one worker holds back. Reports name no tenants, so a sum would
// count a tenant once for each worker.
func (s States) HeldTenants(taskType string) (most int) {
	for _, r := range s.Reports {
		if r.Type == taskType {
			most = max(most, r.Tenants)
		}
	}
	return most
}

// Of returns s with only the reports of workers that read the given queue or subscription. A report that names no
// source is retained too.
func (s States) Of(source string) States {
	s.Reports = slices.DeleteFunc(slices.Clone(s.Reports), func(r Report) bool { return r.Source != "" && !strings.EqualFold(r.Source, source) })
	return s
}

// Paused reports whether an operator has paused the type.
func (s States) Paused(taskType string) bool { return s.Pause(taskType).Paused }

// Pause returns the last pause or resume of the type, or the zero value.
func (s States) Pause(taskType string) Pause {
	if i := slices.IndexFunc(s.Pauses, func(p Pause) bool { return p.Type == taskType }); i >= 0 {
		return s.Pauses[i]
	}
	return Pause{}
}

// Defers reports whether workers may be holding back tasks of the type, as during a pause or an outage. Such a task
// may have no claim yet, but is not lost and must not be sent again.
func (s States) Defers(taskType string) bool { return s.DefersTenant(taskType, "") }

// DefersTenant is Defers for the tasks of the tenant that has the given tag. The tag "" stands for any tenant.
func (s States) DefersTenant(taskType, tag string) bool {
	return s.Paused(taskType) || slices.ContainsFunc(s.Reports, func(r Report) bool {
		return r.Type == taskType && (r.Only == "" || strings.Contains(r.Only, tag))
	})
}

// TenantTag returns the short hash that stands for a tenant in claims and reports. Processes of different releases
// compare tags, so it must never change. If two tenants have the same tag, a lost task is only reported later.
func TenantTag(tenant string) string {
	sum := sha256.Sum256([]byte(tenant))
	return hex.EncodeToString(sum[:4])
}
