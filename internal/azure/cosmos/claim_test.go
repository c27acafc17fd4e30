package cosmos_test

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// text returns v as JSON, for comparisons and failure messages.
func text(t *testing.T, v any) string {
	t.Helper()
	b, err := json.Marshal(v, jsontext.WithIndent("  "))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
	all := []error{
		message.ErrExists, message.ErrNotFound, message.ErrConflict,
		message.ErrTransient, message.ErrUnknown, message.ErrRefused,
	}
	for _, other := range all {
		if !errors.Is(want, other) && errors.Is(err, other) {
			t.Errorf("%v is %v, and %v as well", err, want, other)
		}
	}
}

func sample(id string) claim.Claim {
	at := time.Date(2026, 11, 30, 17, 0, 0, 123456789, time.UTC)
	return claim.Claim{
		ID: id, Status: claim.StatusInProgress, Run: 1, Fence: 1, Owner: "worker-1/5f3a/77aa", Nonce: "91bd",
		LeaseSeconds: 300, TaskType: "customer.create", Fingerprint: "sha256:00",
		Starts: 1, Attempts: []claim.Attempt{{Fence: 1, Owner: "worker-1/5f3a/77aa", At: at}},
		TTL: 2592000, Version: 1,
		Journal: journal.Journal{Plan: journal.Plan{Idempotent: true}, Pending: journal.Pending{Unrecorded: 1, FirstCallAt: at}},
	}
}

// A claim is read back as it was written, and a replace requires its current ETag (claim/C1, C4).
func TestClaimStore_RoundTripAndConditionalReplace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		mine, theirs := w.db.Claims().Record("82f3"), w.db.Claims().Record("82f3")
		_, err := mine.Read(t.Context())
		wantError(t, err, message.ErrNotFound)

		first := sample("82f3")
		etag, err := mine.Create(t.Context(), first)
		if err != nil {
			t.Fatal(err)
		}
		_, err = theirs.Create(t.Context(), sample("82f3"))
		wantError(t, err, message.ErrExists)
		stored, err := theirs.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if stored.ETag != etag {
			t.Errorf("read under %s, created under %s", stored.ETag, etag)
		}
		if got, want := text(t, stored.Claim), text(t, first); got != want {
			t.Errorf("read %s\nwant %s", got, want)
		}

		second := stored.Claim
		second.Fence, second.Nonce = 2, "77e1"
		newer, err := theirs.Replace(t.Context(), second, stored.ETag)
		if err != nil {
			t.Fatal(err)
		}
		if newer == etag {
			t.Errorf("a replaced claim kept its ETag %s", etag)
		}
		first.Released = true
		_, err = mine.Replace(t.Context(), first, etag)
		wantError(t, err, message.ErrConflict)
		stored, err = mine.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got, want := text(t, stored.Claim), text(t, second); got != want || stored.ETag != newer {
			t.Errorf("after the conflict: %s under %s\nwant %s under %s", got, stored.ETag, want, newer)
		}
	})
}

func TestClaimStore_ReplaceRequiresETag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, err := w.db.Claims().Record("82f3").Replace(t.Context(), sample("82f3"), "")
		wantError(t, err, message.ErrRefused)
		w.wire.wantOperations(t, 0)
	})
}

func TestClaimStore_ReplaceOfMissingClaimIsNotFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		_, err := w.db.Claims().Record("82f3").Replace(t.Context(), sample("82f3"), `"any"`)
		wantError(t, err, message.ErrNotFound)
	})
}

// Fields that a later version has added survive a read and a write (cosmos/K6).
func TestClaimStore_PreservesUnknownFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		c := sample("82f3")
		c.Attempts = nil
		c.Unknown = jsontext.Value(`{"later":{"print":{"resultRef":"/letters/1"}}}`)
		record := w.db.Claims().Record("82f3")
		if _, err := record.Create(t.Context(), c); err != nil {
			t.Fatal(err)
		}
		stored, err := record.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got, want := string(stored.Claim.Unknown), string(c.Unknown); got != want {
			t.Errorf("unknown fields are %s, want %s", got, want)
		}
		w.wire.reset()
		stored.Claim.Nonce = "next"
		if _, err := record.Replace(t.Context(), stored.Claim, stored.ETag); err != nil {
			t.Fatal(err)
		}
		response, err := w.sdk("claims").ReadItem(t.Context(), azcosmos.NewPartitionKeyString("82f3"), "82f3", nil)
		if err != nil {
			t.Fatal(err)
		}
		var document map[string]jsontext.Value
		if err := json.Unmarshal(response.Value, &document); err != nil {
			t.Fatal(err)
		}
		for field, want := range map[string]string{
			"later": `{"print":{"resultRef":"/letters/1"}}`, "attempts": `[]`,
			"firstCallAt": `"2026-11-30T17:00:00.123456789Z"`, "notBefore": ``, "w": `"next"`,
		} {
			if got := string(document[field]); got != want {
				t.Errorf("field %s is stored as %q, want %q", field, got, want)
			}
		}
	})
}

