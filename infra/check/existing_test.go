package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"oneeffect/infra/check/agree"
	"oneeffect/infra/check/arm"
)

// existingTypes has the type of each resource that a project can use instead of creating it, by its flag.
var existingTypes = map[string]string{
	"servicebus": "Microsoft.ServiceBus/namespaces", "cosmos": "Microsoft.DocumentDB/databaseAccounts", "environment": "Microsoft.App/managedEnvironments",
	"registry": "Microsoft.ContainerRegistry/registries", "vault": "Microsoft.KeyVault/vaults", "insights": "Microsoft.Insights/components",
	"identity": "Microsoft.ManagedIdentity/userAssignedIdentities",
}

func theirs(kind string) string { return existing + existingTypes[kind] + "/theirs-" + kind }

// everythingExisting returns the flags of a project in the group team that creates as little as it can.
func everythingExisting() []string {
	flags := strings.Fields("-queue=in -retry-queue=retry -format=cloudevents -resource-group=team")
	for kind := range existingTypes {
		flags = append(flags, "-"+kind+"-id="+theirs(kind))
	}
	return flags
}

func projectTemplates(t *testing.T) map[string]arm.Object {
	return map[string]arm.Object{"main": compiled(t)["init-main"], "worker": compiled(t)["init-worker"], "console": compiled(t)["init-console"]}
}

func compileFile(t *testing.T, file string) arm.Object {
	t.Helper()
	template, diagnostics, err := compile(t.Context(), file)
	if template == nil {
		t.Fatal(err, diagnostics)
	}
	return template
}

// upProject deploys a project, and returns its resources and its azd environment.
func upProject(t *testing.T, tree agree.Tree, settings map[string]string) ([]arm.Resource, map[string]string) {
	t.Helper()
	env := newEnvironment(settings)
	env["ONEEFFECT_ALERT_EMAIL"] = "a@example.com"
	resources, err := agree.Up(tree, projectTemplates(t), env)
	must(t, err)
	return resources, env
}

func byID(resources []arm.Resource) map[string]arm.Resource {
	all := map[string]arm.Resource{}
	for _, r := range resources {
		all[strings.ToLower(fmt.Sprintf("%s %v %s %s", r.Group, r.Body["scope"], r.Type, r.Name))] = r
	}
	return all
}

// topLevel returns the resources that have a location, and so can have tags.
func topLevel(resources []arm.Resource) []arm.Resource {
	return slices.DeleteFunc(slices.Clone(resources), func(r arm.Resource) bool { return r.Body["location"] == nil })
}

func TestProject_TagsEverythingNew(t *testing.T) {
	_, tree := initProject(t, `-tag=cost center=R&D "7"`, "-tag=owner=shop")
	for _, group := range []string{"", "team"} {
		resources, env := upProject(t, tree, map[string]string{"ONEEFFECT_RESOURCE_GROUP": group})
		for _, kind := range existingTypes {
			expect(t, encode(t, resources), `"Type":"`+kind+`"`)
		}
		if created := len(agree.OfType(resources, "resourceGroups")) > 0; created != (group == "") || downIsAllowed(t, tree, env) != created {
			t.Errorf("with the group %q, one is created: %v; only then may azd down run", group, created)
		}
		for _, r := range topLevel(resources) {
			tags := convert[map[string]string](t, r.Body["tags"])
			if tags["cost center"] != `R&D "7"` || tags["owner"] != "shop" || tags["oneeffect"] != env["ONEEFFECT_RESOURCE_TAG"] {
				t.Errorf("%s has the tags %v", r.Name, tags)
			}
		}
	}
}

