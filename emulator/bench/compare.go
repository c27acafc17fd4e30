package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"oneeffect/measure"
)

// client sends and receives Service Bus messages, either through the SDK or over raw AMQP.
type client interface {
	send(ctx context.Context, n int) error
	receive(ctx context.Context, n int) error
	close(ctx context.Context) error
}

// variant is one emulator configuration in a comparison, with its client.
type variant struct {
	client
	server *measure.Server
	name   string // prefix of its row names in the result table
	base   string // name of the variant that its results are compared with; "" for none
}

// durable is the name suffix of variants that run the emulator with -data, so that it writes to disk.
const durable = ", -data"

// measureSDK measures Service Bus throughput through the SDK, alternating between an in-memory emulator and
// one with -data.
func measureSDK(ctx context.Context, b *bench) error {
	return b.compare(ctx, b.Messages, dialSDK,
		variant{name: "sdk"},
		variant{name: "sdk" + durable, base: "sdk"})
}

// measureRaw measures the emulator's maximum throughput, using a minimal AMQP client instead of the SDK.
func measureRaw(ctx context.Context, b *bench) error {
	if err := b.measureDisk(); err != nil {
		return err
	}
	return b.compare(ctx, 2*b.Messages, dialRaw, variant{name: "raw"}, variant{name: "raw" + durable, base: "raw"})
}

// compare starts an emulator for each variant. In every round, each variant first sends the messages, then
// receives and completes them.
func (b *bench) compare(ctx context.Context, messages int, dial func(context.Context, *measure.Server) (client, error), variants ...variant) (err error) {
	const send, receive = "send", "receive and complete"
	for i := range variants {
		v := &variants[i]
		var flags []string
		if strings.HasSuffix(v.name, durable) {
			flags = []string{"-data", filepath.Join(b.work, v.name)}
		}
		if v.server, err = b.start(ctx, strings.ReplaceAll(v.name, ", ", ""), flags...); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, v.server.Stop()) }()
		if v.client, err = dial(ctx, v.server); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, v.close(context.WithoutCancel(ctx))) }()
		if err := errors.Join(v.send(ctx, 1000), v.receive(ctx, 1000)); err != nil { // warm-up
			return err
		}
	}
	for range b.Repeat {
		for i := range variants {
			v := &variants[i]
			for _, what := range []string{send, receive} {
				than := ""
				if v.base != "" {
					than = v.base + ": " + what
				}
				do := v.send
				if what == receive {
					do = v.receive
				}
				err := b.timed(v.server, messages, workload{
					rate: b.table.Row(v.name+": "+what, "messages/s", measure.Goal{}, than),
					cpu:  v.name + ": " + what,
					run:  func() error { return do(ctx, messages) },
				})
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// measureDisk measures the time to write and fsync 64 KB. That is the total size of the message bodies that the SDK
// benchmark has in flight at once. This latency affects the results of emulators that persist their data (-data).
func (b *bench) measureDisk() error {
	file, err := os.CreateTemp(b.work, "disk")
	if err != nil {
		return fmt.Errorf("measure the disk: %w", err)
	}
	defer file.Close()
	group := make([]byte, inFlight*bodySize)
	for range 4 * b.Repeat {
		began := time.Now()
		_, err1 := file.WriteAt(group, 0)
		if err := errors.Join(err1, file.Sync()); err != nil {
			return fmt.Errorf("measure the disk: %w", err)
		}
		b.table.Row("disk: write of 64 KB and sync", "ms", measure.Goal{}, "").Add(float64(time.Since(began).Microseconds()) / 1000)
	}
	return nil
}

// workload is a function to be timed, and the table rows that receive its results.
type workload struct {
	rate *measure.Row
	cpu  string // name prefix of the CPU time rows, or "" to omit them
	run  func() error
}

// timed runs the workload once. It records the throughput and, if w.cpu is set, the client's and server's CPU
// time.
func (b *bench) timed(s *measure.Server, messages int, w workload) error {
	own, err1 := measure.OwnCPU()
	theirs, err2 := s.CPU()
	began := time.Now()
	if err := errors.Join(err1, err2, w.run()); err != nil {
		return err
	}
	took := time.Since(began)
	ownAfter, err1 := measure.OwnCPU()
	theirsAfter, err2 := s.CPU()
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	w.rate.Add(float64(messages) / took.Seconds())
	if w.cpu != "" {
		const unit, per = "CPU s per 100,000", 100_000.0
		inClient := b.table.Row(w.cpu+", client", unit, measure.Goal{}, "")
		inClient.Add((ownAfter - own) * per / float64(messages))
		b.table.Row(w.cpu+", server", unit, measure.Goal{}, w.cpu+", client").Add((theirsAfter - theirs) * per / float64(messages))
	}
	return nil
}
