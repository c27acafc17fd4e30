package cosmos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/containerkeys"
	"oneeffect/internal/message"
)

// executionRetention is how long an execution is retained after its last write.
const executionRetention = 90 * 24 * time.Hour

// perItem enables TTL without a default, so each item sets its own.
const perItem int32 = -1

// Index paths that the code refers to.
const (
	pathStatus   = "/status/?"
	pathTaskType = "/taskType/?"
	pathConsumer = "/origin/consumer/?"
	pathWaiting  = "/waiting/reason/?"
	pathLabels   = "/labels/*"
	pathETag     = `/"_etag"/?`
)

// Container is the required configuration of a container.
type Container struct {
	ID      string
	Key     string   // path of the partition key
	TTL     int32    // seconds, or perItem
	Indexed []string // the paths that queries use; indexing others would only make writes cost more

	// IndexBenefit is appended to the warning about a different indexing policy. It names what the recommended policy
	// improves in addition to cost.
	IndexBenefit string
}

// Table lists the required containers. Setup creates them if it has an account key. Otherwise the deployment
// templates in infra/ must create them.
func Table() []Container {
	return []Container{
		{
			ID: containerClaims, Key: "/id", TTL: perItem,
			Indexed:      []string{pathStatus, "/notBefore/?", pathWaiting, pathTaskType, pathConsumer, "/origin/key/?", pathChildName, pathLabels},
			IndexBenefit: ", and the searches for overdue tasks, waiting tasks, a type or a key then need not read other claims, which can leave them incomplete; without /labels/*, a search by label fails",
		},
		{
			ID: containerExecutions, Key: "/executionId", TTL: int32(executionRetention / time.Second),
			Indexed:      []string{"/executionId/?", "/kind/?", "/status/?", "/type/?", "/createdAt/?", "/idleUntil/?", "/runAt/?", "/unsentRun/?"},
			IndexBenefit: ", and the reconciler then need not read every waiting or scheduled execution in every round",
		},
		{ID: containerInventory, Key: "/sku", TTL: perItem},
		{ID: containerWebhooks, Key: "/resource", TTL: perItem},
	}
}

// Containers returns the names of the containers that Table lists, in the same order.
func Containers() []string {
	var names []string
	for _, c := range Table() {
		names = append(names, c.ID)
	}
	return names
}

// table returns the definitions of the containers that this deployment uses, under their default names.
func (d *Database) table() []Container {
	return slices.DeleteFunc(Table(), func(c Container) bool { return d.options.ClaimsOnly && c.ID != containerClaims })
}

// Containers returns the configured names of the Cosmos DB containers that this deployment uses.
func (d *Database) Containers() []string {
	var names []string
	for _, c := range d.table() {
		names = append(names, d.options.Containers.resolve(c.ID))
	}
	return names
}

// ErrDiffers reports that the database's containers differ from the required definitions in Table.
var ErrDiffers = errors.New("the database configuration differs from the required one")

// Setup creates missing containers if it has an account key, and then compares all containers with their required
// definitions (Table). ErrDiffers lists every difference; existing containers are not changed. Setup then calls
// CheckFormat.
func (d *Database) Setup(ctx context.Context) error {
	if d.options.Key != "" {
		if err := d.create(ctx); err != nil {
			return err
		}
	}
	o, err := d.Observe(ctx)
	if err != nil {
		return err
	}
	if len(o.Differences) > 0 {
		return fmt.Errorf("%w:\n%w", ErrDiffers, errors.Join(o.Differences...))
	}
	return d.CheckFormat(ctx)
}

func (d *Database) create(ctx context.Context) error {
	err := d.do(ctx, &operation{name: "create database " + d.options.Database, write: true, create: true},
		func(ctx context.Context, c *connection) error {
			_, err := c.client.CreateDatabase(ctx, azcosmos.DatabaseProperties{ID: d.options.Database}, nil)
			return err
		})
	if err != nil && !errors.Is(err, message.ErrExists) {
		return err
	}
	for _, want := range d.table() {
		want.ID = d.options.Containers.resolve(want.ID)
		if err := d.createContainer(ctx, want); err != nil {
			return err
		}
	}
	return nil
}

// createContainer creates a container unless it exists.
func (d *Database) createContainer(ctx context.Context, want Container) error {
	err := d.do(ctx, &operation{name: "create container " + want.ID, write: true, create: true}, func(ctx context.Context, c *connection) error {
		database, err := c.client.NewDatabase(d.options.Database)
		if err == nil {
			_, err = database.CreateContainer(ctx, want.properties(), nil)
		}
		return err
	})
	return ignore(message.ErrExists, err)
}

