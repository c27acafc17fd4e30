package agree

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"oneeffect/infra/check/arm"

	"github.com/drone/envsubst"
	"sigs.k8s.io/yaml"
)

// inputs returns an azd environment with every option enabled.
func inputs() map[string]string {
	env := map[string]string{
		"AZURE_ENV_NAME": "check", "AZURE_PRINCIPAL_ID": "<operator.principalId>", "ONEEFFECT_WEBHOOK_SOURCE": "billing",
		"ONEEFFECT_NOTIFICATIONS": "true", "ONEEFFECT_DEMO": "true", "ONEEFFECT_PRIVATE_NETWORK": "true",
	}
	for _, name := range []string{
		"AZURE_LOCATION", "CRM_URL", "PRINT_URL", "ONEEFFECT_ALERT_EMAIL", "ONEEFFECT_PAGE_URL", "ONEEFFECT_WEBHOOK_SECRET",
		"ONEEFFECT_OIDC_ISSUER", "ONEEFFECT_OIDC_AUDIENCE", "ONEEFFECT_OIDC_CLIENT", "ONEEFFECT_OIDC_CLIENT_SECRET", "ONEEFFECT_OIDC_SCOPE",
	} {
		env[name] = "<" + name + ">"
	}
	return env
}

// replacements lists the azd settings that are deliberately left unset. Setting one would override a template default
// that Check has to verify.
var replacements = []string{"ONEEFFECT_COLLECTOR_IMAGE", "ONEEFFECT_OWN_IMAGE", "ONEEFFECT_MOUNT_HANDLERS", "ONEEFFECT_COSMOS_ID", "ONEEFFECT_DESTINATIONS"}

// Deploy returns the resources of a deployment to Container Apps and of one to AKS, with every option enabled.
func Deploy(tree Tree, templates map[string]arm.Object) ([]arm.Resource, error) {
	env := inputs()
	for _, m := range substitution.FindAllStringSubmatch(tree["infra/worker.parameters.json"], -1) {
		if !platformVariable.MatchString(m[1]) && m[2] == "" {
			env[m[1]] = "<" + m[1] + ">" // the user defines this variable, so use a placeholder value
		}
	}
	apps, err := Up(tree, templates, env)
	if err != nil {
		return nil, err
	}
	for name := range templates {
		for _, m := range substitution.FindAllStringSubmatch(tree["infra/"+name+".parameters.json"], -1) {
			if env[m[1]] == "" && m[2] == "" && !slices.Contains(replacements, m[1]) {
				return nil, fmt.Errorf("infra/%s.parameters.json: %s is neither an input nor an output of main.bicep", name, m[1])
			}
		}
	}
	env = inputs()
	env["ONEEFFECT_TARGET"] = "aks"
	cluster, err := Apply(tree, templates, "main", env)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(tree[azure+"/settings.env"]) {
		if name, _, ok := strings.Cut(line, "="); ok && env[name] == "" {
			return nil, fmt.Errorf("%s/settings.env: %s is neither an input nor an output of main.bicep", azure, name)
		}
	}
	return append(apps, slices.DeleteFunc(cluster, func(c arm.Resource) bool {
		return slices.ContainsFunc(apps, func(a arm.Resource) bool { return a.Type == c.Type && a.Name == c.Name })
	})...), nil
}

// Up imitates azd up: it provisions, then deploys each enabled service of azure.yaml.
func Up(tree Tree, templates map[string]arm.Object, env map[string]string) ([]arm.Resource, error) {
	var project struct {
		Services map[string]struct {
			Condition string
			Docker    struct{ Target string }
		}
	}
	if err := yaml.Unmarshal([]byte(tree["azure.yaml"]), &project); err != nil {
		return nil, fmt.Errorf("azure.yaml: %w", err)
	}
	all, err := Apply(tree, templates, "main", env)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(project.Services)) {
		service := project.Services[name]
		condition, err := substitute(cmp.Or(service.Condition, "true"), env)
		if err != nil {
			return nil, fmt.Errorf("azure.yaml: %w", err)
		}
		if condition != "true" {
			continue
		}
		env["SERVICE_"+strings.ToUpper(name)+"_IMAGE_NAME"] = "oneeffect/" + cmp.Or(service.Docker.Target, name)
		resources, err := Apply(tree, templates, name, env)
		if err != nil {
			return nil, err
		}
		all = append(all, resources...)
	}
	return all, nil
}

// Apply expands one template with its parameters file, and adds its outputs to env.
func Apply(tree Tree, templates map[string]arm.Object, name string, env map[string]string) ([]arm.Resource, error) {
	file := "infra/" + name + ".parameters.json"
	var given struct{ Parameters arm.Object }
	substituted, err := substitute(tree[file], env)
	if err := cmp.Or(err, json.Unmarshal([]byte(substituted), &given)); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for key, parameter := range given.Parameters {
		value := at(parameter, "value")
		if kind := text(templates[name], "parameters", key, "type"); name == "main" && (kind == "bool" || kind == "int") {
			if err := json.Unmarshal([]byte(text(value)), &value); err != nil {
				return nil, fmt.Errorf("%s: %s: %w", file, key, err)
			}
		}
		given.Parameters[key] = value
		if name == "main" && value == "" && at(templates[name], "parameters", key) != nil {
			delete(given.Parameters, key) // azd provision omits an empty parameter; azd deploy does not
		}
	}
	resources, outputs, err := arm.Expand(templates[name], given.Parameters)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for key, value := range outputs {
		env[key] = text(value)
	}
	return resources, nil
}

var (
	substitution     = regexp.MustCompile(`\$\{(\w+)(=[^}]*)?\}`)
	platformVariable = regexp.MustCompile(`^(AZURE|ONEEFFECT|SERVICE)_`)
)

// substitute expands ${NAME} references with the library that azd uses.
func substitute(text string, env map[string]string) (string, error) {
	return envsubst.Eval(text, func(name string) string { return env[name] })
}

// OfType returns the resources whose type ends in a segment, such as "queues".
func OfType(resources []arm.Resource, kind string) []arm.Resource {
	return slices.DeleteFunc(slices.Clone(resources), func(r arm.Resource) bool { return !strings.HasSuffix(r.Type, "/"+kind) })
}

// childName returns a resource's name without its namespace or account.
func childName(r arm.Resource) string {
	_, name, _ := strings.Cut(r.Name, "/")
	return name
}
