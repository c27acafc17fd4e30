package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"oneeffect/infra/check/agree"
)

// copied copies the repository's files to a temporary directory, which a test may modify. It returns a report
// whose checks run on that copy.
func copied(t *testing.T) *report {
	t.Helper()
	source, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	tree, err := agree.Read(source)
	if err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	for name, content := range tree {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return &report{root: root, cache: filepath.Join(source, ".local", "infra"), files: map[string]bool{}}
}

// exchange replaces the first occurrence of a text in a file of the copied repository. It fails the test if the text
// is missing.
func (r *report) exchange(t *testing.T, name, old, new string) {
	t.Helper()
	path := filepath.Join(r.root, name)
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(content), old) {
		t.Fatalf("%s has no %q", name, old)
	}
	if err := os.WriteFile(path, []byte(strings.Replace(string(content), old, new, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestCheck_DetectsErrorInEachFileType(t *testing.T) {
	type part func(*report, context.Context, io.Writer) error
	for name, test := range map[string]struct {
		check          part
		file, old, new string
		want           string
	}{
		"a field that no manifest has":       {(*report).manifests, "infra/k8s/base/worker.yaml", "serviceAccountName:", "serviceAcountName:", "serviceAcountName"},
		"a field of another type":            {(*report).manifests, "infra/k8s/base/worker.yaml", "periodSeconds: 2", "periodSeconds: two", "want integer"},
		"a field that must be there":         {(*report).manifests, "infra/k8s/base/worker.yaml", "  selector:\n    matchLabels:\n      app.kubernetes.io/name: worker\n  strategy", "  strategy", "selector"},
		"a provider that KEDA does not know": {(*report).manifests, "infra/k8s/overlays/azure/scaling.yaml", "azure-workload", "azure-workloads", "provider"},
		"a field that KEDA does not know":    {(*report).manifests, "infra/k8s/overlays/azure/scaling.yaml", "minReplicaCount", "minReplicas", "minReplicas"},
		"an overlay that does not render":    {(*report).manifests, "infra/k8s/overlays/emulator/kustomization.yaml", "- path: worker.yaml", "- path: workers.yaml", "kustomize"},
		"an instruction that none is":        {(*report).dockerfile, "Dockerfile", "\nCOPY . .", "\nCOPYY . .", "unknown instruction"},
		"a relative work folder":             {(*report).dockerfile, "Dockerfile", "WORKDIR /app", "WORKDIR app", "WorkdirRelativePath"},
		"a secret in an image":               {(*report).dockerfile, "Dockerfile", "USER 65532:65532", "ENV COSMOS_KEY=abc", "SecretsUsedInArgOrEnv"},
		"a key that compose does not know":   {(*report).compose, "infra/compose.yaml", "stop_grace_period", "stop_grace", "stop_grace"},
		"a service that is not there":        {(*report).compose, "infra/compose.yaml", "[servicebus, cosmos]", "[servicebus, cosmos-db]", "cosmos-db"},
		"the emulators' file":                {(*report).compose, "emulator/compose.yaml", "    image:", "    imagine:", "imagine"},
		"a context that no workflow has":     {(*report).workflows, ".github/workflows/ci.yml", "${{ github.ref }}", "${{ githop.ref }}", "githop"},
		"a key that no workflow has":         {(*report).workflows, ".github/workflows/ci.yml", "timeout-minutes", "timeout-minute", "timeout-minute"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := copied(t)
			if err := test.check(r, t.Context(), io.Discard); err != nil || len(r.problems) > 0 {
				t.Fatalf("before it is broken: %v %v", err, r.problems)
			}
			r.exchange(t, test.file, test.old, test.new)
			if err := test.check(r, t.Context(), io.Discard); err != nil {
				t.Fatal(err)
			}
			for _, p := range r.problems {
				if strings.Contains(p.Text, test.want) {
					return
				}
			}
			t.Errorf("not caught: %v, want one about %q", r.problems, test.want)
		})
	}
}

// If shellcheck is not installed, the output reports that its check was skipped.
func TestCheck_ReportsMissingShellcheck(t *testing.T) {
	r := copied(t)
	t.Setenv("PATH", t.TempDir())
	var out strings.Builder
	if err := r.workflows(t.Context(), &out); err != nil || !strings.Contains(out.String(), "shellcheck: NOT CHECKED") {
		t.Errorf("without shellcheck: %v, %q", err, out.String())
	}
}
