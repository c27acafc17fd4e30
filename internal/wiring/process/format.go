package process

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"oneeffect/internal/message"
)

// formatRetry is the wait between two attempts to read the database's format version.
const formatRetry = 5 * time.Second

// AwaitFormat repeats a check of the database's format until Cosmos DB responds or ctx is cancelled. It returns only
// message.ErrUpgradeRequired. A service receives nothing before it, and so settles no message on a database that it
// then rejects.
func AwaitFormat(ctx context.Context, log *slog.Logger, check func(context.Context) error) error {
	for warned := false; ctx.Err() == nil; warned = true {
		err := check(ctx)
		if err == nil || errors.Is(err, message.ErrUpgradeRequired) {
			return err
		}
		if !warned && ctx.Err() == nil {
			log.LogAttrs(ctx, slog.LevelWarn, "not receiving yet: cannot read the database's format", slog.Any("err", err))
		}
		_ = message.Pause(ctx, formatRetry) // the loop checks ctx
	}
	return nil
}

// AwaitUpgrade repeats setup while a Cosmos DB emulator has a database of another format, and prints the command that
// raises it. A program that runs the emulator must not exit instead, because that command needs the emulator. Its key is public.
func AwaitUpgrade(ctx context.Context, out io.Writer, endpoint, key string, setup func(context.Context) error) error {
	err := setup(ctx)
	if errors.Is(err, message.ErrUpgradeRequired) {
		fmt.Fprintf(out, "%v\nThe emulators keep running, and the services start once the format is %d. To raise it:\n  COSMOS_KEY='%s' taskctl upgrade --cosmos-endpoint %s\n",
			err, message.Format, key, endpoint)
	}
	for errors.Is(err, message.ErrUpgradeRequired) && message.Pause(ctx, time.Second) == nil {
		err = setup(ctx)
	}
	return err
}
