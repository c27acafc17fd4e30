package claim_test

import (
	"crypto/sha256"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

func TestDocument_HasTheStoredFields(t *testing.T) {
	c := held()
	c.Nonce = "91bd"
	text, err := json.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"id":"82f3","status":"IN_PROGRESS","run":1,"fence":1,"owner":"worker-1/5f3a/91","w":"91bd","leaseSeconds":300,` +
		`"taskType":"customer.create","keyed":true,"fingerprint":"sha256:asked","callStarted":false,"firstCallAt":"2026-03-01T11:00:00Z",` +
		`"starts":1,"answered":0,"released":false,"attempts":[{"fence":1,"owner":"worker-1/5f3a/91","at":"2026-03-01T11:00:00Z","end":""}],"ttl":2592000,"v":1}`
	if !sameJSON(t, text, []byte(want)) {
		t.Errorf("got  %s\nwant %s", text, want)
	}
}

func TestDocument_PreservesUnknownFields(t *testing.T) {
	for _, change := range []func(*claim.Claim){completed, failed, cancelled, released} {
		want := held(change, until(requested))
		want.Unknown = jsontext.Value(`{"later":{"charge":{"resultRef":"/c/1"}},"x":1.50}`)
		text, err := json.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		var got claim.Claim
		if err := message.Decode(text, &got); err != nil || !reflect.DeepEqual(got, *want) {
			t.Errorf("got  %+v, %v\nwant %+v", got, err, *want)
		}
	}
}

// Another writer may store null for a field that is not set.
func TestDocument_AcceptsNulls(t *testing.T) {
	var got claim.Claim
	const text = `{"id":"82f3","status":"IN_PROGRESS","run":1,"fence":1,"owner":"o","w":"w","leaseSeconds":300,"taskType":"a","keyed":true,"fingerprint":"f",` +
		`"callStarted":false,"firstCallAt":"2026-03-01T11:00:00Z","starts":1,"answered":0,"notBefore":null,"released":false,"result":null,"failure":null,"attempts":[],"ttl":2592000,"v":1}`
	if err := message.Decode([]byte(text), &got); err != nil || !got.NotBefore.IsZero() || got.Result != nil || got.Failure != nil || got.Unknown != nil {
		t.Errorf("%+v, %v", got, err)
	}
}

// The fingerprint is a hash of the task type and the payload, however the JSON is formatted (claim/C7).
func TestFingerprint_CoversTypeAndCanonicalPayload(t *testing.T) {
	want := digest("customer.create\x00" + `{"a":1,"b":[2,"x"]}`)
	for _, payload := range []string{`{"a":1,"b":[2,"x"]}`, ` { "b" : [ 2.0, "\u0078" ], "a" : 1e0 } `} {
		got, err := claim.Fingerprint("customer.create", jsontext.Value(payload))
		if err != nil || got != want {
			t.Errorf("%s: %s, %v, want %s", payload, got, err, want)
		}
	}
}

// The fingerprint distinguishes task types and payloads, so that a reused key is detected (claim/C7).
func TestFingerprint_DiffersBetweenTasks(t *testing.T) {
	seen := map[string]string{}
	for _, taskType := range []string{"a", "ab", "A"} {
		for _, payload := range []string{`null`, `{}`, `[]`, `""`, `0`, `false`, `{"a":1}`, `{"a":"1"}`, `{"A":1}`, `{"a":null}`, `[1,2]`, `[2,1]`, `9007199254740992`, `9007199254740993`, `9007199254740991`, `"9007199254740993"`} {
			f, err := claim.Fingerprint(taskType, jsontext.Value(payload))
			if err != nil {
				t.Fatal(err)
			}
			if other, taken := seen[f]; taken {
				t.Errorf("%s %s and %s share a fingerprint", taskType, payload, other)
			}
			seen[f] = taskType + " " + payload
		}
	}
}

// A payload without a canonical JSON form has no fingerprint (claim/C7).
func TestFingerprint_RejectsInvalidPayload(t *testing.T) {
	for _, payload := range []string{``, `{"a":1,"a":1}`, `1e400`, `{} {}`, "\"\xff\""} {
		if f, err := claim.Fingerprint("a", jsontext.Value(payload)); !errors.Is(err, message.ErrPoison) || f != "" || !strings.Contains(err.Error(), "payload: ") {
			t.Errorf("%q: %q, %v, want poison", payload, f, err)
		}
	}
}

func digest(canonical string) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(canonical)))
}

// A result's digest is a hash of its canonical JSON, so equal results have equal digests (claim/C2).
func TestResult_DigestCoversCanonicalForm(t *testing.T) {
	for _, test := range []struct{ name, ref, value, want string }{
		{"a reference alone", "/customers/7", "", digest(`{"ref":"/customers/7"}`)},
		{"nothing at all", "", "", digest(`{"ref":""}`)},
		{"a value", "/customers/7", `{"id":7,"name":"Ada"}`, digest(`{"ref":"/customers/7","value":{"id":7,"name":"Ada"}}`)},
		{"the same value in another spelling", "/customers/7", ` {"name":"\u0041da", "id":7.0}`, digest(`{"ref":"/customers/7","value":{"id":7,"name":"Ada"}}`)},
		{"null is a value", "", `null`, digest(`{"ref":"","value":null}`)},
		{"a reference with all that is written otherwise", "/a\"b\\c\n<\u2028é", `0`, digest("{\"ref\":\"/a\\\"b\\\\c\\n<\u2028é\",\"value\":0}")},
	} {
		t.Run(test.name, func(t *testing.T) {
			var value jsontext.Value
			if test.value != "" {
				value = jsontext.Value(test.value)
			}
			got, err := claim.NewResult(test.ref, value, "")
			if err != nil || got.Digest != test.want || got.Ref != test.ref || string(got.Value) != test.value {
				t.Errorf("%+v, %v, want digest %s", got, err, test.want)
			}
		})
	}
}

// A result stores an oversized value's digest in place of the value, whether NewResult or the handler has dropped the
// value. The digest of the whole result is then computed from the reference and that stored digest (claim/C2).
func TestResult_ReplacesOversizedValueByDigest(t *testing.T) {
	text := func(size int) string { return `"` + strings.Repeat("x", size-2) + `"` }
	most, more := text(claim.MaxValue), text(claim.MaxValue+1)
	for _, test := range []struct{ name, value, omitted, wantValue, wantOmitted, want string }{
		{"as large as is kept", most, "", most, "", digest(`{"ref":"/c/1","value":` + most + `}`)},
		{"a byte more", more, "", "", digest(more), digest(`{"omitted":"` + digest(more) + `","ref":"/c/1"}`)},
		{"the same in another spelling", " " + more, "", "", digest(more), digest(`{"omitted":"` + digest(more) + `","ref":"/c/1"}`)},
		{"left out by its caller", "", "sha256:ab", "", "sha256:ab", digest(`{"omitted":"sha256:ab","ref":"/c/1"}`)},
	} {
		t.Run(test.name, func(t *testing.T) {
			var value jsontext.Value
			if test.value != "" {
				value = jsontext.Value(test.value)
			}
			got, err := claim.NewResult("/c/1", value, test.omitted)
			if err != nil || got.Digest != test.want || string(got.Value) != test.wantValue || got.Omitted != test.wantOmitted {
				t.Errorf("digest %s of %d bytes, omitted %q, %v, want digest %s of %d bytes, omitted %q",
					got.Digest, len(got.Value), got.Omitted, err, test.want, len(test.wantValue), test.wantOmitted)
			}
		})
	}
}

func TestResult_RejectsInvalidValue(t *testing.T) {
	for _, test := range []struct{ ref, value string }{{"\xff", ""}, {"", `{`}, {"", `{"a":1,"a":2}`}, {"", `1e400`}} {
		var value jsontext.Value
		if test.value != "" {
			value = jsontext.Value(test.value)
		}
		if got, err := claim.NewResult(test.ref, value, ""); err == nil || !strings.HasPrefix(err.Error(), "hash the result: ") || !reflect.DeepEqual(got, claim.Result{}) {
			t.Errorf("%q %s: %+v, %v, want it rejected", test.ref, test.value, got, err)
		}
	}
}

// Nonces must not repeat, because a nonce proves which write was applied (claim/C9).
func TestNonce_IsUnique(t *testing.T) {
	shape := regexp.MustCompile(`^[0-9a-f]{16}$`)
	seen := map[string]bool{}
	for range 10_000 {
		n := claim.Nonce()
		if seen[n] || !shape.MatchString(n) {
			t.Fatalf("nonce %q, seen before: %t", n, seen[n])
		}
		seen[n] = true
	}
}

// A claim with 32 attempts is far below the item limit of 2 MB (constraints/H27).
func TestDocument_StaysSmall(t *testing.T) {
	c := held()
	for range 200 {
		next, v, _ := claim.Acquire(c, time.Hour, request(), strings.Repeat("w", 128), claim.Policy{Lease: 300 * time.Second, MaxStarts: 1000})
		if v.Kind != claim.Acquired {
			t.Fatal(v.Kind)
		}
		c = &next
	}
	if text, err := json.Marshal(c); err != nil || len(text) > 16<<10 {
		t.Errorf("%d bytes, %v, want at most 16 KiB", len(text), err)
	}
}
