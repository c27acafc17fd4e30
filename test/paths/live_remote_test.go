package paths

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
)

const (
	liveTTL       = time.Hour // the most that Microsoft's Service Bus emulator allows
	manageTimeout = 5 * time.Minute
)

// remote is the external Service Bus namespace and Cosmos DB account against which a live test runs. It deletes
// only resources that it created.
type remote struct {
	process.Settings // the name in Settings.Database is unique to the run, and prefixes every entity's name
	credential       azcore.TokenCredential
	manager          *servicebus.Manager
	account          *azcosmos.Client
	azAccount        []string // the Azure CLI arguments that select the account; nil with COSMOS_KEY

	sites    atomic.Int64
	creating sync.RWMutex // lets remote.remove wait for resources that are still being created
	removed  atomic.Bool
	created  sync.Map // by resource name: the function that deletes the resource
}

// newRemote configures a live run from the same environment variables as taskctl.
func newRemote(env process.Environment) (_ *remote, err error) {
	r := &remote{Settings: process.Defaults("live")}
	r.Database = "oneeffect-live-" + strings.ToLower(rand.Text()[:10])
	r.ConnectionString, r.Namespace = env.Get("SERVICEBUS_CONNECTION_STRING"), env.Get("ONEEFFECT_TASKCTL_SERVICEBUS_NAMESPACE")
	r.CosmosKey, r.Endpoint = env.Get("COSMOS_KEY"), env.Get("ONEEFFECT_TASKCTL_COSMOS_ENDPOINT")
	if r.ConnectionString+r.Namespace == "" || r.Endpoint == "" {
		return nil, errors.New("set ONEEFFECT_TASKCTL_COSMOS_ENDPOINT, and SERVICEBUS_CONNECTION_STRING or ONEEFFECT_TASKCTL_SERVICEBUS_NAMESPACE")
	}
	r.OrEmulators() // supplies the well-known key if the endpoint is an emulator
	if r.CosmosKey == "" {
		if r.azAccount, err = azAccount(env.Get("ONEEFFECT_COSMOS_ID"), r.Endpoint); err != nil {
			return nil, err
		}
	}
	if r.CosmosKey == "" || r.ConnectionString == "" {
		identity, err := process.Deps{}.Identity()
		if err != nil {
			return nil, err
		}
		r.credential = &sharedTokens{from: identity, tokens: map[string]azcore.AccessToken{}}
	}
	broker, err := r.BrokerOptions()
	if err == nil {
		r.manager, err = servicebus.Manage(broker)
	}
	if err == nil {
		r.account, err = r.openAccount()
	}
	return r, err
}

// prepare checks the right to create entities, and creates the database.
func (r *remote) prepare(ctx context.Context, lanes int) error {
	if err := r.createQueue(servicebus.Entity{Name: r.Database, MaxDelivery: 10, TTL: liveTTL}); err != nil {
		// Skip the queue's clean-up. If the queue was created despite the error, it deletes itself in five minutes.
		r.created.Delete(r.Database)
		return fmt.Errorf("%w\nThe run needs Azure Service Bus Data Owner, or a connection string with Manage, on the whole namespace", err)
	}
	return errors.Join(r.delete(r.Database), r.createDatabase(ctx, lanes))
}

// create creates an Azure resource. It first registers the resource for clean-up, because even a failed request may
// have created it.
func (r *remote) create(name string, create, remove func(context.Context) error) error {
	r.creating.RLock()
	defer r.creating.RUnlock()
	if r.removed.Load() {
		return errors.New("the run has ended")
	}
	ctx, cancel := context.WithTimeout(context.Background(), manageTimeout)
	defer cancel()
	r.created.Store(name, remove)
	return create(ctx)
}

func (r *remote) delete(name string) error {
	remove, exists := r.created.Load(name)
	if !exists {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), manageTimeout)
	defer cancel()
	if err := remove.(func(context.Context) error)(ctx); err != nil && !errors.Is(err, message.ErrNotFound) {
		return fmt.Errorf("%s may still exist: delete it yourself: %w", name, err)
	}
	r.created.Delete(name)
	return nil
}