func TestProject_UsesEverythingExisting(t *testing.T) {
	_, tree := initProject(t, everythingExisting()...)
	resources, env := upProject(t, tree, map[string]string{"ONEEFFECT_DATABASE": "db"})
	label, counts := env["ONEEFFECT_RESOURCE_TAG"], map[string]int{}
	for _, r := range topLevel(resources) {
		counts[path.Base(r.Type)]++
		expect(t, r.Name, "shop-trial-")
	}
	if len(counts) != 5 || counts["containerApps"] != 2 || counts["userAssignedIdentities"] != 1 {
		t.Errorf("created %v, want two apps, the scaler's identity, two kinds of alert and their action group", counts)
	}
	expect(t, app(t, resources, env["ONEEFFECT_APP_NAME"]), theirs("environment"), theirs("identity"), "<theirs-identity.clientId>", "<theirs-registry.loginServer>",
		"service.namespace="+label+`"`, "http://ca-"+label+"-otel", "!azd-service-name")
	expect(t, app(t, resources, "ca-"+label+"-otel"), theirs("environment"), "<theirs-insights.ConnectionString>")
	expect(t, env["AZURE_KEY_VAULT_ENDPOINT"]+tree["azure.yaml"], "<theirs-vault.vaultUri>", "resourceName: ${ONEEFFECT_APP_NAME}")
	for _, r := range agree.OfType(resources, "scheduledQueryRules") {
		table := "AppMetrics"
		if strings.HasPrefix(r.Name, "schedule") {
			table = "AppTraces"
		}
		expect(t, encode(t, r), "<theirs-insights.WorkspaceResourceId>", table+" | where AppRoleName == '"+label+".worker'", `!\"oneeffect.worker\"`)
	}
	if problems := agree.Undocumented(resources); len(problems) > 0 {
		t.Error(problems)
	}

	roles := map[string]string{"servicebus": "identity: receive in", "registry": "identity: pull-abac registry", "vault": "identity: read-secrets vault"}
	for _, omit := range []string{"", "servicebus", "registry, vault"} {
		resources, _ := upProject(t, tree, map[string]string{"ONEEFFECT_DATABASE": "db", "ONEEFFECT_OMIT_ROLES": omit})
		grants := agree.Grants(resources)
		for kind, grant := range roles {
			if slices.Contains(grants, grant) == strings.Contains(omit, kind) {
				t.Errorf("without %q, the role on %s is wrong: %q", omit, kind, grants)
			}
		}
		expect(t, encode(t, grants), "identity: write db/claims", "scaler: own in", "!write-secrets", `!": `)
	}
	_, err := agree.Up(tree, projectTemplates(t), newEnvironment(map[string]string{"ONEEFFECT_OMIT_ROLES": "acr"}))
	expect(t, fmt.Sprint(err), "omitRoles", "acr")
}

func TestProject_UsesEachExistingResourceAlone(t *testing.T) {
	for kind, resourceType := range existingTypes {
		_, tree := initProject(t, "-queue=in", "-format=cloudevents", "-"+kind+"-id="+theirs(kind))
		resources, env := upProject(t, tree, nil)
		expect(t, encode(t, resources), "theirs-"+kind)
		if slices.ContainsFunc(resources, func(r arm.Resource) bool { return r.Type == resourceType && !strings.HasSuffix(r.Name, "-scaler") }) {
			t.Errorf("a second %s is created", kind)
		}
		if env["ONEEFFECT_SELF_CONTAINED"] != "false" || (env["ONEEFFECT_APP_NAME"] == "ca-worker") == (kind == "environment") {
			t.Errorf("with an existing %s, the outputs are %v", kind, env)
		}
	}
}

func TestProject_IgnoresTheRegionOfAnExistingGroup(t *testing.T) {
	_, created := initProject(t, "-resource-group=team")
	edited, err := created.With("infra/main.parameters.json", `"location"`, "${AZURE_LOCATION}", "northeurope")
	must(t, err)
	for name, tree := range map[string]agree.Tree{"created": created, "edited": edited} {
		resources, env := upProject(t, tree, nil)
		for _, r := range topLevel(resources) {
			if location := r.Body["location"]; location != env["AZURE_LOCATION"] && location != "global" {
				t.Errorf("%s project: %s is in %s, want %s", name, r.Name, location, env["AZURE_LOCATION"])
			}
		}
	}
}

