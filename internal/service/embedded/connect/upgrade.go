package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"oneeffect/emulator/cosmos"
	"oneeffect/internal/message"
)

// AwaitUpgrade repeats setup while the emulator at endpoint has a database of another format, and prints the command that
// raises it. To exit instead would stop the emulator that this command needs.
func AwaitUpgrade(ctx context.Context, out io.Writer, endpoint string, setup func(context.Context) error) error {
	err := setup(ctx)
	if errors.Is(err, message.ErrUpgradeRequired) {
		fmt.Fprintf(out, "%v\nThe emulators keep running, and the services start once the format is %d. To raise it:\n  COSMOS_KEY='%s' taskctl upgrade --cosmos-endpoint %s\n",
			err, message.Format, cosmos.EmulatorKey, endpoint)
	}
	for errors.Is(err, message.ErrUpgradeRequired) && message.Pause(ctx, time.Second) == nil {
		err = setup(ctx)
	}
	return err
}
