package handler

import "testing"

func TestKind_String(t *testing.T) {
	for kind, want := range map[Kind]string{0: "undecided", Applied: "applied", NotApplied: "not applied", Unknown: "unknown", Accepted: "accepted"} {
		if got := kind.String(); got != want {
			t.Errorf("kind %d is %q, want %q", kind, got, want)
		}
	}
}
