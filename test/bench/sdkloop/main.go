// Command sdkloop is the baseline of the benchmarks: what a user would write instead of using
// oneeffect. It imports only the two SDKs and the standard library. For each message, it creates a
// claim, calls the downstream, replaces the claim and completes the message.
//
// It renews no lock, takes over no claim and classifies no error, so do not copy it. It exits at
// the first error, so that a benchmark cannot count failed tasks.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"expvar"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

type customer struct {
	Name        string            `json:"name"`
	Email       string            `json:"email"`
	Address     map[string]string `json:"address"`
	Consents    []string          `json:"consents"`
	CreditLimit float64           `json:"creditLimit"`
	Notes       string            `json:"notes"`
}

type created struct {
	ID string `json:"id"`
}

type claim struct {
	ID     string    `json:"id"`
	Status string    `json:"status"`
	At     time.Time `json:"at"`
	Result created   `json:"result,omitzero"`
}

type loop struct {
	receiver *azservicebus.Receiver
	claims   *azcosmos.ContainerClient
	http     *http.Client
	url      string
}

func main() {
	endpoint := flag.String("cosmos-endpoint", "", "`URL` of the Cosmos DB account")
	slots := flag.Int("slots", 8, "number of messages that are handled at once")
	flag.Parse()
	l, err := connect(*endpoint, *slots)
	if err != nil {
		log.Fatal(err)
	}
	stopped := make(chan os.Signal, 1)
	signal.Notify(stopped, os.Interrupt, syscall.SIGTERM)
	// The benchmark reads the allocation counts from expvar.
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go func() { log.Fatal(http.Serve(listener, expvar.Handler())) }()
	fmt.Printf("control %s\nready\n", listener.Addr())
	go func() { log.Fatal(l.run(context.Background(), *slots)) }()
	<-stopped
}

func connect(endpoint string, slots int) (*loop, error) {
	// The default transports retain too few idle connections, and would keep redialling.
	l := &loop{http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: slots}}, url: os.Getenv("CRM_URL") + "/customers"}
	bus, err1 := azservicebus.NewClientFromConnectionString(os.Getenv("SERVICEBUS_CONNECTION_STRING"), nil)
	key, err2 := azcosmos.NewKeyCredential(os.Getenv("COSMOS_KEY"))
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	var options azcosmos.ClientOptions
	options.Transport = l.http
	account, err := azcosmos.NewClientWithKey(endpoint, key, &options)
	if err != nil {
		return nil, err
	}
	l.receiver, err1 = bus.NewReceiverForQueue("tasks", nil)
	l.claims, err2 = account.NewContainer("oneeffect", "claims")
	return l, errors.Join(err1, err2)
}

// run is the receive loop. Each time, it requests as many messages as there are idle goroutines.
func (l *loop) run(ctx context.Context, slots int) error {
	messages, idle := make(chan *azservicebus.ReceivedMessage, slots), make(chan struct{}, slots)
	for range slots {
		go func() {
			for {
				idle <- struct{}{}
				if err := l.handle(ctx, <-messages); err != nil {
					log.Fatal(err)
				}
			}
		}()
	}
	for free := 0; ; {
		for ; free == 0 || len(idle) > 0; free++ {
			<-idle
		}
		// After the first message, wait only 1 ms for further messages. The SDK's default is 20 ms.
		received, err := l.receiver.ReceiveMessages(ctx, free, &azservicebus.ReceiveMessagesOptions{TimeAfterFirstMessage: time.Millisecond})
		if err != nil {
			return fmt.Errorf("receive: %w", err)
		}
		for _, m := range received {
			messages <- m
		}
		free -= len(received)
	}
}

func (l *loop) handle(ctx context.Context, m *azservicebus.ReceivedMessage) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var payload customer
	if err := json.Unmarshal(m.Body, &payload); err != nil {
		return fmt.Errorf("decode the message: %w", err)
	}
	c, key := claim{ID: m.MessageID, Status: "IN_PROGRESS", At: time.Now()}, azcosmos.NewPartitionKeyString(m.MessageID)
	document, err := json.Marshal(c)
	if err != nil {
		return err
	}
	stored, err := l.claims.CreateItem(ctx, key, document, nil)
	if err != nil {
		return fmt.Errorf("create the claim: %w", err)
	}
	if c.Result, err = l.call(ctx, c.ID, payload); err != nil {
		return fmt.Errorf("call the downstream: %w", err)
	}
	c.Status = "COMPLETED"
	if document, err = json.Marshal(c); err != nil {
		return err
	}
	if _, err := l.claims.ReplaceItem(ctx, key, c.ID, document, &azcosmos.ItemOptions{IfMatchEtag: &stored.ETag}); err != nil {
		return fmt.Errorf("replace the claim: %w", err)
	}
	return l.receiver.CompleteMessage(ctx, m, nil)
}

func (l *loop) call(ctx context.Context, key string, payload customer) (result created, err error) {
	body, err := json.Marshal(payload)
	if err != nil {
		return result, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, l.url, bytes.NewReader(body))
	if err != nil {
		return result, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Idempotency-Key", key)
	response, err := l.http.Do(request)
	if err != nil {
		return result, err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		return result, err
	}
	if response.StatusCode != http.StatusCreated {
		return result, errors.New(response.Status)
	}
	return result, json.Unmarshal(body, &result)
}
