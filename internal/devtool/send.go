package devtool

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/message"
	"oneeffect/internal/servicebus"
)

const (
	sendUsage   = "oneeffect send [flags] QUEUE_OR_TOPIC BODY..."
	sendTimeout = 10 * time.Second
)

// send stands in for the producer of an existing queue. It accepts only an emulator's
// connection string, so that a test message cannot reach production.
func (t Tool) send(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet(sendUsage, flag.ContinueOnError)
	flags.SetOutput(t.Stderr)
	id := flags.String("id", "", "MessageId of every message; by default each gets a random one")
	subject := flags.String("subject", "", "Subject of every message, which is its type in the json and raw formats unless the worker has -type-from")
	session := flags.String("session", "", "SessionId of every message")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() < 2 || slices.ContainsFunc(flags.Args(), func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		return errors.New("pass flags first, then the entity and at least one body (" + sendUsage + ")")
	}
	connection := t.Env.Get("SERVICEBUS_CONNECTION_STRING")
	if !strings.Contains(connection, "UseDevelopmentEmulator=true") {
		return errors.New(`SERVICEBUS_CONNECTION_STRING does not name an emulator: set the variables that "oneeffect dev" prints`)
	}
	bus, err := servicebus.Dial(servicebus.Options{ConnectionString: connection})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	defer func() { _ = bus.Close(ctx) }() // every send has already been acknowledged or reported
	sender, err := bus.Sender(flags.Arg(0))
	if err != nil {
		return err
	}
	for _, body := range flags.Args()[1:] {
		m := message.Message{ID: cmp.Or(*id, rand.Text()), Subject: *subject, Session: *session, Body: []byte(body)}
		switch err := sender.Send(ctx, m); {
		case errors.Is(err, message.ErrNotFound):
			return fmt.Errorf(`queue or topic %q does not exist: correct the name, or create it with -queue or -subscription of "oneeffect dev"`, flags.Arg(0))
		case err != nil:
			return fmt.Errorf(`%w: check that "oneeffect dev" is running with this -queue or -subscription`, err)
		}
		fmt.Fprintln(t.Stdout, "sent", m.ID)
	}
	return nil
}