func TestProject_RejectsAGroupThatAzdCreated(t *testing.T) {
	_, tree := initProject(t)
	for _, test := range []struct{ group, tag, want string }{
		{"rg-mail-trial", "azd-env-name", "rg-mail-trial has the tag azd-env-name"},
		{"team", "owner", "<nil>"},
		{"", "azd-env-name", "<nil>"},
	} {
		// The tag's value is this environment's name, which another project may use too.
		tagged := "union(resourceGroup(), createObject('tags', createObject('" + test.tag + "', 'trial')))"
		var template arm.Object
		must(t, json.Unmarshal([]byte(strings.ReplaceAll(encode(t, compiled(t)["init-main"]), "resourceGroup()", tagged)), &template))
		_, err := agree.Apply(tree, map[string]arm.Object{"main": template}, "main", newEnvironment(map[string]string{"ONEEFFECT_RESOURCE_GROUP": test.group}))
		expect(t, fmt.Sprint(err), test.want)
	}
}

func TestProject_SharesNoNameInOneGroup(t *testing.T) {
	const long = "a-project-with-a-name-of-forty-letters-"
	appName := regexp.MustCompile(`^[a-z](-?[a-z0-9])+$`)
	for _, flags := range [][]string{{"-resource-group=team"}, everythingExisting()} {
		_, shop := initProject(t, flags...)
		owners := map[string]int{}
		for i, d := range [][2]string{{"shop", "prod"}, {"shop", "test"}, {"mail", "prod"}, {long + "1", "Prod_(EU).--west-1"}, {long + "2", "Prod_(EU).--west-1"}, {long + "2", "Prod_(EU).--west-2"}} {
			tree, err := shop.With("infra/main.parameters.json", `"name"`, "shop", d[0])
			must(t, err)
			resources, _ := upProject(t, tree, map[string]string{"AZURE_ENV_NAME": d[1], "ONEEFFECT_CONSOLE": "true"})
			for id, r := range byID(resources) {
				// A nested deployment's name counts too: a second one of that name would replace its outputs.
				names := strings.Split(r.Module, "/")[1:]
				if slices.ContainsFunc(names, func(name string) bool { return len(name) > 64 }) ||
					path.Base(r.Type) == "containerApps" && (len(r.Name) > 32 || !appName.MatchString(r.Name)) {
					t.Errorf("Azure rejects a name in %s/%s", r.Module, r.Name)
				}
				if r.Group != "shared" { // there, both assign the same roles to the same identity
					names = append(names, id)
				}
				for _, name := range names {
					if owner, taken := owners[name]; taken && owner != i {
						t.Errorf("deployments %d and %d share %s", owner, i, name)
					}
					owners[name] = i
				}
			}
		}
	}
}

// grantCode finds the code with which a deployer confirms that a request has been applied.
var grantCode = regexp.MustCompile(`ONEEFFECT_ACCESS_GRANTED (\w+)`)

// administer runs a request with a stand-in for az. It returns what the request deploys, and its other commands.
func administer(t *testing.T, access arm.Object, request string) (resources []arm.Resource, others string) {
	t.Helper()
	const az = `az() { if [ "$1" = resource ]; then echo workspace; else printf '%s\t' "$@"; echo; fi; }` + "\n"
	output, err := exec.CommandContext(t.Context(), "sh", "-euc", az+request).Output()
	must(t, err)
	for _, command := range []string{"deployment", "resource", "role"} {
		failing := `az() { echo "$1" >&2; [ "$1" != ` + command + " ]; }\n"
		calls, err := exec.CommandContext(t.Context(), "sh", "-c", failing+request).CombinedOutput()
		if _, later, failed := strings.Cut(string(calls), command+"\n"); failed && (later != "" || err == nil) {
			t.Errorf("the script continues after az %s fails: %q", command, calls)
		}
	}
	deployment, others, _ := strings.Cut(string(output), "\t\n")
	_, arguments, _ := strings.Cut(deployment, "infra/modules/standalone-access.bicep\t--parameters\t")
	declared, parameters := convert[map[string]struct{ Type string }](t, access["parameters"]), arm.Object{}
	for argument := range strings.SplitSeq(arguments, "\t") {
		name, text, _ := strings.Cut(argument, "=")
		var value any = text
		if declared[name].Type != "string" {
			must(t, json.Unmarshal([]byte(text), &value))
		}
		parameters[name] = value
	}
	resources, _, err = arm.Expand(access, parameters)
	must(t, err)
	return resources, others
}

