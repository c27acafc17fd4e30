package fleetrate

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/message"
)

// slowStore is a fake Store with one rate-limit schedule. It delays the response to each read.
type slowStore struct {
	schedule Schedule
	delay    time.Duration
}

func (s *slowStore) UpdateSchedule(_ context.Context, _ string, change func(*Schedule, time.Time) bool) error {
	stored := time.Now().Truncate(time.Second)
	time.Sleep(s.delay)
	change(&s.schedule, stored)
	return nil
}

func TestRequest_ReservesByTheTrueTime(t *testing.T) {
	for name, c := range map[string]struct{ wrong, delay time.Duration }{
		"right clock":             {},
		"lock duration too long":  {wrong: -4 * time.Minute},
		"lock duration too short": {wrong: 30 * time.Second},
		"slow response":           {delay: 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(300 * time.Millisecond)
			tokens, store := New(message.Rate{Calls: 1, Period: time.Second}), &slowStore{delay: c.delay}
			tokens.SetClock(time.Now().Add(c.wrong), time.Now())
			request, _ := tokens.Plan(time.Now(), Demand{Waiting: 1, Ready: 1, Slots: 1})
			if request.Send(t.Context(), store, "t"); !store.schedule.From.Equal(time.Now()) {
				t.Errorf("%s: the token is at %v, want %v", name, store.schedule.From, time.Now())
			}
		})
	}
}

func TestFinish_DelaysOnlyAWorkerWhoseSessionsGotFewTokens(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		request Request
		delayed bool
	}{
		"few tokens":  {request: Request{count: 8, sessions: true, tokens: []time.Time{now}}, delayed: true},
		"every token": {request: Request{count: 1, sessions: true, tokens: []time.Time{now}}},
		"no sessions": {request: Request{count: 8, tokens: []time.Time{now}}},
		"conflict":    {request: Request{count: 8, sessions: true, err: message.ErrConflict}},
	} {
		tokens := New(message.Rate{Calls: 20, Period: time.Second})
		c.request.free, c.request.writtenAt = now, now
		if err := tokens.Finish(&c.request, now); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		next, _ := tokens.Plan(now.Add(round+round/10), Demand{Waiting: 2, Ready: 2, Slots: 2})
		if delayed := next == nil; delayed != c.delayed {
			t.Errorf("%s: the next reservation is delayed: %t, want %t", name, delayed, c.delayed)
		}
	}
}
