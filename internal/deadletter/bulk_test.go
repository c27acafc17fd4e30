package deadletter

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

func TestBulk_RemovesOnlyWhatWasApplied(t *testing.T) {
	errWrite := errors.New("write failed")
	for name, test := range map[string]struct {
		dryRun, stop     bool
		outcomes         string
		applied, removed []string
	}{
		"continues after a failure": {false, false, "[done skipped failed done]", []string{"a", "fails", "b"}, []string{"a", "b"}},
		"stops at a failure":        {false, true, "[done skipped]", []string{"a", "fails"}, []string{"a"}},
		"dry run":                   {true, true, "[done skipped done done]", nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var applied, removed []string
			results, stopped := Bulk[string]{
				DryRun: test.dryRun,
				Plan: func(item string) (func() error, error) {
					if item == "unsafe" {
						return nil, errors.New("must stay")
					}
					return func() error {
						if applied = append(applied, item); item == "fails" {
							return errWrite
						}
						return nil
					}, nil
				},
				After: func(r Result[string]) error {
					if test.stop && r.Outcome == Failed {
						return r.Err
					}
					return nil
				},
				Remove: func(done []string) { removed = done },
			}.Run([]string{"a", "unsafe", "fails", "b"})
			var outcomes []Outcome
			for _, r := range results {
				outcomes = append(outcomes, r.Outcome)
			}
			if fmt.Sprint(outcomes) != test.outcomes || !slices.Equal(applied, test.applied) || !slices.Equal(removed, test.removed) {
				t.Errorf("outcomes %v, applied %q, removed %q; want %+v", outcomes, applied, removed, test)
			}
			if want := test.stop && !test.dryRun; errors.Is(stopped, errWrite) != want {
				t.Errorf("Run returned %v, want a stop: %v", stopped, want)
			}
		})
	}
}
