package main

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"oneeffect/infra/check/agree"
	"oneeffect/infra/check/arm"
)

// lastRelease is the commit of 0.8.0, whose deployments must upgrade in place.
const lastRelease = "ec7679ab"

// checkKept checks that a deployment of the release keeps each resource with its properties. That also finds a
// misspelt property of an API version that the compiler does not know.
func checkKept(t *testing.T, before, after []arm.Resource) {
	t.Helper()
	state := func(r arm.Resource) string {
		if scopes := convert[struct{ Scopes []string }](t, r.Body["properties"]).Scopes; scopes != nil {
			return encode(t, scopes) // an alert's condition can change, but not its target
		}
		return encode(t, []any{r.Body["properties"], r.Body["sku"], r.Body["identity"], r.Body["location"]})
	}
	added := byID(after)
	for id, old := range byID(before) {
		if now, kept := added[id]; !kept {
			t.Errorf("%s is no longer deployed", id)
		} else if state(now) != state(old) {
			t.Errorf("%s changes from\n%s to\n%s", id, state(old), state(now))
		}
		delete(added, id)
	}
	for id := range added {
		t.Errorf("%s is new", id)
	}
}

var collectorImage = regexp.MustCompile(`opentelemetry-collector-contrib:[\d.]+`)

var parameterLine = regexp.MustCompile(`(?m)^    "(\w+)": \{ "value".*\n`)

// declaredBy returns a parameters file without the parameters that a template lacks.
func declaredBy(template arm.Object, parameters string) string {
	return parameterLine.ReplaceAllStringFunc(parameters, func(line string) string {
		if declared, _ := template["parameters"].(arm.Object); declared[parameterLine.FindStringSubmatch(line)[1]] == nil {
			return ""
		}
		return line
	})
}

func TestRelease_KeepsItsResources(t *testing.T) {
	current, checkout := compiled(t), t.TempDir()
	extract := exec.CommandContext(t.Context(), "sh", "-c", `git -C ../.. archive "$0" infra | tar -x -C "$1"`, lastRelease, checkout)
	if output, err := extract.CombinedOutput(); err != nil {
		t.Fatalf("this test needs the full git history: %v\n%s", err, output)
	}
	// Other tests cover these files.
	for _, name := range []string{"bicepconfig.json", "containers.json", "workbook.json", "collector/config.yaml"} {
		must(t, os.WriteFile(filepath.Join(checkout, "infra", name), []byte(readFile(t, "../"+name)), 0o600))
	}
	// The collector is updated in place.
	apps := filepath.Join(checkout, "infra/modules/containerapps.bicep")
	image := collectorImage.FindString(readFile(t, "../modules/containerapps.bicep"))
	must(t, os.WriteFile(apps, []byte(collectorImage.ReplaceAllLiteralString(readFile(t, apps), image)), 0o600))
	released := func(name string) arm.Object { return compileFile(t, filepath.Join(checkout, "infra", name+".bicep")) }

	t.Run("project", func(t *testing.T) {
		templates := map[string]arm.Object{"main": released("init-main"), "worker": released("init-worker"), "console": released("init-console")}
		dir, old := initProject(t, "-retry-queue=retry", "-projection=stock:/sku")
		old, err := old.With("infra/main.parameters.json", "sendTo", "[]", `["invoices"]`)
		must(t, err)
		for name, template := range templates {
			file := "infra/" + name + ".parameters.json"
			old[file] = declaredBy(template, old[file])
			must(t, os.WriteFile(filepath.Join(dir, file), []byte(old[file]), 0o600))
		}
		upgraded := runOnProject(t, "upgrade", dir)
		extended, _ := upProject(t, withParameters(t, upgraded, "secondSource", "refunds", "eventsTopic", "done"), map[string]string{"ONEEFFECT_CONSOLE": "true"})
		expect(t, encode(t, extended), "--sources=customers,refunds", `SECOND_QUEUE","value":"refunds"`, `EVENTS_TOPIC","value":"done"`)
		for _, settings := range []map[string]string{
			{"ONEEFFECT_ALERT_EMAIL": "a@example.com", "ONEEFFECT_CONSOLE": "true"},
			{"ONEEFFECT_SERVICEBUS_ID": theirs("servicebus"), "ONEEFFECT_COSMOS_ID": theirs("cosmos"), "ONEEFFECT_CREATE_RETRY_QUEUE": "true", "ONEEFFECT_SUBNET_ID": "subnet"},
		} {
			env := newEnvironment(settings)
			before, err := agree.Up(old, templates, env)
			must(t, err)
			outputs := maps.Clone(env)

			deployedFirst, err := agree.Apply(upgraded, projectTemplates(t), "worker", env)
			must(t, err)
			checkKept(t, slices.DeleteFunc(slices.Clone(before), func(r arm.Resource) bool { return r.Name != "ca-worker" }), deployedFirst)

			after, err := agree.Up(upgraded, projectTemplates(t), env)
			must(t, err)
			checkKept(t, before, after)
			for name, value := range outputs {
				if env[name] != value {
					t.Errorf("%s changes from %q to %q", name, value, env[name])
				}
			}
			if allowed := downIsAllowed(t, upgraded, env); allowed != (settings["ONEEFFECT_COSMOS_ID"] == "") {
				t.Errorf("with %v, azd down is allowed: %v", settings, allowed)
			}
		}
	})

	stack := func(target string) arm.Object {
		return arm.Object{"environmentName": "trial", "location": "here", "operatorPrincipalId": "operator", "privateNetwork": true, "target": target}
	}
	for name, cases := range map[string][]arm.Object{"worker-only": {guideParameters(t)}, "main": {stack("containerapps"), stack("aks")}} {
		t.Run(name, func(t *testing.T) {
			template := released(name)
			for _, parameters := range cases {
				before, _, err := arm.Expand(template, parameters)
				must(t, err)
				after, _, err := arm.Expand(current[name], parameters)
				must(t, err)
				checkKept(t, before, after)
			}
		})
	}
}
