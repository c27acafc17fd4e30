package drill

import (
	"fmt"

	"oneeffect/internal/taskctl/command"
	"oneeffect/test/evidence"

	"github.com/spf13/cobra"
)

func (a *app) evidenceVerify() *cobra.Command {
	var head string
	c := &cobra.Command{
		Use: "verify FILE", Short: "Check recorded evidence, offline", Args: cobra.ExactArgs(1),
		Long: `Verify a run's records.jsonl, or its directory, offline. This checks the schema, the
hash chain, the ten fields, the fixtures, and that each class matches the observations.
A run with a failed preflight is invalid.

The chain's head is compared with manifest.json and with --head. Anyone who can edit
the records can also edit the manifest, so only a separately stored head proves that
the chain was not rewritten.`,
		RunE: func(_ *cobra.Command, args []string) error {
			report, err := evidence.Verify(args[0], head)
			if err != nil {
				return command.FileError(err)
			}
			return a.printVerification(report)
		},
	}
	c.Flags().StringVar(&head, "head", "", "expected chain head, as printed by evidence run: sha256:…")
	return c
}

// printVerification prints a report, and fails if it does not pass.
func (a *app) printVerification(report evidence.Report) error {
	if err := a.printRecords(report, ""); err != nil {
		return err
	}
	probes := report.Probes()
	line := fmt.Sprintf("verify: %d records, %d of %d probes as expected, %s", len(report.Records), probes.AsExpected, probes.Of, chainState(report))
	for _, kind := range []struct {
		kind evidence.Kind
		name string
	}{{evidence.KindCell, "cells"}, {evidence.KindPreflight, "preflight verdicts"}} {
		if t := report.Count(kind.kind); t.Of > 0 {
			line += fmt.Sprintf(", %d of %d %s as expected", t.AsExpected, t.Of, kind.name)
		}
	}
	if len(report.Invalid()) > 0 {
		line += ", invalid"
	}
	a.Summarize(line)
	if report.Passes() {
		return nil
	}
	err := command.WithSummary(line, problems(report))
	if len(report.Invalid()) > 0 {
		return command.Failed(err, "do not rely on this file, and "+preflightAdvice)
	}
	return command.Failed(err, "do not rely on this file: get a new copy from its source, or rerun the probes")
}
