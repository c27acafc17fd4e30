package exclusive

import (
	"context"
	"fmt"
	"testing"

	"oneeffect/internal/core/concurrency"
)

// fillLine joins a line until it is full.
func fillLine(l *room, key string, size int) (places []*place) {
	for p := l.join(key, Entry{}, size); p != nil; p = l.join(key, Entry{}, size) {
		places = append(places, p)
	}
	return places
}

func wantNoLines(t *testing.T, l *room) {
	t.Helper()
	if len(l.byKey) != 0 || l.places != 0 || l.bytes != 0 {
		t.Errorf("%d lines with %d places and %d bytes remain", len(l.byKey), l.places, l.bytes)
	}
}

func TestRoom_LeavesPlacesForOtherKeys(t *testing.T) {
	var l room
	var all []*place
	for i := range 2 * maxPlaces {
		places := fillLine(&l, fmt.Sprint(i), 1)
		if i == 0 && len(places) != 100 || i < 15 && len(places) == 0 {
			t.Errorf("line %d has %d places", i, len(places))
		}
		all = append(all, places...)
	}
	if len(all) != maxPlaces || maxPlaces >= concurrency.MaxParked {
		t.Errorf("all room have %d places, want %d, and fewer than stop the receiver", len(all), maxPlaces)
	}
	for _, p := range all {
		l.leave(p)
	}
	wantNoLines(t, &l)
}

func TestRoom_LimitsItsBytes(t *testing.T) {
	var l room
	places := fillLine(&l, "a", maxBytes/4)
	if len(places) != 4 || l.join("b", Entry{}, 1) != nil {
		t.Fatalf("%d messages of a quarter of the limit have joined, or one more byte has", len(places))
	}
	l.leave(places[0])
	if l.join("b", Entry{}, maxBytes/4) == nil {
		t.Error("a message that has left still counts")
	}
}

func TestRoom_WakesTheOldestFirst(t *testing.T) {
	var l room
	other, byAge := l.join("other", Entry{}, 1), make([]*place, 4)
	for _, i := range []int{1, 3, 0, 2} {
		byAge[i] = l.join("a", Entry{Position: Position{At: int64(i)}}, 1)
	}
	var behind []context.Context
	for _, p := range byAge {
		behind = append(behind, l.untilFirst(p))
	}
	for i, p := range byAge {
		for j := i; j < len(byAge); j++ {
			if first := behind[j].Err() != nil; first != (j == i) {
				t.Errorf("after %d have left, place %d is the first: %t", i, j, first)
			}
		}
		if l.wakeNext("a", nil); !l.leave(p) {
			t.Errorf("place %d was not woken", i)
		}
	}
	if l.wakeNext("a", nil); l.leave(other) {
		t.Error("the line of another key was woken")
	}
	wantNoLines(t, &l)
}