// remove deletes what the run has created, and prevents further creations.
func (r *remote) remove() (err error) {
	r.removed.Store(true)
	r.creating.Lock()
	defer r.creating.Unlock()
	for name := range r.created.Range {
		err = errors.Join(err, r.delete(name.(string)))
	}
	return err
}

func (r *remote) createQueue(e servicebus.Entity) error {
	return r.create(e.Name,
		func(ctx context.Context) error { return r.manager.MakeQueue(ctx, e) },
		func(ctx context.Context) error { return r.manager.DeleteQueue(ctx, e.Name) })
}

// createEntities creates the queues and topics that a scenario needs, and deletes them when the test ends. p is the way
// in which the scenario uses oneeffect, such as with Go handlers on an existing queue.
func (r *remote) createEntities(t *testing.T, prefix string, p path) (err error) {
	// An error is ignored here, because r.remove tries again and reports it.
	deleteLater := func(name string) { t.Cleanup(func() { _ = r.delete(name) }) }
	for _, q := range namespace().Queues {
		if p.queue == (q.Name == existingQueue) {
			deleteLater(prefix + q.Name)
			err = errors.Join(err, r.createQueue(servicebus.Entity{
				Name: prefix + q.Name, Lock: q.LockDuration, MaxDelivery: 10, TTL: liveTTL, DeleteAfterIdle: liveTTL,
				DeadLetterExpired: q.DeadLetterExpired, DetectsDuplicates: q.DetectDuplicates, DuplicateWindow: q.DuplicateWindow,
			}))
		}
	}
	if p.queue {
		return err
	}
	for _, topic := range namespace().Topics {
		name, s := prefix+topic.Name, topic.Subscriptions[0]
		e := servicebus.Entity{Name: s.Name, Lock: s.LockDuration, MaxDelivery: 10, TTL: liveTTL, DeleteAfterIdle: liveTTL, DeadLetterExpired: s.DeadLetterExpired}
		deleteLater(name)
		err = errors.Join(err, r.create(name,
			func(ctx context.Context) error { return r.manager.MakeTopic(ctx, name, e) },
			func(ctx context.Context) error { return r.manager.DeleteTopic(ctx, name) }))
	}
	return err
}

// site prepares Azure for one scenario. It creates new queues and topics, and empties the containers that it reuses.
func (r *remote) site(t *testing.T, lane int, p path, patience time.Duration) *site {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	prefix, settings, log := fmt.Sprint(r.Database, "-", r.sites.Add(1), "-"), r.lane(lane), &fixture.Log{}
	must(r.createEntities(t, prefix, p))
	must(r.reset(t.Context(), settings))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log:\n%s", log)
		}
	})
	return &site{
		prefix: prefix, patience: patience, moment: 15 * time.Second,
		reach: func(s *process.Settings, id string) process.Deps {
			*s = settings
			s.ID = id
			return process.Deps{Credential: r.credential, Log: log.Logger(slog.LevelWarn).With("process", id)}
		},
		openBus: func() *azservicebus.Client {
			client, err := r.openBus()
			must(err)
			return client
		},
		openClaims: func() *azcosmos.ContainerClient {
			claims, err := r.account.NewContainer(r.Database, settings.Containers.Claims)
			must(err)
			return claims
		},
	}
}

func (r *remote) openBus() (*azservicebus.Client, error) {
	if r.ConnectionString != "" {
		return azservicebus.NewClientFromConnectionString(r.ConnectionString, nil)
	}
	return azservicebus.NewClient(r.Namespace, r.credential, nil)
}

// sharedTokens caches Entra ID tokens for all clients. Otherwise AzureCLICredential would run az once for each client.
type sharedTokens struct {
	from   azcore.TokenCredential
	mu     sync.Mutex
	tokens map[string]azcore.AccessToken // the cached token for each OAuth scope
}

func (c *sharedTokens) GetToken(ctx context.Context, o policy.TokenRequestOptions) (_ azcore.AccessToken, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	scope := strings.Join(o.Scopes, " ")
	if time.Until(c.tokens[scope].ExpiresOn) < 5*time.Minute {
		c.tokens[scope], err = c.from.GetToken(ctx, o)
	}
	return c.tokens[scope], err
}
