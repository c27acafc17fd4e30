package harness

import "time"

// scaleRule models how KEDA and the Horizontal Pod Autoscaler choose the number of workers for a queue. Scaling
// between zero workers and one is done by KEDA alone.
type scaleRule struct {
	target   int           // target queue length per worker
	most     int           // maximum number of workers
	cooldown time.Duration // how long the queue must be empty before scaling to zero
	settle   time.Duration // stabilisation window: never scale below the highest worker count recommended within it
}

// scaleMemory is the state that the autoscaler carries from one decision to the next.
type scaleMemory struct {
	active time.Time // when the queue last had a message
	asked  []scaleAsk
}

// scaleAsk is the number of workers that the autoscaler recommended at one time.
type scaleAsk struct {
	at      time.Time
	workers int
}

// decide returns the number of workers for a queue length, and the updated state. Scaling out is immediate.
// Scaling in waits for the stabilisation window.
func (r scaleRule) decide(m scaleMemory, now time.Time, length, running int) (int, scaleMemory) {
	ask := min((length+r.target-1)/r.target, r.most)
	if length > 0 {
		m.active = now
	} else if running > 0 && now.Sub(m.active) < r.cooldown {
		ask = 1
	}
	next := scaleMemory{active: m.active, asked: []scaleAsk{{now, ask}}}
	highest := ask
	for _, a := range m.asked {
		if now.Sub(a.at) < r.settle {
			next.asked = append(next.asked, a)
			highest = max(highest, a.workers)
		}
	}
	if ask == 0 {
		return 0, next
	}
	return max(ask, min(highest, running)), next
}
