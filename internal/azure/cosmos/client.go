// Package cosmos is the adapter to Azure Cosmos DB. It hides the SDK from the services
// and exposes no SDK type except credentials.
//
//	claim.Store     ──ClaimStore──▶     container "claims"
//	execution.Store ──ExecutionStore──▶ container "executions"
//	receipt.Store   ──ReceiptStore──▶   containers "inventory", "webhooks"
//
//	K1  A write returns message.ErrUnknown if any attempt may have reached Cosmos DB
//	    without a definite response, regardless of later attempts. A write that was
//	    rejected or never sent does not.
//	K2  Neither this package nor the SDK resends a write whose response was lost. The
//	    caller reads the item back and decides.
//	K3  Every operation, including its retries, finishes within Options.Timeout. So does the account
//	    discovery (the SDK's read of the account document) that the first operation waits for.
//	K4  An item's age is the Date header minus _ts, both from the same response. Without
//	    a Date header there is no age, and the response is rejected.
//	K5  Reads in a session on one key are monotonic: each request carries the session token of the last
//	    response. Error responses count too, except that of a failed read (K9). The SDK stores no tokens.
//	    A process has one session per execution and one per entity of a projection, and retains the
//	    newest 1,024 of each kind.
//	K6  System properties (_rid, _ts, …) are neither returned to callers nor written
//	    back. Fields added by later versions are preserved.
//	K7  A process may start before Cosmos DB is available. Until the account has
//	    responded once, a failed discovery is not cached, and the next operation retries
//	    it.
//	K8  Each operation has a span that follows the current semantic conventions, if the
//	    caller's provider creates one. Its metrics include the request units of all
//	    attempts, even if the trace is not sampled.
//	K9  After a read fails, its session requests a new token from the primary replica: at
//	    once after a 404/1002, otherwise before its next read. It retains the old token
//	    until it has one from the primary, so a lagging replica never serves the read.
//	K10 Any failed request starts an account discovery in the background, at most every ten seconds.
//	    Reading the change feed, or listing the executions that are marked as unsent, starts one every 30
//	    seconds. If the account names another region, later operations go there, and the change feed must
//	    be read anew. If the region is unchanged or the discovery fails, the current SDK clients stay in
//	    use.
//	K11 If Cosmos DB rejects a patch condition or the change feed, a fallback replaces it for ten
//	    minutes. The fallback uses simpler requests, and enforces the same conditions. It is switched on
//	    when it succeeds right after one rejection or one wrongly returned 412, or after three
//	    consecutive 500 or 501 responses. The fallback never repeats a write whose outcome is unknown.
//	K12 No item is written before the database is known to have the version message.Format. That version is
//	    a new database's first item, and only Upgrade changes it. A projection's writes go ahead if there is no claims
//	    container to ask, or no role to ask it.
//	K13 A worker receives nothing, and exits, if the account has several write regions or less than Session
//	    consistency when Cosmos DB first responds to it.
//
// K7 works around the SDK, which reads the account document (GET /) before its first
// request. That read can take a minute and ignores the caller's context. If it fails,
// the SDK returns the same error for five minutes. This package therefore applies a
// timeout to discovery and discards a client whose discovery failed. The first
// operation of a process, or in a new region, still ignores cancellation until
// Options.Timeout. K10 is needed because the SDK does not read the account again for five
// minutes when a region returns 503 or does not respond.
package cosmos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/tracing"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"go.opentelemetry.io/otel/metric"

	"oneeffect/internal/azure/storeclock"
	"oneeffect/internal/fleet/registry"
)

// Defaults of Options.
const (
	DefaultDatabase = "oneeffect"
	DefaultTimeout  = 10 * time.Second
)

// maxApplicationID is the length to which the SDK silently truncates an application ID.
const maxApplicationID = 24

// Options configure a Database.
type Options struct {
	Endpoint string // https://account.documents.azure.com:443/

	// Set exactly one of Key and Credential. Only a key can create databases and
	// containers: data-plane roles cannot.
	Key        string
	Credential azcore.TokenCredential

	ApplicationID string // the prefix of the User-Agent header; at most 24 characters
	Database      string // DefaultDatabase if empty
	Timeout       time.Duration

	Containers ContainerNames
	ClaimsOnly bool // a worker-only deployment: Setup and Observe ignore the other containers

	// Namespace is the Service Bus namespace of the process, or empty. Database.Fleet uses it to select the registered
	// workers of that namespace.
	Namespace string

	// Concurrency is the number of handlers or requests that use the database at once.
	// It sizes the connection pool of the default transport.
	Concurrency int

	// Throttled, if set, is called for every 429, including those that a retry hides. It
	// must not block.
	Throttled func()

	Transport policy.Transporter // if nil, the Database creates and closes its own connection pool
	Tracing   tracing.Provider
	Meter     metric.Meter // nil: no metrics
	Log       *slog.Logger
}

