package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"oneeffect/measure"
)

// shareOfFixed is the emulator's throughput goal, as a fraction of the rate that the SDK reaches against a
// server that returns only canned responses.
const shareOfFixed = 0.75

// account is one server in the Cosmos DB benchmark, with its client.
type account struct {
	*documents
	server *measure.Server
	name   string // prefix of its row names in the result table
	base   string // name of the account that its results are compared with; "" for none
	share  float64
}

// measureCosmos measures SDK throughput against three servers, alternating between them: canned responses,
// the in-memory emulator and the emulator with -data.
func measureCosmos(ctx context.Context, b *bench) (err error) {
	accounts := []*account{
		{name: "canned responses"},
		{name: "cosmos", base: "canned responses", share: shareOfFixed},
		{name: "cosmos" + durable, base: "cosmos", share: 0.5},
	}
	for _, a := range accounts {
		switch a.name {
		case "canned responses":
			a.server, err = startFixed(ctx)
		case "cosmos" + durable:
			a.server, err = b.start(ctx, "cosmos-data", "-data", filepath.Join(b.work, "cosmos-data"))
		default:
			a.server, err = b.start(ctx, "cosmos")
		}
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, a.server.Stop()) }()
		if a.documents, err = dialDocuments(ctx, a.server, "items"); err != nil {
			return err
		}
		if err := a.create(ctx, inPartition*inFlight); err != nil { // warms up and creates the items to query
			return err
		}
	}
	for range b.Repeat {
		for _, what := range requests {
			for _, a := range accounts {
				if err := b.measureRequest(ctx, a, what); err != nil {
					return fmt.Errorf("%s: %s: %w", a.name, what, err)
				}
			}
		}
	}
	return nil
}

// requests are the measured operations, in the order in which they run. Create is first because others use
// its items.
var requests = []string{"create", "point read", "replace, If-Match", "batch of 2", "query of 20"}

func (b *bench) measureRequest(ctx context.Context, a *account, what string) error {
	do := map[string]func(context.Context, int) error{
		"create": a.create, "point read": a.read, "replace, If-Match": a.replace, "batch of 2": a.batch, "query of 20": a.query,
	}[what]
	n := max(b.Messages/8, 1)
	than := ""
	if a.base != "" {
		than = a.base + ": " + what
	}
	name := a.name + ": " + what
	rate := b.table.Row(name, "requests/s", measure.Goal{}, than)
	err := b.timed(a.server, n, workload{rate: rate, cpu: name, run: func() error { return do(ctx, n) }})
	if err != nil || a.base == "" {
		return err
	}
	turn := rate.Turns() - 1
	share := rate.Sample(turn) / b.table.Find(than).Sample(turn)
	b.table.Row(name+", share of "+a.base, "", measure.AtLeast(a.share), "").Add(share)
	b.table.Row(name+", share by CPU time", "", measure.Goal{}, "").Add(b.spent(than, turn) / b.spent(name, turn))
	return nil
}

// spent returns the combined CPU time of client and server in one benchmark round. When they share all CPUs,
// that time limits the throughput. Unlike elapsed time, it is hardly affected by other load on the machine.
func (b *bench) spent(name string, turn int) float64 {
	return b.table.Find(name+", client").Sample(turn) + b.table.Find(name+", server").Sample(turn)
}
