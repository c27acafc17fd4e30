package command

import "testing"

func TestAligned_IgnoresColourCodes(t *testing.T) {
	got := aligned([][]string{{"A", "STATE", "B"}, {"1", "\x1b[32mCOMPLETED\x1b[0m", "x"}, {"22", "FAILED", ""}})
	want := "A   STATE      B\n1   \x1b[32mCOMPLETED\x1b[0m  x\n22  FAILED\n"
	if got != want {
		t.Errorf("%q\nwant\n%q", got, want)
	}
}
