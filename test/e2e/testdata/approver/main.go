// Command approver is a worker whose workflow waits for an approval, and returns it. A payload with "loop" waits for "stop" instead.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"log"
	"os"
	"time"

	"oneeffect"
)

type approval struct {
	Approved bool        `json:"approved"`
	Amount   json.Number `json:"amount"`
	Comment  string      `json:"comment"`
}

func main() {
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	w := oneeffect.NewWorker(cfg)
	oneeffect.HandleWorkflow(w, "refund", func(wf *oneeffect.Workflow[json.RawMessage]) (approval, error) {
		if bytes.Contains(wf.Payload, []byte(`"loop"`)) {
			return oneeffect.WaitForSignal[approval](wf, "stop", 30*time.Minute)
		}
		wf.SetProgress(wf.Payload)
		return oneeffect.WaitForSignal[approval](wf, "approval", time.Hour)
	})
	log.Fatal(w.Run(context.Background()))
}
