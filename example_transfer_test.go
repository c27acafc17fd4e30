package oneeffect_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

type (
	transfer struct {
		From, To string
		Cents    int64
	}
	entry struct {
		Account string
		Cents   int64
	}
)

var byAccount = oneeffect.WithExclusive(func(e entry) string { return "account:" + e.Account })

func registerTransfers(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "transfer", transferMoney)
	oneeffect.HandleWorkflow(w, "balance.add", addToBalance, byAccount)
}

// transferMoney undoes its debit with a child, because a compensation would run without the account's key.
func transferMoney(wf *oneeffect.Workflow[transfer]) (string, error) {
	t := wf.Payload
	book := func(name, account string, cents int64) error {
		child := oneeffect.Child{Name: name, Type: "balance.add", Payload: entry{account, cents}}
		return oneeffect.RunChildren[struct{}](wf, name, []oneeffect.Child{child})[0].Err
	}
	if err := book("debit", t.From, -t.Cents); err != nil {
		return "", err
	}
	err := book("credit", t.To, t.Cents)
	if rejected, ok := errors.AsType[*oneeffect.StepError](err); ok && rejected.Effect == "none" {
		return "refunded", book("refund", t.From, t.Cents) // waits for the account's key
	}
	return "transferred", err
}

func addToBalance(wf *oneeffect.Workflow[entry]) (struct{}, error) {
	balance, err := oneeffect.RunStep(wf, "read", oneeffect.ReadOnly(), func(ctx context.Context, t oneeffect.Task[entry]) (entry, error) {
		return oneeffect.PostJSON[entry](ctx, t, "https://bank.example/read", t.Payload)
	})
	if err != nil {
		return struct{}{}, err
	}
	balance.Cents += wf.Payload.Cents
	return oneeffect.RunStep(wf, "write", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t oneeffect.Task[entry]) (struct{}, error) {
		return oneeffect.PostJSON[struct{}](ctx, t, "https://bank.example/write", balance)
	})
}

// bank stands in for an API that reads and overwrites balances. It has no account whose name starts with "closed".
type bank struct {
	mu       sync.Mutex
	balances map[string]int64
	failure  func(path string, e entry) (status int) // 0 lets the request pass
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var e entry
	panicOn(json.NewDecoder(r.Body).Decode(&e))
	b.mu.Lock()
	defer b.mu.Unlock()
	switch status := b.failure(r.URL.Path, e); {
	case status != 0:
		w.WriteHeader(status)
		return
	case strings.HasPrefix(e.Account, "closed"):
		w.WriteHeader(http.StatusUnprocessableEntity)
		return
	case r.URL.Path == "/write":
		b.balances[e.Account] = e.Cents
	}
	panicOn(json.NewEncoder(w).Encode(entry{e.Account, b.balances[e.Account]}))
}

var transfersQueue = oneeffect.Config{Queue: "transfers", Format: oneeffect.FormatJSON, Key: ".messageId"}

const toClosedAccount = `{"from":"ada","to":"closed","cents":100}`

// startTransfer starts a worker on emulators, and waits until it has handled one transfer to a closed account.
func startTransfer(api *bank) *localSystem {
	cfg := transfersQueue
	cfg.Type = "transfer"
	local := startLocal(cfg, api, registerTransfers)
	local.send("t1", toClosedAccount)
	local.waitUntilEmpty()
	return local
}

// The credit is rejected, so a third child refunds the debit under the account's key.
func ExampleWithExclusive_undo() {
	api := &bank{balances: map[string]int64{"ada": 300}, failure: func(path string, e entry) int {
		fmt.Println(path, e.Account, e.Cents)
		return 0
	}}
	startTransfer(api).stop()
	// Output:
	// /read ada -100
	// /write ada 200
	// /read closed 100
	// /read ada 100
	// /write ada 300
}

// A deposit reads the balance after the debit, and then holds the key through 20 minutes of 500s. A refund in that time
// would be overwritten.
func TestTransfer_RefundWaitsForTheAccountsKey(t *testing.T) {
	var start time.Time
	failure := func(path string, e entry) int {
		if start.IsZero() {
			start = time.Now()
		}
		creditFails := e.Account == "closed" && time.Since(start) < 2*time.Minute
		depositFails := path == "/write" && e.Cents == 400 && time.Since(start) < 21*time.Minute
		if creditFails || depositFails {
			return http.StatusInternalServerError
		}
		return 0
	}
	api := &bank{balances: map[string]int64{}, failure: failure}
	options := oneeffecttest.Options{Register: registerTransfers, Config: transfersQueue, Downstream: api}
	oneeffecttest.Run(t, options, func(t *testing.T, sys *oneeffecttest.System) {
		sys.Send(oneeffecttest.Message{MessageID: "t1", Subject: "transfer", Body: toClosedAccount})
		sys.Advance(time.Minute)
		sys.Send(oneeffecttest.Message{MessageID: "d1", Subject: "balance.add", Body: `{"account":"ada","cents":500}`})
		sys.Drain()
		r := sys.Wait("t1")
		api.mu.Lock()
		defer api.mu.Unlock()
		if r.Ref != "refunded" || api.balances["ada"] != 500 || len(sys.DeadLetters()) > 0 {
			t.Errorf("got %+v, the balances %v and the dead letters %v", r, api.balances, sys.DeadLetters())
		}
	})
}

func TestTransfer_ReplayRepeatsOnlyARejectedRefund(t *testing.T) {
	var writes []int64
	api := &bank{balances: map[string]int64{}, failure: func(path string, e entry) int {
		if path == "/write" {
			writes = append(writes, e.Cents)
		}
		if path == "/write" && len(writes) == 2 {
			return http.StatusUnprocessableEntity
		}
		return 0
	}}
	local := startTransfer(api)
	defer local.stop()

	receiver, err := local.bus.NewReceiverForQueue(local.queue, &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter})
	panicOn(err)
	dead, err := receiver.PeekMessages(local.ctx, 10, nil)
	if err != nil || len(dead) != 1 {
		t.Fatalf("got the dead letters %v, %v", dead, err)
	}
	sender, err := local.bus.NewSender(local.queue, nil)
	panicOn(err)
	panicOn(sender.SendMessage(local.ctx, dead[0].Message(), nil)) // a resubmitted dead letter is a replay
	local.waitUntilEmpty()

	api.mu.Lock()
	defer api.mu.Unlock()
	if !slices.Equal(writes, []int64{-100, 0, 0}) || api.balances["ada"] != 0 {
		t.Errorf("got the writes %v and the balances %v", writes, api.balances)
	}
}
