package auth

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/core/backoff"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"
)

const (
	refreshInterval = time.Hour
	maxKeyAge       = 24 * time.Hour   // cached keys are used this long while refreshes fail
	minRefreshGap   = 10 * time.Second // for this long after a refresh, a token with an unknown key triggers no new one
	fetchTimeout    = 10 * time.Second // limits fetching the discovery document and the keys together
	maxWaiting      = 256              // the most requests that may wait for a refresh
	maxDocument     = 1 << 20          // the largest accepted response from the issuer, in bytes
	maxKeys         = 64
)

var refreshBackoff = backoff.Policy{Min: time.Second, Max: time.Minute}

// keyCache holds the issuer's signing keys. One goroutine refreshes them: hourly, sooner after
// a failure, and on demand.
//
// oidc.RemoteKeySet is not used, because it fetches the keys for every forged token and never
// expires them.
type keyCache struct {
	issuer    string
	client    *http.Client
	log       *slog.Logger
	requested chan struct{} // requests a refresh; capacity one
	stopped   chan struct{} // closed when run returns

	mu        sync.Mutex
	endpoint  oauth2.Endpoint // the issuer's sign-in URLs, from its latest discovery document
	set       keySet          // nil until the first successful refresh
	fetchedAt time.Time       // when set was fetched
	triedAt   time.Time       // when the last refresh finished or failed
	failed    bool            // the last refresh failed
	refreshed chan struct{}   // closed when the current or next refresh finishes
	waiting   int
}

func newKeyCache(issuer string, transport http.RoundTripper, log *slog.Logger) *keyCache {
	return &keyCache{
		issuer: issuer, log: log,
		client: &http.Client{
			Transport: limitedTransport{transport},
			CheckRedirect: func(*http.Request, []*http.Request) error {
				return errors.New("the issuer responded with a redirect, which is not followed: set -oidc-issuer to the final URL")
			},
		},
		requested: make(chan struct{}, 1), stopped: make(chan struct{}), refreshed: make(chan struct{}),
	}
}

// ready reports whether usable keys are cached.
func (k *keyCache) ready() bool {
	set, _ := k.current()
	return set != nil
}

// current returns the issuer's cached signing keys unless they are too old, and whether the last refresh failed.
func (k *keyCache) current() (keySet, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.fetchedAt) > maxKeyAge {
		return nil, k.failed
	}
	return k.set, k.failed
}

// verify checks a token's signature. If no cached key matches, verify fetches the keys again, because the issuer
// may have rotated them. If that fetch fails, the token's validity is unknown.
func (k *keyCache) verify(ctx context.Context, jwt string) ([]byte, error) {
	set, _ := k.current()
	if set == nil {
		return nil, errNoKeys
	}
	claims, err := set.verify(ctx, jwt)
	if err == nil {
		return claims, nil
	}
	if err := k.awaitRefresh(ctx); err != nil {
		return nil, err
	}
	set, failed := k.current()
	if set == nil {
		return nil, errNoKeys
	}
	claims, err = set.verify(ctx, jwt)
	if err != nil && failed {
		return nil, errNoKeys
	}
	return claims, err
}

// awaitRefresh fetches the issuer's signing keys again and waits for them, unless a fetch finished very recently.
func (k *keyCache) awaitRefresh(ctx context.Context) error {
	k.mu.Lock()
	if time.Since(k.triedAt) < minRefreshGap {
		k.mu.Unlock()
		return nil
	}
	if k.waiting >= maxWaiting {
		k.mu.Unlock()
		return errNoKeys
	}
	k.waiting++
	next := k.refreshed
	k.mu.Unlock()
	defer func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.waiting--
	}()
	select {
	case k.requested <- struct{}{}:
	default: // a refresh has already been requested
	}
	select {
	case <-next:
		return nil
	case <-k.stopped:
	case <-ctx.Done():
	}
	return errNoKeys
}

// run refreshes the token issuer's signing keys until ctx is cancelled.
func (k *keyCache) run(ctx context.Context) {
	defer close(k.stopped)
	failures := 0
	for {
		started := time.Now()
		set, err := k.fetch(ctx)
		if ctx.Err() != nil {
			return
		}
		wait := refreshInterval
		if err != nil {
			wait = refreshBackoff.Delay(failures)
			failures++
		} else {
			failures = 0
		}
		k.publish(ctx, set, err, started, wait)
		if !k.sleep(ctx, wait) {
			return
		}
	}
}

// sleep waits until the next refresh is due or requested. It returns false if ctx is
// cancelled.
func (k *keyCache) sleep(ctx context.Context, wait time.Duration) bool {
	due := time.After(wait)
	for {
		select {
		case <-ctx.Done():
			return false
		case <-due:
			return true
		case <-k.requested:
			k.mu.Lock()
			recent := time.Since(k.triedAt) < minRefreshGap // a refresh has only just finished, so no other is needed
			k.mu.Unlock()
			if !recent {
				return true
			}
		}
	}
}

