package devtool

import (
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// azureOptions says what a project uses of a team's Azure, instead of creating it.
type azureOptions struct {
	ResourceGroup                                              string
	ServiceBusID, CosmosID                                     string
	EnvironmentID, RegistryID, VaultID, InsightsID, IdentityID string
	Contributor                                                bool
}

func (o *azureOptions) register(flags *flag.FlagSet) {
	flags.StringVar(&o.ServiceBusID, "servicebus-id", "", "resource ID of an existing namespace that has the queue or subscription (default: create one)")
	flags.StringVar(&o.CosmosID, "cosmos-id", "", "resource ID of an existing Cosmos DB account (default: create one)")
	flags.StringVar(&o.EnvironmentID, "environment-id", "", "resource ID of an existing Container Apps environment (default: create one)")
	flags.StringVar(&o.RegistryID, "registry-id", "", "resource ID of an existing container registry (default: create one)")
	flags.StringVar(&o.VaultID, "vault-id", "", "resource ID of an existing Key Vault that uses Azure RBAC (default: create one)")
	flags.StringVar(&o.InsightsID, "insights-id", "", "resource ID of an existing Application Insights resource (default: create one)")
	flags.StringVar(&o.IdentityID, "identity-id", "", "resource ID of an existing managed identity for the worker (default: create one)")
	flags.StringVar(&o.ResourceGroup, "resource-group", "", "name of an existing resource group to deploy into (default: create one)")
	flags.BoolVar(&o.Contributor, "contributor", false, "deploy with only the role Contributor on the existing group in azd's AZURE_RESOURCE_GROUP, and print the rest for an administrator")
}

const azureName = `[\pL\pN_.()-]+`

var groupName = regexp.MustCompile(`^` + azureName + `$`)

func (o *azureOptions) validate() error {
	errs := []error{
		checkResourceID("-servicebus-id", o.ServiceBusID, "Microsoft.ServiceBus/namespaces"),
		checkResourceID("-cosmos-id", o.CosmosID, "Microsoft.DocumentDB/databaseAccounts"),
		checkResourceID("-environment-id", o.EnvironmentID, "Microsoft.App/managedEnvironments"),
		checkResourceID("-registry-id", o.RegistryID, "Microsoft.ContainerRegistry/registries"),
		checkResourceID("-vault-id", o.VaultID, "Microsoft.KeyVault/vaults"),
		checkResourceID("-insights-id", o.InsightsID, "Microsoft.Insights/components"),
		checkResourceID("-identity-id", o.IdentityID, "Microsoft.ManagedIdentity/userAssignedIdentities"),
	}
	if o.ResourceGroup != "" && !groupName.MatchString(o.ResourceGroup) {
		errs = append(errs, fmt.Errorf("-resource-group %q: use the group's name, which has only letters, digits and _ . ( ) -", o.ResourceGroup))
	}
	return errors.Join(errs...)
}

func checkResourceID(flag, id, resourceType string) error {
	form := regexp.MustCompile(`(?i)^/subscriptions/[\w-]+/resourceGroups/` + azureName + `/providers/` + regexp.QuoteMeta(resourceType) + `/` + azureName + `$`)
	if id != "" && !form.MatchString(id) {
		return fmt.Errorf("%s %q: use the form /subscriptions/ID/resourceGroups/GROUP/providers/%s/NAME", flag, id, resourceType)
	}
	return nil
}

// tag is a tag of a project's Azure resources.
type tag struct{ Name, Value string }

func (p *project) addTag(text string) error {
	name, value, found := strings.Cut(text, "=")
	if !found || name == "" || strings.ContainsAny(name, `<>%&\?/`) {
		return errors.New(`use NAME=VALUE, without < > % & \ ? or / in the name`)
	}
	if slices.ContainsFunc(p.Tags, func(other tag) bool { return strings.EqualFold(other.Name, name) }) {
		return fmt.Errorf("the tag %s is given twice: remove one", name)
	}
	p.Tags = append(p.Tags, tag{name, value})
	return nil
}

var groupResource = regexp.MustCompile(`(?s)resource group .*?\n}\n`)

// groupScoped turns main.bicep into the entry point for -contributor. A template's scope cannot be a parameter,
// and a second file would have to repeat every parameter and output. infra/check deploys the result.
func groupScoped(main []byte) []byte {
	const parameters = `@description('The code of the last request that an administrator has applied. Provisioning prints each new request.')
param accessGranted string = ''

@description('Object ID of the user or pipeline that deploys.')
param deployerPrincipalId string
`
	return []byte(strings.NewReplacer(
		"targetScope = 'subscription'", "targetScope = 'resourceGroup'",
		"'rg-${name}-${environmentName}'", "resourceGroup().name",
		"  dependsOn: [group]\n", "",
		"ownsGroup: empty(resourceGroupName)", "ownsGroup: false\n    contributor: true\n    accessGranted: accessGranted\n    deployerPrincipalId: deployerPrincipalId",
	).Replace(groupResource.ReplaceAllLiteralString(plainText(main), parameters)))
}
