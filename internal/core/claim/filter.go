package claim

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// ErrLabelsNotIndexed reports a search by label that would have to load every claim.
var ErrLabelsNotIndexed = errors.New("a search by label requires /labels/* in the included paths of the claims container's indexing policy")

// Filter selects claims of an existing queue.
type Filter struct {
	Consumer string
	Statuses []Status          // empty: all
	Types    []string          // task types; empty: all
	Labels   map[string]string // every one must match
	Waiting  []string          // results of Claim.Activity; empty: all
	Signal   string            // a signal that the task waits for; empty: any task

	// Since and Until select the claims whose last write is not before Since, and is before Until. Cosmos DB dates a write
	// in whole seconds, so a second that the period covers in part counts as covered. Either may be zero.
	Since, Until time.Time

	After Position // select only the claims that follow this position; may be zero
}

// Check returns an error if the filter cannot match any claim.
func (f Filter) Check() error {
	if len(f.Labels) > MaxLabels {
		return fmt.Errorf("the search has %d labels, and a task has at most %d: remove some", len(f.Labels), MaxLabels)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Labels)) {
		if err := CheckLabel(name, f.Labels[name]); err != nil {
			return err
		}
	}
	for _, name := range f.Waiting {
		if !slices.Contains(activities, name) {
			return fmt.Errorf("%.100q is not a reason to wait: use one of %s", name, strings.Join(activities, ", "))
		}
	}
	if !f.Until.IsZero() && f.Until.Before(f.Since) {
		return fmt.Errorf("since (%s) is later than until (%s): swap them", f.Since.Format(time.RFC3339), f.Until.Format(time.RFC3339))
	}
	return nil
}

// Matches reports whether the filter selects s.
func (f Filter) Matches(s *Stored) bool {
	c := &s.Claim
	return c.Origin != nil && c.Origin.Consumer == f.Consumer && !c.Expired() && !s.Forgotten(0) && c.HasLabels(f.Labels) && f.MatchesWait(c) &&
		(len(f.Statuses) == 0 || slices.Contains(f.Statuses, c.Status)) && (len(f.Types) == 0 || slices.Contains(f.Types, c.TaskType)) &&
		s.UpdatedAt.Unix() >= f.Since.Unix() && (f.Until.IsZero() || s.UpdatedAt.Before(f.Until)) &&
		(f.After.UpdatedAt.IsZero() || s.Position().Compare(f.After) > 0)
}

// MatchesWait is Matches for the fields Waiting and Signal.
func (f Filter) MatchesWait(c *Claim) bool {
	return (len(f.Waiting) == 0 || slices.Contains(f.Waiting, c.Activity())) &&
		(f.Signal == "" || c.AwaitsSignal() && c.Workflow != nil && c.Workflow.Wait.Awaits(f.Signal))
}

// Seconds narrows the seconds after oldest and up to newest to those in which a matching claim can have been written.
func (f Filter) Seconds(oldest, newest time.Time) (_, _ time.Time) {
	if f.Since.After(oldest) {
		oldest = f.Since.Truncate(time.Second).Add(-time.Second)
	}
	if !f.Until.IsZero() && !f.Until.After(newest) {
		newest = f.Until.Add(-time.Nanosecond).Truncate(time.Second)
	}
	if at := f.After.UpdatedAt; !at.IsZero() && at.Before(newest) {
		newest = at
	}
	return oldest, newest
}

// HasLabels reports whether the claim has every one of the labels.
func (c *Claim) HasLabels(labels map[string]string) bool {
	for name, want := range labels {
		if value, ok := c.Labels[name]; !ok || value != want {
			return false
		}
	}
	return true
}

// Position is a place in a list of claims, which has the newest first and orders those of one second by id.
type Position struct {
	UpdatedAt time.Time
	ID        string // empty: before every claim of that second
}

// Position returns the claim's place in a list.
func (s *Stored) Position() Position { return Position{s.UpdatedAt, s.Claim.ID} }

// Compare returns a negative number if p is listed before o, and a positive one if it is listed after o.
func (p Position) Compare(o Position) int {
	return cmp.Or(o.UpdatedAt.Compare(p.UpdatedAt), cmp.Compare(p.ID, o.ID))
}