// Database is one database of one account. Its stores are safe for concurrent use. Close
// it after the last operation has returned.
type Database struct {
	options   Options
	sessions  sessions // session tokens, by execution ID
	callers   callerCache
	forms     forms
	clock     storeclock.Clock
	dates     dateClock
	meters    *meters
	transfers chan struct{} // a semaphore; see transferValue
	traces    bool          // tracing is enabled

	throttles      atomic.Int64                     // see Finder.Throttles
	formatChecked  atomic.Bool                      // see CheckFormat
	formatAbsent   atomic.Bool                      // see CheckFormatIfAny
	labelIndexSeen atomic.Pointer[time.Time]        // see requireLabelIndex
	lastScopes     atomic.Pointer[[]registry.Scope] // see Finder.LastScopes
	scopeReads     *sharedRead[[]registry.Scope]    // see Finder.Scopes

	mu           sync.Mutex // guards the rest; never held over I/O
	current      connections
	account      account   // the account document, as it was last read
	discoveredAt time.Time // when the last read of the account document started
	closed       bool

	life        context.Context // cancelled by Close, which stops background reads of the account document
	end         context.CancelFunc
	discoveries sync.WaitGroup
}

// Open validates the options and reports all errors together. It does no I/O.
func Open(o Options) (*Database, error) {
	o.Database = cmp.Or(o.Database, DefaultDatabase)
	o.Containers = o.Containers.WithDefaults()
	if o.Transport == nil {
		o.Transport = newPool(max(o.Concurrency, 0))
	}
	o.Timeout = cmp.Or(o.Timeout, DefaultTimeout)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	d := &Database{options: o, traces: o.Tracing.NewTracer("oneeffect/cosmos", "").Enabled()}
	d.options.Throttled = func() {
		if d.throttles.Add(1); o.Throttled != nil {
			o.Throttled()
		}
	}
	d.transfers, d.scopeReads = make(chan struct{}, maxValueTransfers), newSharedRead[[]registry.Scope]()
	errs := o.check()
	if o.Key != "" {
		_, err := azcosmos.NewKeyCredential(o.Key)
		if isConnectionString(o.Key) {
			errs = append(errs, errors.New("the key is a connection string: set COSMOS_KEY to its AccountKey value only"))
		} else if err != nil {
			errs = append(errs, errors.New("the key is not base64: copy it from the account's keys"))
		}
	}
	var err error
	if d.meters, err = newMeters(o); err != nil {
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("open the database: %w", err)
	}
	d.life, d.end = context.WithCancel(context.Background())
	return d, nil
}

func isConnectionString(s string) bool {
	s = strings.ToLower(s)
	return strings.Contains(s, "accountkey=") || strings.Contains(s, "accountendpoint=")
}

// CheckEndpoint validates an account URL. An endpoint that passes is safe to print.
// The error never quotes the value, which may contain a key.
func CheckEndpoint(endpoint string) error {
	if isConnectionString(endpoint) {
		return errors.New("the endpoint is a connection string: give its AccountEndpoint value as the endpoint, and set COSMOS_KEY to its AccountKey value")
	}
	at, err := url.Parse(endpoint)
	if err != nil || at.Scheme != "https" && at.Scheme != "http" || at.Host == "" || strings.Trim(at.Path, "/") != "" || strings.ContainsAny(endpoint, "@?#;=") {
		return errors.New("the endpoint is not an account URL: give https://host:port/ and nothing after it")
	}
	return nil
}

func (o Options) check() (errs []error) {
	errs = append(o.Containers.check(), CheckEndpoint(o.Endpoint), checkName("database", o.Database))
	if (o.Key == "") == (o.Credential == nil) {
		errs = append(errs, errors.New("give either a key or a credential"))
	}
	if len(o.ApplicationID) > maxApplicationID || strings.Contains(o.ApplicationID, " ") {
		errs = append(errs, fmt.Errorf("the application id %q is too long or contains a space: use at most %d characters", o.ApplicationID, maxApplicationID))
	}
	if o.Timeout < 0 {
		errs = append(errs, fmt.Errorf("the timeout is %v: it must be positive", o.Timeout))
	}
	return errs
}

// Claims returns the claim store.
func (d *Database) Claims() *ClaimStore { return &ClaimStore{d} }

// Executions returns the store of executions and their outbox entries.
func (d *Database) Executions() *ExecutionStore { return &ExecutionStore{d} }

// Close stops the SDK's background work and waits for it.
func (d *Database) Close() {
	d.mu.Lock()
	d.closed = true
	d.current.dropAll()
	d.mu.Unlock()
	d.end()
	d.discoveries.Wait()
	if p, ok := d.options.Transport.(pool); ok {
		p.CloseIdleConnections()
	}
}
