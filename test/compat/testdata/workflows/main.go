// Command workflows is built against both release 0.3.0 (commit 5082a43) and the current code, so it may use only the
// API of release 0.3.0.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"oneeffect"
)

type order struct {
	Name               string
	Sleep, Wait, Patch bool
}

func main() {
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	w := oneeffect.NewWorker(cfg)
	oneeffect.HandleWorkflow(w, "flow", flow, oneeffect.WithTimeout(time.Minute), oneeffect.WithBackoff(time.Second, 2*time.Second))
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	fmt.Println("ready")
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

func flow(wf *oneeffect.Workflow[order]) (string, error) {
	day := oneeffect.Idempotent(24 * time.Hour)
	payment, err := oneeffect.RunStep(wf, "pay", day, post("pay", ""))
	if err != nil {
		return "", err
	}
	wf.Compensate("refund", day, undo("refund", payment))
	if _, err := oneeffect.RunStep(wf, "reserve", oneeffect.AtMostOnce(), post("reserve", "")); err != nil {
		return "", err
	}
	wf.Compensate("release", oneeffect.AtMostOnce(), undo("release", ""))
	// Setting the environment variable PATCH simulates deploying a new version of this function, which adds the step
	// "gift" for every task.
	if (wf.Payload.Patch || os.Getenv("PATCH") != "") && wf.Patched("gift") {
		if _, err := oneeffect.RunStep(wf, "gift", oneeffect.AtMostOnce(), post("gift", "")); err != nil {
			return "", err
		}
	}
	if wf.Payload.Sleep {
		wf.Sleep("rest", 5*time.Minute)
	}
	var approval string
	if wf.Payload.Wait {
		if approval, err = oneeffect.WaitForSignal[string](wf, "approval", time.Hour); err != nil {
			return "", err
		}
	}
	return oneeffect.RunStep(wf, "ship", day, post("ship", payment+approval))
}

// post returns a step that posts to path, and returns path as its result. The request's body includes the second
// argument, which is the result of an earlier step.
func post(path, earlier string) func(context.Context, oneeffect.Task[order]) (string, error) {
	return func(ctx context.Context, t oneeffect.Task[order]) (string, error) {
		body := fmt.Sprintf(`{"name":%q,"earlier":%q}`, t.Payload.Name, earlier)
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Getenv("API")+"/"+path, strings.NewReader(body))
		if err != nil {
			return "", err
		}
		r.Header.Set("Idempotency-Key", t.IdempotencyKey)
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		switch response.StatusCode {
		case http.StatusOK:
			return path, nil
		case http.StatusBadRequest:
			return "", oneeffect.Permanent(errors.New(response.Status))
		}
		return "", errors.New(response.Status)
	}
}

func undo(path, earlier string) func(context.Context, oneeffect.Task[order]) error {
	return func(ctx context.Context, t oneeffect.Task[order]) error {
		_, err := post(path, earlier)(ctx, t)
		return err
	}
}