// publish stores the result of a refresh and wakes the requests that wait for it.
func (k *keyCache) publish(ctx context.Context, set keySet, err error, started time.Time, wait time.Duration) {
	k.mu.Lock()
	first, recovered := k.set == nil, k.failed
	k.triedAt, k.failed = time.Now(), err != nil
	if err == nil {
		k.set, k.fetchedAt = set, started
	}
	close(k.refreshed)
	k.refreshed = make(chan struct{})
	k.mu.Unlock()
	switch {
	case err != nil && first:
		k.log.LogAttrs(ctx, slog.LevelWarn, "sign-in is unavailable: cannot fetch the issuer's keys", slog.String("issuer", k.issuer), slog.Duration("wait", wait), slog.Any("err", err))
	case err != nil:
		k.log.LogAttrs(ctx, slog.LevelWarn, "cannot refresh the issuer's keys: the cached keys stay valid for a day after they were fetched", slog.String("issuer", k.issuer), slog.Duration("wait", wait), slog.Any("err", err))
	case first || recovered:
		k.log.LogAttrs(ctx, slog.LevelInfo, "the issuer's keys were read", slog.String("issuer", k.issuer), slog.Int("keys", len(set[""].PublicKeys)))
	}
}

// fetch reads the issuer's OpenID Connect discovery document, and then the signing keys that it points to.
func (k *keyCache) fetch(ctx context.Context) (keySet, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	provider, err := oidc.NewProvider(oidc.ClientContext(ctx, k.client), k.issuer)
	if err != nil {
		return nil, fmt.Errorf("discover: %w", err)
	}
	var document struct {
		Keys string `json:"jwks_uri"`
	}
	if err := provider.Claims(&document); err != nil {
		return nil, fmt.Errorf("discover: %w", err)
	}
	if !strings.HasPrefix(document.Keys, "https://") {
		return nil, errors.New("discover: jwks_uri must be an https URL, so that the keys cannot be altered in transit")
	}
	k.mu.Lock()
	k.endpoint = provider.Endpoint()
	k.mu.Unlock()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, document.Keys, nil)
	if err != nil {
		return nil, fmt.Errorf("read the keys: %w", err)
	}
	response, err := k.client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("read the keys: %w", err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, fmt.Errorf("read the keys: %w", err)
	}
	return parseKeys(body)
}

// parseKeys returns the RSA and EC public signing keys. It skips the others, because an issuer
// may publish any kind.
func parseKeys(body []byte) (keySet, error) {
	var document struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(body, &document); err != nil {
		return nil, fmt.Errorf("the response is not a JSON Web Key Set: %w", err)
	}
	if len(document.Keys) > maxKeys {
		return nil, fmt.Errorf("the issuer publishes %d keys, and the limit is %d", len(document.Keys), maxKeys)
	}
	set := keySet{"": {}}
	for _, text := range document.Keys {
		var key jose.JSONWebKey
		if json.Unmarshal(text, &key) != nil || key.Use != "" && key.Use != "sig" {
			continue
		}
		switch key.Key.(type) {
		case *rsa.PublicKey, *ecdsa.PublicKey:
			set.add("", key.Key)
			if key.KeyID != "" {
				set.add(key.KeyID, key.Key)
			}
		}
	}
	if len(set[""].PublicKeys) == 0 {
		return nil, errors.New("the issuer publishes no public RSA or EC signing key")
	}
	return set, nil
}

// keySet maps a key ID to an issuer's public keys. The entry for "" has all of them.
type keySet map[string]*oidc.StaticKeySet

func (s keySet) add(id string, key crypto.PublicKey) {
	if s[id] == nil {
		s[id] = &oidc.StaticKeySet{}
	}
	s[id].PublicKeys = append(s[id].PublicKeys, key)
}

// verify checks a JWT's signature against the keys that have the JWT's key ID, or against all keys if it
// names none. The ID only narrows the search: the signature alone decides whether the JWT is accepted.
func (s keySet) verify(ctx context.Context, jwt string) ([]byte, error) {
	first, _, _ := strings.Cut(jwt, ".")
	text, err := base64.RawURLEncoding.DecodeString(first)
	if err != nil {
		return nil, errNotSigned
	}
	var header struct {
		Key string `json:"kid"`
	}
	if err := json.Unmarshal(text, &header); err != nil || s[header.Key] == nil {
		return nil, errNotSigned
	}
	return s[header.Key].VerifySignature(ctx, jwt)
}

// limitedTransport limits the size of a response and turns an error status into an error. The
// oidc package would read a body of any size, and quote it in errors that are logged.
type limitedTransport struct{ next http.RoundTripper }

func (b limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := b.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= 400 {
		_ = response.Body.Close() // the body is not needed
		return nil, fmt.Errorf("the issuer returned %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxDocument)
	return response, nil
}
