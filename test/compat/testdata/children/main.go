// Command children is built against both a release and the current code. Its workflow runs the YAML handler "print"
// as a child, and then "pay".
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"oneeffect"
)

func main() {
	cfg, err := oneeffect.ConfigFromArgs(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	w := oneeffect.NewWorker(cfg)
	oneeffect.HandleWorkflow(w, "parent", func(wf *oneeffect.Workflow[json.RawMessage]) (string, error) {
		for _, name := range []string{"print", "pay"} {
			if err := oneeffect.RunChildren[struct{}](wf, name, []oneeffect.Child{{Name: name, Type: name, Payload: wf.Payload}})[0].Err; err != nil {
				return "", err
			}
		}
		return "done", nil
	})
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	fmt.Println("ready")
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
