// Command shop runs an HTTP API, an outbox and a worker in one process. A request stores an order and
// its message in one batch, and a worker ships the order once:
//
//	oneeffect dev -no-worker -queue orders -env-file dev.env
//	. ./dev.env && SHIPMENTS_URL=$CRM_URL/customers go run ./examples/shop
//	curl -X PUT http://127.0.0.1:8090/customers/ada/orders/1 -d '{"item":"book"}'
//	curl http://127.0.0.1:8082/ledger
//
// The demo API stands in for the carrier. Repeat the request, also after killing the shop at any
// point: the ledger shows one effect. SHOP_ADDRESS changes the port.
package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"golang.org/x/sync/errgroup"

	"oneeffect"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	if err != nil {
		return err
	}
	if cfg.CosmosKey == "" || cfg.ServiceBusConnectionString == "" || os.Getenv("SHIPMENTS_URL") == "" {
		return errors.New("set the variables that oneeffect dev prints, and SHIPMENTS_URL")
	}
	database, err := openDatabase(ctx, cfg)
	if err != nil {
		return err
	}
	newBus := func() (*azservicebus.Client, error) {
		return azservicebus.NewClientFromConnectionString(cfg.ServiceBusConnectionString, nil)
	}
	bus, err := newBus()
	if err != nil {
		return err
	}
	defer bus.Close(context.WithoutCancel(ctx))
	s, err := newShop(database, bus, newBus)
	if err != nil {
		return err
	}
	worker := oneeffect.NewWorker(consumeOrders(cfg))
	register(worker)
	server := &http.Server{Addr: cmp.Or(os.Getenv("SHOP_ADDRESS"), "127.0.0.1:8090"), Handler: s.routes(), ReadTimeout: 10 * time.Second}

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return s.box.Run(ctx) })
	group.Go(func() error { return worker.Run(ctx) })
	group.Go(server.ListenAndServe)
	<-ctx.Done()
	stopped := server.Shutdown(context.WithoutCancel(ctx))
	if err := group.Wait(); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return stopped
}

// openDatabase connects to Cosmos DB and creates the container for the orders, as a deployment would.
func openDatabase(ctx context.Context, cfg oneeffect.Config) (*azcosmos.DatabaseClient, error) {
	key, err := azcosmos.NewKeyCredential(cfg.CosmosKey)
	if err != nil {
		return nil, err
	}
	client, err := azcosmos.NewClientWithKey(cfg.CosmosEndpoint, key, nil)
	if err != nil {
		return nil, err
	}
	database, err := client.NewDatabase(cfg.Database)
	if err != nil {
		return nil, err
	}
	_, err = database.CreateContainer(ctx, azcosmos.ContainerProperties{
		ID: "orders", PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{Paths: []string{"/customer"}, Version: 2},
	}, nil)
	if exists, ok := errors.AsType[*azcore.ResponseError](err); ok && exists.StatusCode == http.StatusConflict {
		err = nil
	}
	return database, err
}
