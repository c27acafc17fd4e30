package process

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
)

// Environment holds NAME=value entries, as returned by os.Environ.
type Environment []string

// Get returns the last value of a variable, or "" if it is not set.
func (e Environment) Get(name string) string {
	for i := len(e) - 1; i >= 0; i-- {
		if n, value, ok := strings.Cut(e[i], "="); ok && n == name {
			return value
		}
	}
	return ""
}

// Line returns a variable that holds a credential or an address, without a line break at its end.
func (e Environment) Line(name string) string { return TrimLine(e.Get(name)) }

// Variable returns the environment variable for a command's flag.
func Variable(process, name string) string {
	return strings.ToUpper("oneeffect_" + strings.ReplaceAll(process+"_"+name, "-", "_"))
}

// processes lists the names of the binaries. Each binary ignores the environment variables meant for the others.
var processes = []string{"worker", "orchestrator", "projector", "taskctl"}

// fromEnvironment sets each flag from its environment variable.
func fromEnvironment(flags *flag.FlagSet, env Environment) []error {
	var errs []error
	known := map[string]bool{}
	env = slices.DeleteFunc(slices.Clone(env), serviceLink.MatchString)
	flags.VisitAll(func(f *flag.Flag) {
		name := Variable(flags.Name(), f.Name)
		known[name] = true
		value := env.Get(name)
		if slices.Contains(addressFlags, f.Name) {
			value = TrimLine(value)
		}
		if value != "" {
			if err := flags.Set(f.Name, value); err != nil {
				errs = append(errs, cmp.Or(CheckLine(name, value), fmt.Errorf("%s=%q: %w", name, value, err)))
			}
		}
	})
	for _, entry := range env {
		name, _, _ := strings.Cut(entry, "=")
		if rest, ours := strings.CutPrefix(name, "ONEEFFECT_"); !ours || known[name] || slices.Contains(azdSettings, rest) {
			continue
		}
		others := slices.ContainsFunc(processes, func(p string) bool {
			return p != flags.Name() && strings.HasPrefix(name, Variable(p, ""))
		})
		if !others {
			errs = append(errs, fmt.Errorf("%s is not a known setting: a variable is named ONEEFFECT_COMMAND_FLAG (-h lists the flags), for example %s", name, Variable(flags.Name(), "log-level")))
		}
	}
	return errs
}
