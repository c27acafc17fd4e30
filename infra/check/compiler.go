package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"oneeffect/infra/check/arm"
)

// bicepVersion is installed when PATH has no compiler.
const bicepVersion = "0.29.47"

var errNoCompiler = errors.New(`the Bicep compiler is missing: run "az bicep install" and add ~/.azure/bin to PATH, or install micromamba`)

// compilerCommand finds bicep on PATH, or installs it from conda-forge into the user's cache.
func compilerCommand(ctx context.Context, args ...string) (*exec.Cmd, error) {
	if path, err := exec.LookPath("bicep"); err == nil {
		return exec.CommandContext(ctx, path, args...), nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, errors.Join(errNoCompiler, err)
	}
	prefix := filepath.Join(cache, "oneeffect", "bicep-"+bicepVersion)
	installed := filepath.Join(prefix, "installed") // absent after an interrupted installation
	if _, err := os.Stat(installed); err != nil {
		if _, err := exec.LookPath("micromamba"); err != nil {
			return nil, errNoCompiler
		}
		if err := os.RemoveAll(prefix); err != nil {
			return nil, err
		}
		install := exec.CommandContext(ctx, "micromamba", "create", "--yes", "--quiet", "--prefix", prefix,
			"--override-channels", "--channel", "conda-forge", "bicep="+bicepVersion, "dotnet=8")
		if output, err := install.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("install Bicep with micromamba (or put bicep on PATH): %w\n%s", err, output)
		}
		if err := os.WriteFile(installed, nil, 0o644); err != nil {
			return nil, err
		}
	}
	command := exec.CommandContext(ctx, filepath.Join(prefix, "bin", "bicep"), args...)
	command.Env = append(os.Environ(), "CONDA_PREFIX="+prefix, "DOTNET_ROOT="+filepath.Join(prefix, "lib", "dotnet"),
		"DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1", "DOTNET_LTTNG=0")
	return command, nil
}

// compile returns a file's ARM template, or nil if it has errors, and the diagnostics.
func compile(ctx context.Context, file string) (template arm.Object, diagnostics string, err error) {
	command, err := compilerCommand(ctx, "build", "--no-restore", "--stdout", file)
	if err != nil {
		return nil, "", err
	}
	var stderr strings.Builder
	command.Stderr = &stderr
	output, err := command.Output()
	if err == nil {
		err = json.Unmarshal(output, &template)
	}
	if err != nil && !strings.Contains(stderr.String(), ") : Error ") {
		return nil, "", fmt.Errorf("compile %s: %w\n%s", file, err, &stderr)
	}
	return template, stderr.String(), nil
}
