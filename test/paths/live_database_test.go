package paths

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/arm"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/wiring/process"
)

func (r *remote) openAccount() (*azcosmos.Client, error) {
	if r.CosmosKey == "" {
		return azcosmos.NewClient(r.Endpoint, r.credential, nil)
	}
	key, err := azcosmos.NewKeyCredential(r.CosmosKey)
	if err != nil {
		return nil, err
	}
	return azcosmos.NewClientWithKey(r.Endpoint, key, nil)
}

// lane returns the settings of lane n. Lanes run in parallel, and each runs its scenarios one after another. A
// lane's scenarios share two containers, because Azure creates containers slowly, and bills each provisioned one for
// at least an hour.
func (r *remote) lane(n int) process.Settings {
	s := r.Settings
	s.Containers = cosmos.ContainerNames{Claims: fmt.Sprint("claims-", n), Executions: fmt.Sprint("executions-", n)}
	return s
}

// laneContainers returns the definitions of a lane's claims and executions containers, with the names in s.Containers.
func laneContainers(s process.Settings) (containers []cosmos.Container) {
	names := map[string]string{"claims": s.Containers.Claims, "executions": s.Containers.Executions}
	for _, c := range cosmos.Table() {
		if c.ID = names[c.ID]; c.ID != "" {
			containers = append(containers, c)
		}
	}
	return containers
}

// createDatabase uses the account key if there is one, and otherwise the Azure CLI. Cosmos DB does not let an
// Entra ID token create a database or container (403, substatus 5300).
func (r *remote) createDatabase(ctx context.Context, lanes int) error {
	name := "database " + r.Database
	for n := range lanes {
		create, remove := func(ctx context.Context) error { return r.withStore(ctx, r.lane(n), (*cosmos.Database).Setup) }, r.deleteWithKey
		if r.azAccount != nil {
			create, remove = func(ctx context.Context) error { return r.createWithAz(ctx, n) }, r.deleteWithAz
		}
		if err := r.create(name, create, remove); err != nil {
			return err
		}
	}
	if err := r.reset(ctx, r.lane(0)); err != nil {
		return fmt.Errorf("%w\nWith Entra ID, the run needs Cosmos DB Built-in Data Contributor on the whole account", err)
	}
	return nil
}

func (r *remote) withStore(ctx context.Context, s process.Settings, use func(*cosmos.Database, context.Context) error) error {
	s.StoreLimit = time.Minute // creating a container is slow
	conns, err := s.Open(process.Deps{Credential: r.credential}, nil)
	if err != nil {
		return err
	}
	return errors.Join(use(conns.Cosmos, ctx), conns.Close(ctx, time.Minute))
}

func (r *remote) deleteWithKey(ctx context.Context) error {
	db, err := r.account.NewDatabase(r.Database)
	if err == nil {
		_, err = db.Delete(ctx, nil)
	}
	return ignoreNotFound(err)
}

func ignoreNotFound(err error) error {
	if response, ok := errors.AsType[*azcore.ResponseError](err); ok && response.StatusCode == http.StatusNotFound {
		return nil
	}
	return err
}

// reset restores a lane's two containers (s.Containers) to the state in which "taskctl setup" creates them.
func (r *remote) reset(ctx context.Context, s process.Settings) error {
	for _, c := range laneContainers(s) {
		if err := r.empty(ctx, c); err != nil {
			return fmt.Errorf("empty container %s: %w", c.ID, err)
		}
	}
	return r.withStore(ctx, s, (*cosmos.Database).CheckFormat)
}

func (r *remote) empty(ctx context.Context, c cosmos.Container) error {
	container, err := r.account.NewContainer(r.Database, c.ID)
	if err != nil {
		return err
	}
	var items [][]byte
	for pages := container.NewQueryItemsPager("SELECT * FROM c", azcosmos.NewPartitionKey(), nil); pages.More(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return err
		}
		items = append(items, page.Items...)
	}
	for _, text := range items {
		var item map[string]json.RawMessage
		var id, key string
		if err := json.Unmarshal(text, &item); err != nil {
			return err
		}
		if err := errors.Join(json.Unmarshal(item["id"], &id), json.Unmarshal(item[c.Key[1:]], &key)); err != nil {
			return err
		}
		if _, err := container.DeleteItem(ctx, azcosmos.NewPartitionKeyString(key), id, nil); ignoreNotFound(err) != nil {
			return err
		}
	}
	return nil
}

// azAccount returns the Azure CLI arguments that select a Cosmos DB account. The resource ID must match the endpoint.
func azAccount(resourceID, endpoint string) ([]string, error) {
	id, err := arm.ParseResourceID(resourceID)
	if err != nil || !strings.HasPrefix(endpoint, "https://"+strings.ToLower(id.Name)+".") {
		return nil, fmt.Errorf("an Entra ID token cannot create a database at %s: set COSMOS_KEY, or set ONEEFFECT_COSMOS_ID "+
			"to that account's resource ID and sign in to az with a role such as Cosmos DB Operator", endpoint)
	}
	return []string{"--subscription", id.SubscriptionID, "--resource-group", id.ResourceGroupName, "--account-name", id.Name}, nil
}

func (r *remote) createWithAz(ctx context.Context, lane int) error {
	if lane == 0 {
		if err := r.az(ctx, "database", "create", "--name", r.Database); err != nil {
			return err
		}
	}
	for _, c := range laneContainers(r.lane(lane)) {
		included := make([]string, len(c.Indexed))
		for i, path := range c.Indexed {
			included[i] = fmt.Sprintf(`{"path":%q}`, path)
		}
		index := `{"indexingMode":"consistent","includedPaths":[` + strings.Join(included, ",") + `],"excludedPaths":[{"path":"/*"}]}`
		err := r.az(ctx, "container", "create", "--database-name", r.Database, "--name", c.ID,
			"--partition-key-path", c.Key, "--partition-key-version", "2", fmt.Sprint("--ttl=", c.TTL), "--idx", index)
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *remote) deleteWithAz(ctx context.Context) error {
	return r.az(ctx, "database", "delete", "--name", r.Database, "--yes")
}

func (r *remote) az(ctx context.Context, args ...string) error {
	out, err := exec.CommandContext(ctx, "az", slices.Concat([]string{"cosmosdb", "sql"}, args, r.azAccount, []string{"--output", "none"})...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("az cosmosdb sql %s %s: %w: %s", args[0], args[1], err, out)
	}
	return nil
}
