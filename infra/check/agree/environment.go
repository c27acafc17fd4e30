package agree

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// known matches the environment variables that a service reads besides those for its flags: secrets, and
// settings of OpenTelemetry and the Go runtime.
var known = regexp.MustCompile(`^(SERVICEBUS_CONNECTION_STRING|COSMOS_KEY|OIDC_CLIENT_SECRET|WEBHOOK_SECRET_[A-Z_]+|GOMEMLIMIT|OTEL_[A-Z_]+)$`)

var placeholder = regexp.MustCompile(`\$\{([A-Z_]+)\}`)

// uncommented drops YAML comment lines, so that variables in examples do not count.
func uncommented(text string) string {
	var kept strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			kept.WriteString(line)
		}
	}
	return kept.String()
}

// variables checks that a service has the environment variables it needs, and none that it does not read. It
// skips the Azure targets, which TestContract_DeploymentsWork covers by starting them.
func (w *world) variables(p *process) {
	if p.target.real {
		return
	}
	file := p.target.file
	asked := map[string]bool{}
	if p.name == "worker" {
		for _, m := range placeholder.FindAllStringSubmatch(uncommented(w.tree["handlers.yaml"]), -1) {
			asked[m[1]] = true
			if p.environment[m[1]] == "" {
				w.problem(file, "%s lacks the variable %s, which handlers.yaml requires", p.name, m[1])
			}
		}
	}
	prefix := "ONEEFFECT_" + strings.ToUpper(p.name) + "_"
	for _, variable := range slices.Sorted(maps.Keys(p.environment)) {
		flag, ours := strings.CutPrefix(variable, prefix)
		flag = strings.ToLower(strings.ReplaceAll(flag, "_", "-"))
		_, has := w.code.Flags[p.name][flag]
		if ours && !has || !ours && !known.MatchString(variable) && !asked[variable] {
			w.problem(file, "%s has the unknown variable %s", p.name, variable)
		}
	}
	for _, variable := range []string{prefix + "COSMOS_ENDPOINT", "SERVICEBUS_CONNECTION_STRING", "COSMOS_KEY"} {
		if p.environment[variable] == "" {
			w.problem(file, "%s lacks the variable %s", p.name, variable)
		}
	}
}

// alike checks that each service has the same environment on Container Apps and AKS. Only the credential, the
// memory limit, the collector's address and the handling of secrets and handlers may differ.
func (w *world) alike() error {
	apps, cluster := w.targets[0], w.target(azure)
	credentials := map[*target]string{apps: "ManagedIdentityCredential", cluster: "WorkloadIdentityCredential"}
	for _, name := range Processes {
		for t, must := range credentials {
			w.same(t.file, "AZURE_TOKEN_CREDENTIALS of "+name, t.processes[name].environment["AZURE_TOKEN_CREDENTIALS"], "the platform", must)
		}
		a, k := apps.processes[name], cluster.processes[name]
		for _, variable := range slices.Sorted(maps.Keys(union(a.environment, k.environment))) {
			switch variable {
			case "AZURE_TOKEN_CREDENTIALS", "AZURE_CLIENT_ID", "GOMEMLIMIT", "OTEL_EXPORTER_OTLP_ENDPOINT", "SECRETS_DEPLOYED_AT":
				continue
			}
			if strings.HasPrefix(variable, "WEBHOOK_SECRET_") || name == "worker" && w.generated(variable) {
				continue // on AKS, deploy-aks.sh adds these variables
			}
			one, here := a.environment[variable]
			other, there := k.environment[variable]
			if here != there {
				w.problem(appsFile, "%s of %s is set on one target only (here: %v, %s: %v)", variable, name, here, azure, there)
			} else if one != other && other != "<>" {
				w.same(appsFile, variable+" of "+name, one, azure, other)
			}
		}
		if a.environment["AZURE_CLIENT_ID"] == "" {
			w.problem(appsFile, "%s needs AZURE_CLIENT_ID, because it has two identities", name)
		}
		for _, t := range w.targets {
			w.same(t.file, "the termination grace period of "+name, t.processes[name].termination.String(), appsFile, a.termination.String())
			w.same(t.file, "grace of "+name, w.lasting(t.processes[name], "grace").String(), appsFile, w.lasting(a, "grace").String())
		}
	}
	return nil
}

func union(a, b map[string]string) map[string]string {
	both := maps.Clone(a)
	maps.Copy(both, b)
	return both
}

func (w *world) target(file string) *target {
	for _, t := range w.targets {
		if t.file == file {
			return t
		}
	}
	return nil
}

// generated reports whether deploy-aks.sh adds a variable to the worker.
func (w *world) generated(variable string) bool {
	return variable == "HANDLERS_HASH" || variable == "ONEEFFECT_WORKER_HANDLERS" ||
		strings.Contains(w.tree["infra/worker.parameters.json"], `"`+variable+`":`)
}
