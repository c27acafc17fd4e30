package process

import (
	"context"
	"errors"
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
