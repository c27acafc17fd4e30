package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/measure"
)

// sought is the number of items that each query and each change feed read returns, whatever the container's
// size.
const sought = 10

// grown is a container that the benchmark fills with a given number of items.
type grown struct {
	*documents
	size int
	feed string // change feed continuation from just after the container was filled
}

// measureGrowth measures how container size affects latency and memory. It fills containers of three sizes
// and sends the same requests to each in turn.
func measureGrowth(ctx context.Context, b *bench) (err error) {
	s, err := b.start(ctx, "growth")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	containers := []grown{{size: 1_000}, {size: 100_000}, {size: 1_000_000}}
	names := []string{"10³", "10⁵", "10⁶"}
	for i := range containers {
		c := &containers[i]
		if c.documents, err = dialDocuments(ctx, s, fmt.Sprint("items-", c.size)); err != nil {
			return err
		}
		c.together = inBatch
		began := time.Now()
		if err := c.fill(ctx); err != nil {
			return fmt.Errorf("fill a container with %s items: %w", names[i], err)
		}
		if i == len(containers)-1 {
			b.table.Row(fmt.Sprintf("cosmos, 10⁶ items in batches of %d: create", inBatch), "items/s", measure.Goal{}, "").Add(float64(c.size) / time.Since(began).Seconds())
		}
	}
	rest, err := s.Memory("VmRSS")
	if err != nil {
		return err
	}
	asked := []struct {
		what string
		do   func(context.Context, *grown) error
	}{
		{"point read", func(ctx context.Context, c *grown) error { return c.read(ctx, requestsAsked) }},
		{"filter matching 10", func(ctx context.Context, c *grown) error { return c.seek(ctx) }},
		{"change feed, newest 10", func(ctx context.Context, c *grown) error { return c.follow(ctx) }},
		{"replace", func(ctx context.Context, c *grown) error { return c.replace(ctx, requestsAsked) }},
	}
	for _, a := range asked {
		for turn := range 1 + b.Repeat {
			for i := range containers {
				began := time.Now()
				if err := a.do(ctx, &containers[i]); err != nil {
					return fmt.Errorf("%s items: %s: %w", names[i], a.what, err)
				}
				if turn == 0 {
					continue // warm-up round, which may build an index
				}
				than := ""
				if i > 0 {
					than = "cosmos, " + names[0] + " items: " + a.what
				}
				b.table.Row("cosmos, "+names[i]+" items: "+a.what, "µs/request", measure.Goal{}, than).
					Add(float64(time.Since(began).Microseconds()) / requestsAsked)
			}
		}
	}
	most, err := s.Memory("VmHWM")
	if err != nil {
		return err
	}
	b.table.Row("memory, 1.1 × 10⁶ items of 1 KB", "MB", measure.AtMost(3072), "").Add(rest)
	b.table.Row("memory, 1.1 × 10⁶ items, peak under load", "MB", measure.AtMost(3072), "").Add(most)
	return nil
}

const (
	// requestsAsked is the number of requests per round.
	requestsAsked = 400
	// inBatch is the number of items created per transactional batch, which is Azure's maximum.
	inBatch = 100
)

// fill creates the container's items, with one batch per logical partition. The last few items have the kind
// "outbox", so that the query in grown.seek finds them.
func (g *grown) fill(ctx context.Context) error {
	g.made = g.size
	return each(ctx, g.size/inBatch, func(ctx context.Context, p int) error {
		batch := g.container.NewTransactionalBatch(azcosmos.NewPartitionKeyString(g.partition(p * inBatch)))
		for i := range inBatch {
			n, kind := p*inBatch+i, "claim"
			if n >= g.size-sought {
				kind = "outbox"
			}
			batch.CreateItem(g.item(n, kind), nil)
		}
		response, err := g.container.ExecuteTransactionalBatch(ctx, batch, nil)
		if err == nil && !response.Success {
			err = errors.New("batch was rejected")
		}
		return err
	})
}

// seek runs cross-partition queries that match only a few items, as oneeffect does to find unsent outbox
// entries.
func (g *grown) seek(ctx context.Context) error {
	return each(ctx, requestsAsked, func(ctx context.Context, _ int) error {
		return g.expect(ctx, "SELECT * FROM c WHERE c.kind = @kind", azcosmos.NewPartitionKey(), "outbox", sought)
	})
}

// follow reads the same few entries of the change feed many times. Its first call creates those entries: it saves the
// feed's position, and then replaces a few items.
func (g *grown) follow(ctx context.Context) error {
	if g.feed == "" {
		whole := azcosmos.FeedRange{MinInclusive: "", MaxExclusive: "FF"}
		never := time.Now().Add(time.Hour)
		nothing, err := g.container.ReadChangeFeed(ctx, &azcosmos.ChangeFeedOptions{FeedRange: &whole, StartFrom: &never})
		if err != nil {
			return err
		}
		g.feed = nothing.ContinuationToken
		if err := g.replace(ctx, sought); err != nil {
			return err
		}
	}
	return each(ctx, requestsAsked, func(ctx context.Context, _ int) error {
		page, err := g.container.ReadChangeFeed(ctx, &azcosmos.ChangeFeedOptions{Continuation: &g.feed})
		if err == nil && len(page.Items) != sought {
			err = fmt.Errorf("change feed returned %d items, want %d", len(page.Items), sought)
		}
		return err
	})
}
