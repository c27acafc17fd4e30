package devtool

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/embedded"
	"oneeffect/internal/wiring/process"
)

const (
	sendUsage   = "oneeffect send [flags] QUEUE_OR_TOPIC BODY|@FILE..."
	sendTimeout = 15 * time.Second // for each message
	maxBodyFile = 100 << 20        // the largest message of any Service Bus tier
)

// send stands in for the producer of an existing queue. It accepts only an emulator's
// connection string, so that a test message cannot reach production.
func (t Tool) send(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet(sendUsage, flag.ContinueOnError)
	flags.SetOutput(t.Stderr)
	id := flags.String("id", "", "MessageId of every message; by default each gets a random one")
	subject := flags.String("subject", "", "Subject of every message, which is its type in the json and raw formats unless the worker has -type-from")
	session := flags.String("session", "", "SessionId of every message")
	correlation := flags.String("correlation-id", "", "CorrelationId of every message")
	properties := map[string]any{}
	flags.Func("property", "application property of every message, as `name=text`; can be repeated", func(value string) error {
		name, text, found := strings.Cut(value, "=")
		if !found || name == "" {
			return errors.New("use NAME=TEXT, such as kind=OrderPlaced")
		}
		properties[name] = text
		return nil
	})
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() < 2 || slices.ContainsFunc(flags.Args(), func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		return errors.New("pass flags first, then the entity and at least one body (" + sendUsage + ")")
	}
	bodies, err := t.readBodies(flags.Args()[1:])
	if err != nil {
		return err
	}
	connection := t.Env.Line("SERVICEBUS_CONNECTION_STRING")
	if err := errors.Join(process.CheckLine("SERVICEBUS_CONNECTION_STRING", connection), process.CheckLine("the entity", flags.Arg(0))); err != nil {
		return err
	}
	if !strings.Contains(connection, "UseDevelopmentEmulator=true") {
		return errors.New(`SERVICEBUS_CONNECTION_STRING does not name an emulator: set the variables that "oneeffect dev" prints`)
	}
	bus, err := servicebus.Dial(servicebus.Options{ConnectionString: connection})
	if err != nil {
		return err
	}
	defer func() {
		limited, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = bus.Close(limited) // an error loses nothing: every send has already succeeded or been reported as failed
	}()
	sender, err := bus.Sender(flags.Arg(0))
	if err != nil {
		return err
	}
	for i, body := range bodies {
		m := &azservicebus.Message{
			MessageID: new(cmp.Or(*id, rand.Text())), Subject: nullable.Of(*subject), SessionID: nullable.Of(*session),
			CorrelationID: nullable.Of(*correlation), ApplicationProperties: maps.Clone(properties),
			ContentType: nullable.Of(contentType(body)), Body: body,
		}
		limited, cancel := context.WithTimeout(ctx, cmp.Or(t.sendTimeout, sendTimeout))
		err := sender.SendMessage(limited, m)
		cancel()
		switch {
		case errors.Is(err, message.ErrNotFound):
			return fmt.Errorf(`queue or topic %q does not exist: correct the name, or create it with -queue or -subscription of "oneeffect dev"`, flags.Arg(0))
		case errors.Is(err, delivery.ErrTooLarge):
			return fmt.Errorf("stopped at message %d of %d: %w", i+1, len(bodies), tooLarge(ctx, connection, flags.Arg(0), len(body)))
		case err != nil && *session == "" && strings.Contains(err.Error(), "SessionId"):
			return fmt.Errorf("%s requires sessions: pass -session", flags.Arg(0))
		case err != nil:
			advice := cmp.Or(servicebus.WhyUnavailable(err), `check that "oneeffect dev" is running with this -queue or -subscription`)
			return fmt.Errorf("stopped at message %d of %d: %w: %s", i+1, len(bodies), err, advice)
		}
		fmt.Fprintln(t.Stdout, "sent", *m.MessageID)
	}
	return nil
}

// tooLarge reads the limit of an entity that has rejected a message for its size, and returns an error with both sizes.
func tooLarge(ctx context.Context, connection, entity string, size int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if manager, err := servicebus.Manage(servicebus.Options{ConnectionString: connection}); err == nil {
		if limit, err := manager.MaxMessage(ctx, entity); err == nil && limit > 0 {
			return embedded.TooLarge(entity, size, limit, `restart "oneeffect dev" with -tier Premium`)
		}
	}
	return fmt.Errorf("a body of %d bytes is too large for %q, whose limit could not be read: store the data elsewhere and send a reference", size, entity)
}

// contentType returns the media type of a CloudEvent or of other JSON, and "" for any other body.
func contentType(body []byte) string {
	text := message.UTF8(body)
	var event struct{ SpecVersion string }
	switch {
	case json.Unmarshal(text, &event) == nil && event.SpecVersion != "":
		return message.ContentType
	case json.Valid(text):
		return "application/json"
	}
	return ""
}

// readBodies returns one message body for each argument. For @FILE, the body is the file's exact bytes. An
// argument such as @name is sent as text if no such file exists and the name does not look like a path.
func (t Tool) readBodies(args []string) ([][]byte, error) {
	bodies := make([][]byte, len(args))
	for i, arg := range args {
		path, isFile := strings.CutPrefix(arg, "@")
		if bodies[i] = []byte(arg); !isFile {
			continue
		}
		f, err := os.Open(path)
		if errors.Is(err, os.ErrNotExist) && !strings.ContainsAny(path, `./\`) {
			fmt.Fprintf(t.Stderr, "warning: no file is named %q, so %q is sent as text\n", path, arg)
			continue
		} else if err != nil {
			return nil, fmt.Errorf("%w: correct the path after the @", err)
		}
		bodies[i], err = io.ReadAll(io.LimitReader(f, maxBodyFile+1))
		if err = errors.Join(err, f.Close()); err != nil {
			return nil, err
		}
		if len(bodies[i]) > maxBodyFile {
			return nil, fmt.Errorf("%s has more than %d bytes, the limit of any Service Bus message: put one body in each file", path, maxBodyFile)
		}
	}
	return bodies, nil
}
