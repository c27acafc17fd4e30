// Command outbox uses package outbox of the version that it is built against. With the arguments ENDPOINT OPTIONS, it
// runs the outbox relay. If message ids follow, it instead commits one message for each id. Its connection to Service
// Bus is then disabled, so the messages stay in the outbox.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/outbox"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	options, ids := outbox.Options{RelayAge: 2 * time.Second, RelayPeriod: time.Second}, os.Args[3:]
	must(json.Unmarshal([]byte(os.Args[2]), &options))

	key, err := azcosmos.NewKeyCredential(os.Getenv("COSMOS_KEY"))
	must(err)
	client, err := azcosmos.NewClientWithKey(os.Args[1], key, nil)
	must(err)
	container, err := client.NewContainer("oneeffect", "inventory")
	must(err)
	busOptions := azservicebus.ClientOptions{RetryOptions: azservicebus.RetryOptions{MaxRetries: -1}}
	if len(ids) > 0 {
		busOptions.NewWebSocketConn = func(context.Context, azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
			return nil, errors.New("offline")
		}
	}
	bus, err := azservicebus.NewClientFromConnectionString(os.Getenv("SERVICEBUS_CONNECTION_STRING"), &busOptions)
	must(err)

	box := outbox.New(container, bus, options)
	if len(ids) == 0 {
		fmt.Println("ready")
		must(box.Run(ctx))
		return
	}
	batch := box.NewBatch("key")
	for _, id := range ids {
		batch.Send("orders", &azservicebus.Message{MessageID: &id, SessionID: new("s")})
	}
	must(batch.Commit(ctx))
	fmt.Println("ready")
	<-ctx.Done()
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
