// Command facts prints what the code requires of a deployment. infra/check runs it, because that separate
// module does not import the product's packages.
//
//	facts                  print the required entities and containers as JSON
//	facts -horizon FILE    check the JSON settings on standard input and the handlers in FILE
//	                       against internal/wiring/constraints; print the constraints that are
//	                       violated or cannot be checked
package main

import (
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/call/yamlhandler"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/inventory"
)

func main() {
	if err := run(os.Args[1:], os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "facts:", err)
		os.Exit(1)
	}
}

func run(args []string, stdin io.Reader, stdout io.Writer) error {
	flags := flag.NewFlagSet("facts", flag.ContinueOnError)
	handlers := flags.String("horizon", "", "check settings from standard input, with the handlers of this `file`")
	if err := flags.Parse(args); err != nil {
		return err
	}
	var answer any = relied{
		Queue:         message.Tasks,
		RetryQueue:    inventory.RetryQueue,
		Subscriptions: map[string]string{message.TaskEvents: message.Orchestrator, inventory.Topic: inventory.Subscription},
		Sources: map[string]string{
			"worker": message.Tasks, "orchestrator": message.TaskEvents + "/" + message.Orchestrator, "projector": inventory.Topic + "/" + inventory.Subscription,
		},
		Containers: cosmos.Table(),
	}
	if *handlers != "" {
		settings, err := complete(stdin, *handlers)
		if err != nil {
			return err
		}
		answer = checked(settings)
	}
	return json.NewEncoder(stdout).Encode(answer)
}

// relied lists the Service Bus entities and Cosmos DB containers that the code requires.
type relied struct {
	Queue         string
	RetryQueue    string            // the projector's retry queue
	Sources       map[string]string // by service: the entity it consumes
	Subscriptions map[string]string // the name of the required subscription of each topic
	Containers    []cosmos.Container
}

// complete reads a deployment's settings, and adds the code's constants and the handlers' declarations.
func complete(from io.Reader, handlers string) (constraints.Settings, error) {
	var deployment struct {
		constraints.Settings
		Timing constraints.Timing // the worker durations that the deployment sets; Derive computes the rest
	}
	s := constraints.Defaults()
	s.Handlers = nil
	s.TaskLife = constraints.Constant("the task lifetime", execution.TaskLifetime)
	s.ExecutionID = constraints.Constant("the execution ID length", message.MaxExecutionID)
	s.MessageIDSuffix = constraints.Constant("the MessageID suffix of a retry", len(message.CopyMessageID("", rand.Text())))
	s.Orchestrator.Reconciler = constraints.Constant("the reconciler", true)
	s.Orchestrator.ReconcileBudget = constraints.Constant("a round of the reconciler", orchestrator.ReconcileTimeout)
	// A replay after notAfter is rejected, so the task lifetime also limits the age of a replayed task.
	s.Orchestrator.ReplayAge = constraints.Constant("the maximum replay age", execution.TaskLifetime)
	decoder := json.NewDecoder(from)
	decoder.DisallowUnknownFields()
	deployment.Settings = s
	if err := decoder.Decode(&deployment); err != nil {
		return s, fmt.Errorf("settings: %w", err)
	}
	s = deployment.Settings
	loaded, err := yamlhandler.LoadFile(handlers, yamlhandler.Options{Getenv: anywhere})
	if err != nil {
		return s, err
	}
	for _, h := range loaded.Handlers { // only YAML handlers: a worker validates its Go handlers when it starts
		s.Handlers = append(s.Handlers, declaredHandler(h))
	}
	s.Worker = s.Worker.WithTiming(deployment.Timing.Derive(s.Handlers))
	return s, nil
}

// anywhere returns the same URL for every environment variable in the handlers file. That is enough,
// because no configuration constraint depends on a downstream's address.
func anywhere(string) string { return "https://downstream.example" }

func declaredHandler(h *handler.Handler) constraints.Handler {
	return constraints.Handler{
		Type: h.Type, Keyed: h.Idempotent(), AtLeastOnce: h.AtLeastOnce(), DefaultAttempts: !h.Retry.Declared,
		Call: constraints.Is(h.Type+" request.timeout", h.Timeout()), Calls: constraints.Constant(h.Type+" steps", len(h.Steps)),
		KeyWindow:  constraints.Is(h.Type+" idempotency.window", h.KeyWindow()),
		Attempts:   constraints.Is(h.Type+" retry.attempts", h.Retry.Attempts),
		BackoffMax: constraints.Is(h.Type+" retry.backoff", h.Retry.BackoffMax),
		Result:     constraints.Constant("the maximum stored result size", claim.MaxValuePerStep(h)),
	}
}

// verdict lists the configuration constraints that are violated, and those that could not be checked.
type verdict struct {
	Violations []string
	Unchecked  []string
}

func checked(s constraints.Settings) verdict {
	v := verdict{Violations: []string{}, Unchecked: []string{}}
	violations, unchecked := constraints.Check(s)
	for _, found := range violations {
		v.Violations = append(v.Violations, found.Error())
	}
	for _, u := range unchecked {
		v.Unchecked = append(v.Unchecked, u.String())
	}
	return v
}
