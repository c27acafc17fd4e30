package cosmos

import (
	"context"
	"errors"
	"sync"
	"time"

	"oneeffect/internal/fleet/fleetrate"
	"oneeffect/internal/message"
)

// RateStore records the calls that workers have reserved under their shared rate limits. It keeps one item per
// task type in the claims container.
type RateStore struct {
	d *Database

	mu    sync.Mutex
	items map[string]*listItem[fleetrate.Schedule] // by task type
}

// Rates returns a new RateStore. Reuse it: it caches session tokens, so that its reads see its own writes.
func (d *Database) Rates() *RateStore {
	return &RateStore{d: d, items: map[string]*listItem[fleetrate.Schedule]{}}
}

func (s *RateStore) item(taskType string) *listItem[fleetrate.Schedule] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.items[taskType] == nil {
		s.items[taskType] = &listItem[fleetrate.Schedule]{d: s.d, id: "~rate-" + message.PlanDigest(taskType)}
	}
	return s.items[taskType]
}

// UpdateSchedule implements [fleetrate.Store].
func (s *RateStore) UpdateSchedule(ctx context.Context, taskType string, change func(*fleetrate.Schedule, time.Time) bool) error {
	ctx, cancel := message.Within(ctx, s.d.options.Timeout)
	defer cancel()
	item := s.item(taskType)
	list, err := item.read(ctx)
	if err != nil {
		return err
	}
	if list.entries = append(list.entries, fleetrate.Schedule{})[:1]; !change(&list.entries[0], list.at) {
		return nil
	}
	if err = item.write(ctx, list); errors.Is(err, message.ErrExists) {
		return message.ErrConflict
	}
	return err
}
