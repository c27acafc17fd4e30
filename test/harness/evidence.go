package harness

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/test/evidence/probe"
)

// elsewhere is the environment variable that makes "local evidence" use existing endpoints instead of new
// emulators.
const elsewhere = "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT"

// probeEntities declares the probes' topic and subscription. The subscription's lock duration is probe.Lock.
//
//go:embed evidence/servicebus.json
var probeEntities []byte

// evidence runs `local evidence run`. It starts emulators for that run unless ONEEFFECT_TASKCTL_COSMOS_ENDPOINT is
// set.
func evidence(ctx context.Context, bin string, args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("local evidence", flag.ContinueOnError)
	flags.SetOutput(stderr)
	dir := flags.String("dir", "evidence", "`directory` for evidence, with one subdirectory per run")
	entra := flags.Bool("entra", false, "connect to the emulators with TLS and a managed identity, as in Azure")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q: see local evidence -h", flags.Arg(0))
	}
	command := []string{"evidence", "run", "--dir=" + *dir}
	var environment []string
	if os.Getenv(elsewhere) == "" {
		logs, err := logFolder("")
		if err != nil {
			return err
		}
		defer os.RemoveAll(logs) // this removes only the emulators' logs; the run writes its results elsewhere
		s := &system{bin: bin, dir: logs}
		defer s.stop()
		if err := s.forProbes(ctx, *entra); err != nil {
			return err
		}
		environment = s.environment()
		for _, flag := range s.endpoints() {
			command = append(command, flagOf(flag))
		}
	}
	cmd := exec.CommandContext(ctx, filepath.Join(bin, "local"), command...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), environment...), stdout, stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets it stop its children
	cmd.WaitDelay = stopGrace
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("evidence run: %w", err)
	}
	return nil
}

// flagOf converts a service's -flag to the form --flag, and returns other arguments unchanged.
func flagOf(word string) string {
	if len(word) > 1 && word[0] == '-' && word[1] != '-' {
		return "-" + word
	}
	return word
}

// forProbes starts the emulators for `local evidence run`. If that run will use Microsoft Entra ID, it also
// creates the database with the account key. An Entra identity cannot create one, either in Azure or in the
// emulator.
func (s *system) forProbes(ctx context.Context, entra bool) error {
	entities := filepath.Join(s.dir, "servicebus.json")
	if err := os.WriteFile(entities, probeEntities, 0o600); err != nil {
		return fmt.Errorf("write the probes' entities: %w", err)
	}
	args := []string{"-amqp=127.0.0.1:0", "-cosmos=127.0.0.1:0", "-downstream=127.0.0.1:0", "-control=127.0.0.1:0", "-config=" + entities}
	if !entra {
		return s.emulator(ctx, args...)
	}
	s.authority = filepath.Join(s.dir, "ca.pem")
	if err := s.emulator(ctx, append(args, "-msi=127.0.0.1:0", "-ca-file="+s.authority)...); err != nil {
		return err
	}
	db, err := cosmos.Open(cosmos.Options{Endpoint: s.cosmosURL(), Key: cosmosKey, ApplicationID: "local", Database: probe.Database, Timeout: 5 * time.Second})
	if err != nil {
		return err
	}
	defer db.Close()
	if err := db.Setup(ctx); err != nil {
		return fmt.Errorf("create the evidence database: %w", err)
	}
	return nil
}
