// Command orders ships each order from an existing queue once:
//
//	CARRIER_URL=https://… orders -queue orders -format json -key .body.orderId -type OrderPlaced -type-from none
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"oneeffect"
)

var carrierURL = os.Getenv("CARRIER_URL")

type shipment struct {
	ID string `json:"orderId"`
}

func ship(ctx context.Context, t oneeffect.Task[shipment]) (string, error) {
	body, err := json.Marshal(t.Payload)
	if err != nil {
		return "", oneeffect.Permanent(err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, carrierURL+"/shipments", bytes.NewReader(body))
	if err != nil {
		return "", oneeffect.RetryAfter(time.Minute, err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Idempotency-Key", t.IdempotencyKey)
	resp, err := t.HTTPClient.Do(req)
	if err := oneeffect.CheckResponse(resp, err); err != nil {
		return "", err
	}
	defer resp.Body.Close()
	return resp.Header.Get("Location"), nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	if carrierURL == "" {
		log.Fatal("set CARRIER_URL to the URL of the carrier's API")
	}
	w := oneeffect.NewWorker(cfg)
	oneeffect.Handle(w, "OrderPlaced", oneeffect.Idempotent(24*time.Hour), ship)
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
