package claim_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/test/fixture"
)

// A worker acquires a claim and dies. A redelivery finds the lease valid, and later expired. After
// the completion, every delivery gets the stored result.
func ExampleAcquire() {
	terms := claim.Policy{Lease: 5 * time.Minute, ChallengerMargin: 5 * time.Second, MaxStarts: 8, Retention: 30 * 24 * time.Hour}
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	req := claim.Request{
		Identity: claim.Identity{ID: "82f3", TaskType: "customer.create", Fingerprint: "sha256:…"},
		Replay:   claim.Replay{Run: 1},
		Handler:  claim.Handler{Plan: journal.Plan{Idempotent: true}, KeyWindow: journal.KeyWindow{Length: 24 * time.Hour}},
		Source:   claim.TaskQueue, NotAfter: now.Add(21 * 24 * time.Hour), Now: func() time.Time { return now },
	}

	current, v, _ := claim.Acquire(nil, 0, req, "worker-1", terms)
	fmt.Println(v.Kind, current.Owner, current.Fence)

	_, v, _ = claim.Acquire(&current, 2*time.Minute, req, "worker-2", terms)
	fmt.Println(v.Kind, v.Wait)

	current, v, _ = claim.Acquire(&current, 6*time.Minute, req, "worker-2", terms)
	fmt.Println(v.Kind, current.Owner, current.Fence)

	current.Status, current.Result = claim.StatusCompleted, &claim.Result{Ref: "/customers/7"}
	_, v, _ = claim.Acquire(&current, time.Hour, req, "worker-3", terms)
	fmt.Println(v.Kind, v.Claim.Result.Ref)
	// Output:
	// granted worker-1 1
	// busy 3m6s
	// granted worker-2 2
	// done /customers/7
}

// The fingerprint ignores how the JSON is formatted, but not its values.
func ExampleFingerprint() {
	for _, payload := range []string{`{"name":"Ada","n":1.50}`, `{ "n": 1.5, "name": "Ada" }`, `{"name":"Bob","n":1.5}`} {
		f, err := claim.Fingerprint("customer.create", []byte(payload))
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(f[:15])
	}
	_, err := claim.Fingerprint("customer.create", []byte(`{"n":1,"n":2}`))
	fmt.Println(errors.Is(err, message.ErrPoison))
	// Output:
	// sha256:7bbeb766
	// sha256:7bbeb766
	// sha256:5525211f
	// true
}

// Two processes share a database. The first completes the task and exits before publishing. The
// second gets the stored result and makes no call.
func ExampleManager() {
	f := fixture.ForExample(fixture.Options{})
	defer f.Close()
	ctx := context.Background()
	process := func(name string) *claim.Manager {
		return &claim.Manager{
			Store: f.OpenCosmos(name).Claims(), Process: name + "/" + claim.Nonce(), Timeout: 10 * time.Second,
			Policy: claim.Policy{Lease: 5 * time.Minute, OwnerMargin: 10 * time.Second, ChallengerMargin: 5 * time.Second, MaxStarts: 8, Retention: 30 * 24 * time.Hour},
		}
	}
	req := claim.Request{
		Identity: claim.Identity{ID: "82f3", TaskType: "customer.create", Fingerprint: "sha256:…"},
		Replay:   claim.Replay{Run: 1},
		Handler:  claim.Handler{Plan: journal.Plan{Idempotent: true}, KeyWindow: journal.KeyWindow{Length: 24 * time.Hour}},
		Source:   claim.TaskQueue, NotAfter: time.Now().Add(21 * 24 * time.Hour), Now: time.Now,
	}

	first := process("worker-1")
	lease, v, err := first.Acquire(ctx, req)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("worker-1:", v.Kind, "fence", v.Claim.Fence)
	result, err := claim.NewResult("/customers/7", nil, "")
	if err != nil {
		log.Fatal(err)
	}
	if _, err := lease.Complete(ctx, result); err != nil {
		log.Fatal(err)
	}
	lease.Close()

	second := process("worker-2")
	_, v, err = second.Acquire(ctx, req)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("worker-2:", v.Kind, v.Claim.Result.Ref)
	// Output:
	// worker-1: granted fence 1
	// worker-2: done /customers/7
}