// A claim's age comes only from the clock of Cosmos DB: the Date header minus _ts (claim/C6, cosmos/K4).
func TestClaimStore_AgeIsDateMinusTimestamp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		record := w.db.Claims().Record("82f3")
		etag, err := record.Create(t.Context(), sample("82f3"))
		if err != nil {
			t.Fatal(err)
		}
		wantAge := func(want time.Duration) {
			t.Helper()
			stored, err := record.Read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if stored.Age != want {
				t.Errorf("age is %v, want %v", stored.Age, want)
			}
		}
		wantAge(0)
		time.Sleep(90 * time.Second)
		wantAge(90 * time.Second)
		w.Hub.Jump(4 * time.Minute) // only the clock of Cosmos DB moves
		wantAge(330 * time.Second)
		if _, err := record.Replace(t.Context(), sample("82f3"), etag); err != nil {
			t.Fatal(err)
		}
		wantAge(0)
		w.Hub.Jump(-10 * time.Second)
		wantAge(-10 * time.Second)
	})
}

// Without a Date header a claim has no age, so the response is rejected (claim/C6, cosmos/K4).
func TestClaimStore_RejectsResponseWithoutDate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		if _, err := w.db.Claims().Record("82f3").Create(t.Context(), sample("82f3")); err != nil {
			t.Fatal(err)
		}
		db := w.open(func(o *cosmos.Options) { o.Transport = dateless{w.wire} })
		_, err := db.Claims().Record("82f3").Read(t.Context())
		wantError(t, err, message.ErrRefused)
	})
}

// A write whose response is lost returns ErrUnknown and is not resent (claim/C9, cosmos/K1, K2).
func TestWrite_LostResponseIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		rule := w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create", Entity: "claims"}, When: "after", Do: "hold"})
		wait := w.whileHeld(rule, control.Release{Action: "drop"})
		record := w.db.Claims().Record("82f3")
		_, err := record.Create(t.Context(), sample("82f3"))
		wait()
		wantError(t, err, message.ErrUnknown)
		w.wire.wantOperations(t, 1) // the SDK did not resend the write
		stored, err := record.Read(t.Context())
		if err != nil {
			t.Fatalf("the write was not applied: %v", err)
		}

		rule = w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "replace", Key: "82f3"}, When: "after", Do: "hold"})
		wait = w.whileHeld(rule, control.Release{Action: "answer", Status: 503})
		stored.Claim.Nonce = "renewed"
		_, err = record.Replace(t.Context(), stored.Claim, stored.ETag)
		wait()
		wantError(t, err, message.ErrUnknown)
		if stored, err = record.Read(t.Context()); err != nil || stored.Claim.Nonce != "renewed" {
			t.Errorf("w is %q and the error %v, want the write that was answered with 503", stored.Claim.Nonce, err)
		}
	})
}

// A write whose request is lost returns ErrUnknown, because it may have reached Cosmos DB (claim/C9, cosmos/K1).
func TestWrite_LostRequestIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		rule := w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create"}, When: "before", Do: "hold"})
		wait := w.whileHeld(rule, control.Release{Action: "drop"})
		record := w.db.Claims().Record("82f3")
		_, err := record.Create(t.Context(), sample("82f3"))
		wait()
		wantError(t, err, message.ErrUnknown)
		w.wire.wantOperations(t, 1)
		_, err = record.Read(t.Context())
		wantError(t, err, message.ErrNotFound)
	})
}

// An operation that gets no response returns within Options.Timeout (constraints/H5, cosmos/K3).
func TestOperation_TimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		rule := w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "claims"}, Do: "hold"})
		record := w.db.Claims().Record("82f3")
		start := time.Now()
		_, err := record.Create(t.Context(), sample("82f3"))
		wantError(t, err, message.ErrUnknown)
		if took := time.Since(start); took != 10*time.Second {
			t.Errorf("the create took %v, want its timeout of 10s", took)
		}
		if err := w.Hub.WaitPeerGone(t.Context(), rule); err != nil {
			t.Fatal(err)
		}
		if err := w.Hub.Disarm(rule); err != nil {
			t.Fatal(err)
		}
		_, err = record.Read(t.Context())
		wantError(t, err, message.ErrNotFound)
	})
}

