package probe

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/test/evidence"
)

// Order tells a child process of the crash-window probe what to do.
type Order struct {
	Broken bool // run the faulty consumer instead of the projector
	// Kill makes the process kill itself. The faulty consumer dies before it writes its receipt, and the
	// projector before it settles the message.
	Kill     bool
	Token    string // the probe run's token, which its messages carry as CorrelationID
	Delivery string // the MessageID of the message to handle
}

// processName identifies this process in a record.
func processName() string { return fmt.Sprintf("pid %d", os.Getpid()) }

// Deliver runs in the child process of the crash-window probe. It handles one delivery and prints the
// evidence.Attempt as a line of JSON. If o.Kill is set, it then kills the process, so no deferred function
// runs and the message is not settled.
func (p *Probes) Deliver(ctx context.Context, o Order, stdout io.Writer) error {
	p.token = o.Token
	a := evidence.Attempt{Transport: "servicebus", ID: o.Delivery, Process: processName()}
	die := func(d delivery.Delivery) {
		if !o.Kill {
			return
		}
		a.Count, a.Sequence, a.Ended = d.Count, d.Sequence, "killed"
		if tell(stdout, a) == nil {
			kill()
		}
	}
	handler := func(*slog.Logger) servicebus.Handle { return p.Unguarded.handle(die) }
	if !o.Broken {
		handler = func(log *slog.Logger) servicebus.Handle {
			handle := p.projector(log)
			return func(ctx context.Context, d delivery.Delivery) delivery.Settlement {
				s := handle(ctx, d)
				die(d)
				return s
			}
		}
	}
	done, err := p.receive(ctx, o.Delivery, handler)
	if err != nil {
		return err
	}
	return tell(stdout, done)
}

// kill terminates this process with SIGKILL.
func kill() {
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Kill()
	}
	if err != nil {
		panic(fmt.Sprint("this process cannot kill itself: ", err))
	}
	select {} // block until the kill signal arrives
}

func tell(to io.Writer, a evidence.Attempt) error {
	text, err := json.Marshal(a)
	if err != nil {
		return err
	}
	_, err = to.Write(append(text, '\n'))
	return err
}

// attempt runs a child process for one delivery, and records the attempt that the child prints and its exit
// status.
func (p *Probes) attempt(ctx context.Context, f *findings, o Order) error {
	ctx, cancel := context.WithTimeout(ctx, p.Lock+2*patience)
	defer cancel()
	o.Token = p.token
	var out, errOut bytes.Buffer
	cmd := p.Attempt(ctx, o)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err := cmd.Run()
	if cmd.ProcessState == nil {
		return fmt.Errorf("start the crash probe's process: %w", err)
	}
	var a evidence.Attempt
	if e := message.Decode(bytes.TrimSpace(out.Bytes()), &a); e != nil {
		return errors.Join(fmt.Errorf("the process for %s did not report its delivery and exited with %s", o.Delivery, cmd.ProcessState), errors.New(last(errOut.String())))
	}
	a.Process = fmt.Sprintf("pid %d", cmd.ProcessState.Pid())
	if a.Ended == "killed" {
		a.Ended = cmd.ProcessState.String() // record the real exit status, "signal: killed"
	}
	f.attempt(a)
	f.saw("process", "%s processed delivery %d of message %s (%s) and exited with %q", a.Process, a.Count, a.ID, variant(o), cmd.ProcessState)
	return nil
}

func variant(o Order) string {
	switch {
	case o.Broken && o.Kill:
		return "the faulty consumer, killed between effect and receipt"
	case o.Broken:
		return "the faulty consumer"
	case o.Kill:
		return "the projector, killed between its batch and the settlement"
	}
	return "the projector"
}

// last returns the last 600 bytes of a process's error output.
func last(text string) string {
	const most = 600
	return text[max(0, len(text)-most):]
}

// crashWindow kills a consumer during a delivery and lets Service Bus redeliver the message. It does so first
// with the faulty consumer, which writes effect and receipt separately, and then with the projector.
func (p *Probes) crashWindow(ctx context.Context, broken, repair evidence.Case) ([]evidence.Record, error) {
	var records []evidence.Record
	for _, c := range []evidence.Case{broken, repair} {
		isBroken := c.Case == evidence.BrokenVariant
		r, err := p.window(ctx, c, isBroken)
		if err != nil {
			return records, fmt.Errorf("%s: %w", c.Case, err)
		}
		records = append(records, r)
	}
	return records, nil
}

func (p *Probes) window(ctx context.Context, c evidence.Case, broken bool) (evidence.Record, error) {
	if err := p.open(ctx); err != nil {
		return evidence.Record{}, err
	}
	f := found(c)
	id := c.Deliveries[0]
	err := inTurn(
		func() error { return p.look(ctx, f, p.Inventory, "before sending") },
		func() error { return p.send(ctx, f, id) },
		func() error { return p.attempt(ctx, f, Order{Broken: broken, Kill: true, Delivery: id}) },
		func() error { return p.lookChanged(ctx, f, p.Inventory, "after the process was killed") },
		func() error {
			if broken {
				return p.attempt(ctx, f, Order{Broken: true, Delivery: id})
			}
			return p.project(ctx, f, id)
		},
		func() error {
			look := p.look
			if broken {
				look = p.lookChanged // a child process handled the redelivery, so poll until its write is visible
			}
			return look(ctx, f, p.Inventory, "after redelivery")
		},
	)
	if err != nil {
		return evidence.Record{}, err
	}
	return f.record(), nil
}
