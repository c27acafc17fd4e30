// Command conformance tests the emulators with the Azure SDKs:
//
//	azservicebus   the Service Bus Go SDK's live tests, against one namespace
//	azcosmos       the Cosmos DB Go SDK's emulator tests, each against a new account
//	second         this repository's checks with @azure/service-bus and @azure/cosmos for Node.js,
//	               which share no code with the Go SDKs
//
// The SDK tests are compiled unmodified. The files in testdata/ list the tests that must run: a missing, skipped or
// unlisted test is a failure. Skipped subtests are printed with their reason.
//
// The SDK tests use fixed ports: 5671 and 443 on one address, and 8081 and 8903 on localhost. They therefore run in
// an isolated network namespace, which requires Linux. Modules and packages are downloaded and compiled first.
//
//	go run ./emulator/conformance                       all suites, as in make conformance
//	go run ./emulator/conformance -run 'TestSender.*'   SDK tests whose full name matches
//	go run ./emulator/conformance -suite azcosmos       one suite: azservicebus, azcosmos or second
//	go run ./emulator/conformance -run X -v             also print test and emulator output
//
// Each suite's test2json events and emulator log are saved in the -results directory.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	if err != nil && !errors.Is(err, errFailed) {
		fmt.Fprintln(os.Stderr, "conformance:", err)
	}
	if err != nil {
		os.Exit(1)
	}
}

// suites lists the valid values of -suite.
var suites = []string{"azservicebus", "azcosmos", "second"}

// settings contains the command-line flags.
type settings struct {
	Run     string // regular expression for full test names; "" selects all tests
	Suite   string // "" selects all suites
	Results string
	Verbose bool
	Limit   time.Duration

	inside string // path of the file that lists what to run (see type plan); set only in the child process
}

func parse(args []string) (settings, error) {
	var s settings
	flags := flag.NewFlagSet("conformance", flag.ContinueOnError)
	flags.SetOutput(io.Discard) // errors are returned, not printed twice
	flags.StringVar(&s.Run, "run", "", "run only the SDK tests whose full name matches this regular `expression`")
	flags.StringVar(&s.Suite, "suite", "", "run one `suite`: "+strings.Join(suites, ", "))
	flags.StringVar(&s.Results, "results", ".local/conformance", "`directory` for test output, emulator logs and compiled binaries")
	flags.BoolVar(&s.Verbose, "v", false, "also print the output of passing tests")
	flags.DurationVar(&s.Limit, "limit", 9*time.Minute, "timeout for the whole run")
	flags.StringVar(&s.inside, "inside", "", "internal use: `path` of the prepared test plan")
	err := flags.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		flags.SetOutput(os.Stdout)
		flags.PrintDefaults()
		return s, err
	case err != nil:
		return s, fmt.Errorf("%w; -h lists the flags", err)
	case flags.NArg() > 0:
		return s, fmt.Errorf("unexpected argument %s; -h lists the flags", flags.Arg(0))
	case s.Suite != "" && !slices.Contains(suites, s.Suite):
		return s, fmt.Errorf("-suite %s: want one of %s", s.Suite, strings.Join(suites, ", "))
	}
	if _, err := regexp.Compile(s.Run); err != nil {
		return s, fmt.Errorf("-run: %w", err)
	}
	return s, nil
}

// wants reports whether a suite should run. The -run flag applies only to the Go SDKs' tests. If it is set, the Node.js
// suite, named "second", runs only if -suite selects it.
func (s settings) wants(suite string) bool {
	if s.Suite != "" {
		return s.Suite == suite
	}
	return suite != "second" || s.Run == ""
}

// complete reports whether every test runs. Otherwise the summary line is marked "(in part)".
func (s settings) complete() bool { return s.Run == "" && s.Suite == "" }

// errFailed means that tests failed and that the failures were already printed.
var errFailed = errors.New("some tests failed")

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	s, err := parse(args)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if s.inside == "" {
		return prepareAndEnter(ctx, s, stdout, stderr)
	}
	p, err := readPlan(s.inside)
	if err != nil {
		return err
	}
	return p.execute(ctx, stdout)
}

// prepareAndEnter downloads and compiles everything, then runs the tests in a network namespace without
// Internet access.
func prepareAndEnter(ctx context.Context, s settings, stdout, stderr io.Writer) error {
	private, err := findNamespace(ctx)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "conformance-")
	if err != nil {
		return fmt.Errorf("create temporary directory: %w", err)
	}
	defer os.RemoveAll(work)
	path, err := prepare(ctx, s, work, stderr)
	if err != nil {
		return err
	}
	return private.run(ctx, stdout, stderr, "-inside", path)
}