func TestProject_ContributorAndAdministratorDeployWhatAnOwnerDoes(t *testing.T) {
	dir, _ := initProject(t, "-contributor")
	templates, access := compileProject(t, dir), compileFile(t, filepath.Join(dir, "infra/modules/standalone-access.bicep"))
	expect(t, fmt.Sprint(templates["main"]["$schema"]), "/deploymentTemplate.json")
	options := []string{"secondSource", "shop/billing", "secondRetryQueue", "later", "eventsTopic", "done"}
	for name, test := range map[string]struct{ flags, parameters, deployerRoles []string }{
		"new, with every option":      {nil, options, nil},
		"existing, with every option": {everythingExisting(), options, nil},
		"new":                         {[]string{"-projection=stock:/sku"}, nil, []string{"Repository Writer", "!Reader"}},
		"existing": {everythingExisting(), nil, []string{
			"Reader\t--scope\t" + theirs("servicebus"), "Reader\t--scope\t" + theirs("cosmos"), "Reader\t--scope\t" + theirs("vault"), "Reader\t--scope\t" + theirs("insights"),
			"Reader\t--scope\tworkspace", "AcrPush\t--scope\t" + theirs("registry"), "Contributor\t--scope\t" + theirs("environment"), "Operator\t--scope\t" + theirs("identity"),
		}},
	} {
		t.Run(name, func(t *testing.T) {
			create := func(flags ...string) agree.Tree {
				_, tree := initProject(t, append(flags, test.flags...)...)
				tree, err := tree.With("infra/main.parameters.json", "sendTo", "[]", `["invoices", "topics/shipped"]`)
				must(t, err)
				return withParameters(t, tree, test.parameters...)
			}
			settings := map[string]string{"ONEEFFECT_RESOURCE_GROUP": arm.TargetGroup, "ONEEFFECT_DATABASE": "db", "ONEEFFECT_CREATE_RETRY_QUEUE": "true", "ONEEFFECT_ALERT_EMAIL": "a@example.com"}
			settings["ONEEFFECT_CONSOLE"] = fmt.Sprint(test.parameters != nil)
			byOwner, _ := upProject(t, create(), settings)

			tree, env := create("-contributor"), newEnvironment(settings)
			provision := func() (resources []arm.Resource, request string) {
				resources, err := agree.Apply(tree, templates, "main", env)
				must(t, err)
				request, passed := runHook(t, tree, "postprovision", env)
				if passed != (request == "") {
					t.Errorf("the hook passes: %v, and prints %q", passed, request)
				}
				return resources, request
			}
			first, request := provision()
			expect(t, encode(t, first)+fmt.Sprint(env), "!<theirs") // nothing outside the group is read yet
			byAdministrator, commands := administer(t, access, request)
			expect(t, commands, append(test.deployerRoles, "<deployer.principalId>")...)

			env["ONEEFFECT_ACCESS_GRANTED"] = grantCode.FindStringSubmatch(request)[1]
			byContributor, err := agree.Up(tree, templates, env)
			must(t, err)
			for _, r := range slices.Concat(first, byContributor) {
				if r.Group != arm.TargetGroup || strings.HasPrefix(r.Type, "Microsoft.Authorization/") {
					t.Errorf("a contributor cannot create %s %s in %s", r.Type, r.Name, r.Group)
				}
			}
			got, want := byID(slices.Concat(byContributor, byAdministrator)), byID(byOwner)
			if !maps.EqualFunc(got, want, func(a, b arm.Resource) bool { return encode(t, a.Body) == encode(t, b.Body) }) {
				t.Errorf("deployed %q, and an owner %q", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
			}

			env["AZURE_PRINCIPAL_ID"], env["ONEEFFECT_STOP"] = "pipeline", "all"
			if _, request := provision(); request != "" {
				t.Errorf("a pipeline needs an administrator to stop the worker:\n%s", request)
			}
			tree, err = tree.With("infra/main.parameters.json", "sendTo", "invoices", "refunds")
			must(t, err)
			_, request = provision()
			expect(t, request, "refunds")

			host := env["ONEEFFECT_SERVICEBUS_HOST"]
			env["ONEEFFECT_ACCESS_GRANTED"] = ""
			if provision(); env["ONEEFFECT_SERVICEBUS_HOST"] != host {
				t.Errorf("a new request loses the host %s, which keeps the messaging units", host)
			}
		})
	}
}
