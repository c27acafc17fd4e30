package broker

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

// A message that is dead-lettered keeps its sequence number (broker/B5).
func TestDeadLetter_KeepsSequenceNumber(t *testing.T) {
	const dead = "tasks" + DeadLetterSuffix
	for seed := range uint64(20) {
		bubble(t, tasks(nil), func(t *testing.T, r *rig) {
			random := rand.New(rand.NewPCG(seed, 0))
			var names []string
			for n := range 12 {
				names = append(names, strconv.Itoa(n+1))
			}
			r.send("tasks", ids(names...)...)
			locked := r.take("tasks", len(names))
			var received []*Delivery
			for _, i := range random.Perm(len(locked)) {
				r.mustSettle("tasks", locked[i], DeadLetter)
				received = append(received, r.take(dead, random.IntN(2))...)
			}
			received = append(received, r.take(dead, len(names))...)
			slices.SortFunc(received, func(a, b *Delivery) int { return int(a.SequenceNumber - b.SequenceNumber) })
			r.want(received, names...)
			r.want(r.queue(dead).Peek(5, len(names)), names[4:]...)
		})
	}
}

// Dead-lettering a message never replaces an older dead letter with the same sequence number (broker/B5).
func TestDeadLetter_KeepsOlderOneWithSameNumber(t *testing.T) {
	bubble(t, tasks(nil), func(t *testing.T, r *rig) {
		const dead = "tasks" + DeadLetterSuffix
		r.queue(dead).refill(&Contents{Messages: []Stored{{Message: ids("old")[0], SequenceNumber: 1, TimeToLive: Forever}}})
		r.send("tasks", ids("new")...)
		r.mustSettle("tasks", r.take("tasks", 1)[0], DeadLetter)
		r.want(r.queue(dead).Peek(2, 5), "new")
		r.want(r.take(dead, 5), "old", "new")
	})
}