// A throttled request is retried for as long as the operation's timeout allows (cosmos/K1).
func TestThrottling_IsRetriedUntilTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		throttled := control.Rule{
			Match: control.Match{Service: "cosmos", Entity: "claims"}, Do: "answer", Status: 429,
			RetryAfter: control.Duration(50 * time.Millisecond), Times: 12,
		}
		rule := w.Arm(throttled)
		record := w.db.Claims().Record("82f3")
		etag, err := record.Create(t.Context(), sample("82f3"))
		if err != nil {
			t.Fatalf("12 short waits exhausted the retries: %v", err)
		}
		if err := w.Hub.Disarm(rule); err != nil {
			t.Fatal(err)
		}

		w.wire.reset()
		throttled.Times = 0
		w.Arm(throttled)
		start := time.Now()
		_, err = record.Replace(t.Context(), sample("82f3"), etag)
		wantError(t, err, message.ErrTransient)
		if sent, _ := w.wire.requests(); time.Since(start) != cosmos.DefaultTimeout || len(sent) > 30 {
			t.Errorf("gave up after %v and %d requests, want the whole timeout with backoff", time.Since(start), len(sent))
		}
	})
}

// Options.Throttled is called for every 429, even if a retry then succeeds.
func TestThrottling_ReportsEveryAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		calls := 0
		db := w.open(func(o *cosmos.Options) { o.Throttled = func() { calls++ } })
		w.Arm(control.Rule{
			Match: control.Match{Service: "cosmos", Entity: "claims"}, Do: "answer", Status: 429,
			RetryAfter: control.Duration(50 * time.Millisecond), Times: 3,
		})
		if _, err := db.Claims().Record("82f3").Create(t.Context(), sample("82f3")); err != nil {
			t.Fatal(err)
		}
		if calls != 3 {
			t.Errorf("Throttled was called %d times, want 3", calls)
		}
	})
}

// If a 429 requests a wait beyond the timeout, the write returns ErrTransient, not ErrUnknown (cosmos/K1).
func TestThrottling_LongDelayIsTransient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.Arm(control.Rule{
			Match: control.Match{Service: "cosmos", Entity: "claims"}, Do: "answer", Status: 429,
			RetryAfter: control.Duration(20 * time.Second),
		})
		_, err := w.db.Claims().Record("82f3").Create(t.Context(), sample("82f3"))
		wantError(t, err, message.ErrTransient) // every request got a 429, so the write was certainly not applied
	})
}

// A request carries the session token of the last response, even if that response was an error (cosmos/K5).
func TestSession_UsesTokenOfErrorResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		first := w.db.Claims().Record("82f3")
		etag, err := first.Create(t.Context(), sample("82f3"))
		if err != nil {
			t.Fatal(err)
		}
		record := w.db.Claims().Record("82f3")
		session := func() string {
			t.Helper()
			w.wire.reset()
			if _, err := record.Read(t.Context()); err != nil {
				t.Fatal(err)
			}
			return w.wire.wantOperations(t, 1)[0].Header.Get("X-Ms-Session-Token")
		}
		_, err = record.Create(t.Context(), sample("82f3"))
		wantError(t, err, message.ErrExists)
		afterConflict := session()
		if afterConflict == "" {
			t.Error("the read after a 409 passed on no session token")
		}
		if _, err := first.Replace(t.Context(), sample("82f3"), etag); err != nil {
			t.Fatal(err)
		}
		_, err = record.Replace(t.Context(), sample("82f3"), etag)
		wantError(t, err, message.ErrConflict)
		if afterMismatch := session(); afterMismatch == "" || afterMismatch == afterConflict {
			t.Errorf("the read after a 412 passed on %q, after the 409 before it %q", afterMismatch, afterConflict)
		}
		w.wire.reset()
		if _, err := w.db.Claims().Record("82f3").Read(t.Context()); err != nil {
			t.Fatal(err)
		}
		if token := w.wire.wantOperations(t, 1)[0].Header.Get("X-Ms-Session-Token"); token != "" {
			t.Errorf("a new Record sent another one's session token %q", token)
		}
	})
}

func TestWrite_RequestsMinimalResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		if _, err := w.db.Claims().Record("82f3").Create(t.Context(), sample("82f3")); err != nil {
			t.Fatal(err)
		}
		for _, r := range w.wire.wantOperations(t, 1) {
			if got := r.Header.Get("Prefer"); got != "return=minimal" {
				t.Errorf("Prefer is %q, want return=minimal", got)
			}
			if agent := r.Header.Get("User-Agent"); len(agent) < 9 || agent[:9] != "worker-1 " {
				t.Errorf("User-Agent is %q, want the application id first", agent)
			}
		}
	})
}
