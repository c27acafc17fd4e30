package cosmos

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"

	"oneeffect/internal/azure/containerkeys"
)

// Observed is the actual configuration of a Cosmos DB account and its database.
type Observed struct {
	Differences []error  // how the containers differ from what Table requires
	Missing     []string // the default names of the containers that do not exist
	Warnings    []error  // settings that work, but cost more or limit key lengths
	// Expires has each container's default TTL. The key is the container's default name, even if another name is
	// configured. A negative value means that each item sets its own TTL. A container that is missing or has TTL turned
	// off has no entry.
	Expires     map[string]time.Duration
	Session     bool // consistency is Session or stronger
	Consistency string
	ManyWriters bool // multi-region writes are enabled
}

// Observe reads the settings of the Cosmos DB account and its containers, and reports how the containers differ
// from the required ones. It changes nothing.
func (d *Database) Observe(ctx context.Context) (Observed, error) {
	o := Observed{Expires: map[string]time.Duration{}}
	for _, want := range d.table() {
		defaultName := want.ID
		want.ID = d.options.Containers.resolve(defaultName)
		found, err := d.readContainer(ctx, want.ID)
		if err != nil {
			return Observed{}, err
		}
		if found == nil {
			o.Missing = append(o.Missing, defaultName)
		}
		if found != nil && found.DefaultTimeToLive != nil {
			o.Expires[defaultName] = time.Duration(*found.DefaultTimeToLive) * time.Second
		}
		differences, warnings := want.compare(found)
		o.Differences, o.Warnings = append(o.Differences, differences...), append(o.Warnings, warnings...)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	o.Consistency, o.Session, o.ManyWriters = d.account.Policy.Level, d.account.hasSession(), d.account.MultiWrite
	return o, nil
}

// ErrUnsuitableAccount reports an account on which a conditional write does not exclude another, or a process may not
// read its own writes.
var ErrUnsuitableAccount = errors.New("the Cosmos DB account could let an effect happen twice")

// CheckAccount returns ErrUnsuitableAccount, or nil (K13). It makes no request, so call it after Cosmos DB has responded
// to one: the SDK reads the account document before any other.
func (d *Database) CheckAccount() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	const update = "az cosmosdb update --name ACCOUNT --resource-group GROUP"
	switch level := d.account.Policy.Level; {
	case d.account.MultiWrite:
		return fmt.Errorf("%w: %s accepts writes in several regions (enableMultipleWriteLocations): use another account, or run %s --enable-multiple-write-locations false",
			ErrUnsuitableAccount, d.options.Endpoint, update)
	case level != "" && !d.account.hasSession():
		return fmt.Errorf("%w: %s has %s consistency, and a worker needs at least Session: use another account, or run %s --default-consistency-level Session",
			ErrUnsuitableAccount, d.options.Endpoint, level, update)
	}
	return nil
}

// ObserveProjection reads the configuration of a projection's container. It does not check the partition key's
// path, because only the projection's worker knows the right path.
func (d *Database) ObserveProjection(ctx context.Context, container string) (o Observed, err error) {
	found, err := d.readContainer(ctx, container)
	if err != nil || found == nil {
		return Observed{Differences: []error{fmt.Errorf("container %s: is missing", container)}}, err
	}
	o.Differences = containerkeys.Unusable(found)
	o.Warnings = shortHash(found)
	if found.DefaultTimeToLive == nil {
		o.Warnings = append(o.Warnings, fmt.Errorf("container %s: TTL is off, so no receipt expires: set the default TTL to -1", container))
	}
	return o, nil
}

// account holds the fields of the account document that Observe reports, and its regions.
type account struct {
	Policy struct {
		Level string `json:"defaultConsistencyLevel"`
	} `json:"userConsistencyPolicy"`
	MultiWrite bool       `json:"enableMultipleWriteLocations"`
	Writable   []location `json:"writableLocations"`
	Readable   []location `json:"readableLocations"`
}

func (a account) hasSession() bool {
	return slices.Contains([]string{"Strong", "BoundedStaleness", "Session"}, a.Policy.Level)
}

// saveAccount records the account's regions and consistency level from the response to the SDK's request for the
// account properties. It ignores an unreadable response, which the SDK reports itself.
func (d *Database) saveAccount(ctx context.Context, response *http.Response) {
	if response.StatusCode != http.StatusOK {
		return
	}
	var found account
	text, err := runtime.Payload(response) // leaves the body readable for the SDK
	if err != nil || json.Unmarshal(text, &found) != nil {
		return
	}
	d.followAccount(ctx, found)
}
