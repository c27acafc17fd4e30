package queues

import (
	"context"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// maxWaits is how many waits for a signal are read to group them, unless more are listed.
const maxWaits = 200

// Waits are tasks that wait for a signal.
type Waits struct {
	// Tasks has some of every group. Those whose signal has arrived, but which no worker has continued yet, come first.
	// The others follow in the order of their timeouts.
	Tasks  []claim.Stored
	More   bool        // Tasks may be incomplete
	Groups []WaitGroup // the smallest first
	Survey             // all that were read
}

// WaitGroup counts the tasks of one type that wait for the same signals.
type WaitGroup struct {
	Type       string   `json:"type"`
	Signals    []string `json:"signals"` // any of them ends the wait
	Count      int      `json:"count"`
	Incomplete bool     `json:"incomplete"` // the real number may be higher
}

// Waiting groups the tasks that wait for a signal, and lists up to f.Limit of them. It also applies f.Types and f.Signal.
func (o *Source) Waiting(ctx context.Context, f tasks.Filter) (w Waits, err error) {
	w.Survey, err = o.Survey(ctx, claim.PartFilter{Part: claim.PartAwaiting, Types: f.Types, Signal: f.Signal}, max(f.Limit+1, maxWaits))
	all := slices.DeleteFunc(slices.Clone(w.Claims), func(s claim.Stored) bool {
		c := &s.Claim
		return !c.AwaitsSignal() || c.Workflow == nil || c.Workflow.Wait.Awaited() == nil || c.Signalled() && !c.SignalledInTime() || !filterOf(f, "").MatchesWait(c)
	})
	byTimeout := func(a, b claim.Stored) int { return a.Claim.NotBefore.Compare(b.Claim.NotBefore) }
	slices.SortStableFunc(all, byTimeout)
	place := map[string]int{} // by claim id: its position in its group
	for _, s := range all {
		g := WaitGroup{Type: s.Claim.TaskType, Signals: s.Claim.Workflow.Wait.Names(), Incomplete: w.Lacks(s.Claim.TaskType)}
		i := slices.IndexFunc(w.Groups, func(o WaitGroup) bool { return o.Type == g.Type && slices.Equal(o.Signals, g.Signals) })
		if i < 0 {
			i, w.Groups = len(w.Groups), append(w.Groups, g)
		}
		place[s.Claim.ID] = w.Groups[i].Count
		w.Groups[i].Count++
	}
	slices.SortStableFunc(w.Groups, func(a, b WaitGroup) int { return a.Count - b.Count })
	slices.SortStableFunc(all, func(a, b claim.Stored) int { return place[a.Claim.ID] - place[b.Claim.ID] })
	w.Tasks, w.More = all[:min(len(all), f.Limit)], len(all) > f.Limit || w.Incomplete()
	slices.SortStableFunc(w.Tasks, byTimeout)
	return w, err
}

// StoredMessage returns the message of a workflow that waits for a signal, so that an operator can see
// what they approve. The error is message.ErrNotFound if the worker has stored none.
func (o *Source) StoredMessage(ctx context.Context, c *claim.Claim) (delivery.Dead, error) {
	if !c.AwaitsSignal() {
		return delivery.Dead{}, message.ErrNotFound
	}
	return o.lastStoredMessage(ctx, c)
}

// lastStoredMessage is like StoredMessage, but also returns the message of a wait that has ended.
func (o *Source) lastStoredMessage(ctx context.Context, c *claim.Claim) (delivery.Dead, error) {
	if c.Workflow == nil || c.Workflow.Message.ID == "" {
		return delivery.Dead{}, message.ErrNotFound
	}
	return o.readMessage(ctx, c.Workflow.Message.ID)
}

func (o *Source) readMessage(ctx context.Context, id string) (delivery.Dead, error) {
	encoded, err := o.Claims.Message(ctx, id)
	if err != nil {
		return delivery.Dead{}, err
	}
	return o.Bus.ReadStored(encoded)
}
