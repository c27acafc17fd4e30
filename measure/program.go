package measure

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// Settings contains the flags common to all benchmarks.
type Settings struct {
	Parts   []string
	Repeat  int
	Profile string // directory to write profiles to; "" for none
	Samples string // file to write every sample to; "" for none
	Guard   string // file of baselines that the results must not exceed; "" for none
	Limit   time.Duration
}

// Part is one benchmark: a set of result rows that are measured together.
type Part struct {
	Name    string
	Measure func(context.Context) error
}

// Parse adds the common benchmark flags to flags and parses args. names lists the benchmarks that -run can select.
// Parse returns flag.ErrHelp after printing help.
func Parse(flags *flag.FlagSet, args, names []string, stdout io.Writer) (Settings, error) {
	var s Settings
	flags.SetOutput(io.Discard) // errors are returned, not printed twice
	chosen := flags.String("run", strings.Join(names, ","), "comma-separated `names` of the benchmarks to run")
	flags.IntVar(&s.Repeat, "repeat", 5, "number of rounds per row")
	flags.StringVar(&s.Profile, "profile", "", "write client and server CPU profiles and the client's allocation profile to `directory`")
	flags.StringVar(&s.Samples, "samples", "", "write every sample to a `file`, in the format that benchstat reads")
	flags.StringVar(&s.Guard, "guard", "", "fail if a row exceeds its baseline in `file` by more than the tolerance given there")
	flags.DurationVar(&s.Limit, "limit", 40*time.Minute, "timeout for the whole run")
	err := flags.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		flags.SetOutput(stdout)
		flags.PrintDefaults()
		return s, err
	case err != nil:
		return s, fmt.Errorf("%w; -h lists the flags", err)
	case flags.NArg() > 0:
		return s, fmt.Errorf("unexpected argument %s; -h lists the flags", flags.Arg(0))
	case s.Repeat < 1:
		return s, errors.New("-repeat must be at least 1")
	}
	s.Parts = strings.Split(*chosen, ",")
	for _, name := range s.Parts {
		if !slices.Contains(names, name) {
			return s, fmt.Errorf("-run %s: want some of %s", name, strings.Join(names, ", "))
		}
	}
	return s, nil
}

// Run runs the selected benchmarks in sequence and prints the results.
func (s Settings) Run(ctx context.Context, table *Table, parts []Part, stdout, stderr io.Writer) error {
	ctx, cancel := context.WithTimeoutCause(ctx, s.Limit, fmt.Errorf("timed out after %v; increase -limit", s.Limit))
	defer cancel()
	held, err := readRecords(s.Guard) // report an invalid file before the benchmarks run
	if err != nil {
		return err
	}
	before, err := loadAverage()
	if err != nil {
		return err
	}
	for _, p := range parts {
		if !slices.Contains(s.Parts, p.Name) {
			continue
		}
		fmt.Fprintf(stderr, "bench: %s\n", p.Name)
		err := profiled(s.Profile, p.Name+"-client", func() error { return p.Measure(ctx) })
		if err != nil {
			return fmt.Errorf("%s: %w", p.Name, errors.Join(err, context.Cause(ctx)))
		}
	}
	after, err := loadAverage()
	if err != nil {
		return err
	}
	if s.Samples != "" {
		if err := table.writeSamples(s.Samples); err != nil {
			return err
		}
	}
	if err := table.print(stdout, before, after); err != nil || s.Guard == "" {
		return err
	}
	return table.guard(stdout, s.Guard, held)
}
