package yamlhandler

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"oneeffect/internal/httpcall"
)

// OAuth2 configures the client credentials grant.
type OAuth2 struct {
	TokenURL     string            `yaml:"tokenUrl"`
	ClientID     string            `yaml:"clientId"`
	ClientSecret string            `yaml:"clientSecret"`
	Scopes       []string          `yaml:"scopes"`
	Params       map[string]string `yaml:"params"` // further form fields, such as audience
}

const (
	defaultTokenLifetime = 5 * time.Minute // if the response has no expires_in
	tokenRetryDelay      = time.Second     // between token requests after a failure
)

// oauth2Source caches a token. Unlike oauth2.ReuseTokenSource, it honours each call's
// context, discards a rejected token, and survives a failed early refresh.
type oauth2Source struct {
	config *clientcredentials.Config
	client *http.Client
	cached atomic.Pointer[cachedToken]

	refreshing chan struct{} // is full during a refresh, and guards the fields below
	failure    error
	retryAt    time.Time
}

type cachedToken struct {
	value                string
	refreshAt, expiresAt time.Time
}

// oauth2Source shares one token among the handlers of a file: some servers revoke a
// client's token when they issue the next.
func (o Options) oauth2Source(c OAuth2, t TLS, transport http.RoundTripper) *oauth2Source {
	key := fmt.Sprintf("%q %q", c, t)
	if s := o.oauth2Sources[key]; s != nil {
		return s
	}
	s := &oauth2Source{
		config:     &clientcredentials.Config{TokenURL: c.TokenURL, ClientID: c.ClientID, ClientSecret: c.ClientSecret, Scopes: c.Scopes, EndpointParams: url.Values{}},
		client:     &http.Client{Transport: transport, CheckRedirect: httpcall.NoRedirect},
		refreshing: make(chan struct{}, 1),
	}
	for name, value := range c.Params {
		s.config.EndpointParams.Set(name, value)
	}
	if o.oauth2Sources != nil {
		o.oauth2Sources[key] = s
	}
	return s
}

// current returns the cached token unless it has expired, and whether it is too
// new to refresh.
func (s *oauth2Source) current() (token string, fresh bool) {
	if c, now := s.cached.Load(), time.Now(); c != nil && now.Before(c.expiresAt) {
		return c.value, now.Before(c.refreshAt)
	}
	return "", false
}

func (s *oauth2Source) token(ctx context.Context) (string, error) {
	if token, fresh := s.current(); fresh || token != "" && len(s.refreshing) > 0 {
		return token, nil
	}
	select {
	case s.refreshing <- struct{}{}:
		defer func() { <-s.refreshing }()
	case <-ctx.Done():
		return "", fmt.Errorf("wait for an OAuth2 token: %w", ctx.Err())
	}
	if token, fresh := s.current(); fresh {
		return token, nil
	}
	if !time.Now().Before(s.retryAt) {
		token, err := s.refresh(ctx)
		if err == nil {
			return token, nil
		}
		s.failure, s.retryAt = fmt.Errorf("get an OAuth2 token: %w", err), time.Now().Add(tokenRetryDelay)
	}
	if token, _ := s.current(); token != "" {
		return token, nil
	}
	return "", s.failure
}

func (s *oauth2Source) refresh(ctx context.Context) (string, error) {
	started := time.Now()
	t, err := s.config.Token(context.WithValue(ctx, oauth2.HTTPClient, s.client))
	if rejected, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its text has the body, which may repeat the secret
		return "", fmt.Errorf("%s: check auth.oauth2", strings.TrimSpace(httpcall.StatusText(rejected.Response.StatusCode)+" "+rejected.ErrorCode))
	}
	if err != nil {
		return "", httpcall.WithoutURL(err)
	}
	token, err := usableToken("access_token", t.AccessToken)
	if err != nil {
		return "", err
	}
	lifetime := defaultTokenLifetime
	if !t.Expiry.IsZero() {
		lifetime = time.Until(t.Expiry)
	}
	s.cached.Store(&cachedToken{token, started.Add(lifetime / 4 * 3), started.Add(lifetime / 20 * 19)})
	return token, nil
}

// invalidate discards a token to which the downstream responded with 401.
func (s *oauth2Source) invalidate(token string) {
	if c := s.cached.Load(); c != nil && c.value == token {
		s.cached.CompareAndSwap(c, nil)
	}
}