func (c Container) properties() azcosmos.ContainerProperties {
	p := azcosmos.ContainerProperties{
		ID: c.ID,
		PartitionKeyDefinition: azcosmos.PartitionKeyDefinition{
			Kind: azcosmos.PartitionKeyKindHash, Paths: []string{c.Key}, Version: 2,
		},
		DefaultTimeToLive: &c.TTL,
		IndexingPolicy: &azcosmos.IndexingPolicy{
			// The indexing mode cannot be None, because TTL needs the index of _ts.
			Automatic: true, IndexingMode: azcosmos.IndexingModeConsistent,
			ExcludedPaths: []azcosmos.ExcludedPath{{Path: "/*"}},
		},
	}
	for _, path := range c.Indexed {
		p.IndexingPolicy.IncludedPaths = append(p.IndexingPolicy.IncludedPaths, azcosmos.IncludedPath{Path: path})
	}
	return p
}

// readContainer returns a container's properties, or nil if it does not exist.
func (d *Database) readContainer(ctx context.Context, name string) (*azcosmos.ContainerProperties, error) {
	var found *azcosmos.ContainerProperties
	err := d.onContainer(ctx, &operation{name: "read container " + name}, name,
		func(ctx context.Context, items *azcosmos.ContainerClient) error {
			response, err := items.Read(ctx, nil)
			found = response.ContainerProperties
			return err
		})
	switch {
	case errors.Is(err, message.ErrNotFound) || errors.Is(err, ErrNoContainer):
		return nil, nil
	case err == nil && found == nil:
		return nil, fmt.Errorf("read container %s: %w: the response has no properties", name, message.ErrRefused)
	}
	return found, err
}

const changeIndex = "deploy the templates again, or edit the policy in Data Explorer or with az cosmosdb sql container update --idx; the container stays available"

// compare lists how the existing container differs from c. found is nil if the container is missing. Indexed paths
// never affect a guarantee, so a difference in them is only a warning.
func (c Container) compare(found *azcosmos.ContainerProperties) (differences, warnings []error) {
	if found == nil {
		return []error{fmt.Errorf("container %s: is missing", c.ID)}, nil
	}
	require := func(what, is, must string) {
		if is != must {
			differences = append(differences, fmt.Errorf("container %s: %s is %s, it must be %s", c.ID, what, is, must))
		}
	}
	require("partition key", list(found.PartitionKeyDefinition.Paths), list([]string{c.Key}))
	differences = append(differences, containerkeys.Unusable(found)...)
	warnings = shortHash(found)
	require("default TTL", ttlText(found.DefaultTimeToLive), ttlText(&c.TTL))
	if p := found.IndexingPolicy; p != nil && p.IndexingMode != "" {
		require("indexing mode", strings.ToLower(string(p.IndexingMode)), "consistent")
	}
	if is, best := indexingText(found.IndexingPolicy), indexingText(c.properties().IndexingPolicy); is != best {
		warnings = append(warnings, fmt.Errorf("container %s: the index policy %s; requests cost fewer RU if it %s%s: %s", c.ID, is, best, c.IndexBenefit, changeIndex))
	}
	return differences, warnings
}

func list(paths []string) string {
	if len(paths) == 0 {
		return "none"
	}
	return strings.Join(slices.Sorted(slices.Values(paths)), " ")
}

func ttlText(seconds *int32) string {
	switch {
	case seconds == nil:
		return "off"
	case *seconds == perItem:
		return "on with no default (-1)"
	}
	return fmt.Sprintf("%d seconds", *seconds)
}

// indexes reports whether a container's policy names the path, or includes every path and excludes no part of this one.
// c may be nil.
func indexes(c *azcosmos.ContainerProperties, path string) bool {
	if c == nil || c.IndexingPolicy == nil {
		return false
	}
	stem := func(path string) string { return strings.TrimRight(strings.ReplaceAll(path, `"`, ""), "*?") }
	excludes := slices.ContainsFunc(c.IndexingPolicy.ExcludedPaths, func(p azcosmos.ExcludedPath) bool {
		return strings.HasPrefix(stem(path), stem(p.Path)) || strings.HasPrefix(stem(p.Path), stem(path))
	})
	return slices.ContainsFunc(c.IndexingPolicy.IncludedPaths, func(p azcosmos.IncludedPath) bool { return p.Path == path || p.Path == "/*" && !excludes })
}

// indexingText describes a policy so that equal policies have equal text. It omits the
// exclusion of _etag, which Cosmos DB adds to every policy.
func indexingText(p *azcosmos.IndexingPolicy) string {
	if p == nil {
		return "is not reported"
	}
	var included, excluded []string
	for _, path := range p.IncludedPaths {
		included = append(included, path.Path)
	}
	for _, path := range p.ExcludedPaths {
		if path.Path != pathETag {
			excluded = append(excluded, path.Path)
		}
	}
	return fmt.Sprintf("includes %s and excludes %s", list(included), list(excluded))
}
