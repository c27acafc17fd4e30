package queues

import (
	"context"
	"time"

	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// DeadLetters implements tasks.Source.
func (o *Source) DeadLetters(ctx context.Context, f deadletter.Filter, cursor string, limit int) (page []tasks.Letter, next string, err error) {
	start, ok := parseID(cursor)
	prefix, from := start.prefix, start.Sequence
	if !ok && cursor != "" {
		return nil, "", tasks.NoSuchLetter(cursor)
	}
	r, err := o.read(ctx, tasks.Selection{Filter: f})
	if err != nil {
		return nil, "", err
	}
	defer r.warn()
	for _, q := range r.queues {
		switch {
		case q.prefix == "" && prefix != "":
			continue
		case len(page) >= limit:
			return page, q.position(from), nil
		}
		selected, more, err := r.selector(ctx, q).Select(ctx, q, from, limit-len(page))
		if err != nil {
			return nil, "", err
		}
		for _, m := range selected {
			page = append(page, LetterOf(m))
		}
		if from = 0; more > 0 {
			return page, q.position(more), nil
		}
	}
	return page, "", nil
}

const groupsTimeout = 20 * time.Second

// Groups implements tasks.Source. After groupsTimeout, it returns what it has counted as truncated.
func (o *Source) Groups(ctx context.Context, f deadletter.Filter) (deadletter.Summary, error) {
	ctx, cancel := context.WithTimeout(ctx, groupsTimeout)
	defer cancel()
	groups := deadletter.Groups{Filter: f}
	err := o.Each(ctx, tasks.Selection{Filter: f}, func(m deadletter.Message) error {
		groups.Add(m.Dead, m.Type())
		return nil
	})
	summary := groups.Summary()
	if ctx.Err() != nil && summary.Total > 0 {
		summary.Truncated, err = true, nil
	}
	return summary, err
}

// Get returns the dead letter with the given ID. If id is a claim id instead, it returns that claim's first dead
// letter.
func (o *Source) Get(ctx context.Context, id string) (deadletter.Message, error) {
	r, err := o.read(ctx, tasks.Selection{IDs: []string{id}})
	if err != nil {
		return deadletter.Message{}, err
	}
	defer r.warn()
	named, err := r.named(ctx)
	if err != nil {
		return deadletter.Message{}, err
	}
	return named[0], nil
}

// Each calls visit for every selected dead letter, and stops at visit's first error. It keeps one page in memory at a time.
func (o *Source) Each(ctx context.Context, s tasks.Selection, visit func(deadletter.Message) error) error {
	r, err := o.read(ctx, s)
	if err != nil {
		return err
	}
	defer r.warn()
	return r.each(ctx, visit)
}
