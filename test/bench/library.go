package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"oneeffect"
)

// libraryVariable, if set, turns this binary into a worker that is built on the library.
const libraryVariable = "BENCH_LIBRARY_WORKER"

// runLibrary makes the call of the YAML handler for taskType from a Go handler.
func runLibrary(ctx context.Context, args []string, stdout, _ io.Writer) error {
	cfg, err := oneeffect.ConfigFromArgs(args)
	if err != nil {
		return err
	}
	cfg.HandlersFile = ""
	w, url := oneeffect.NewWorker(cfg), os.Getenv("CRM_URL")+"/customers"
	oneeffect.Handle(w, taskType, oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t oneeffect.Task[json.RawMessage]) (json.RawMessage, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(t.Payload))
		if err != nil {
			return nil, err
		}
		request.Header.Set("Content-Type", "application/json")
		request.Header.Set("Idempotency-Key", t.IdempotencyKey)
		response, err := w.HTTPClient().Do(request)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusCreated {
			return nil, oneeffect.Permanent(fmt.Errorf("create customer: %s", response.Status))
		}
		return io.ReadAll(response.Body)
	})
	fmt.Fprintln(stdout, "ready")
	return w.Run(ctx)
}
