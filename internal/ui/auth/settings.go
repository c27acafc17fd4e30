package auth

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"net/url"
)

// Settings configure authentication. The zero value turns it off, which Check allows only on
// loopback.
type Settings struct {
	Issuer     string // empty turns authentication off
	Audience   string
	RolesClaim string

	Client  string // the dashboard's OAuth client ID; empty turns browser sign-in off
	Secret  string // the OAuth client secret; optional
	Scope   string // requested at browser sign-in
	PageURL string // the dashboard's public URL
}

// SecretVariable is the environment variable that holds the client secret.
const SecretVariable = "OIDC_CLIENT_SECRET"

// Register defines the flags.
func (s *Settings) Register(flags *flag.FlagSet) {
	flags.StringVar(&s.Issuer, "oidc-issuer", "", "URL of the OpenID Connect issuer whose bearer tokens are accepted, such as https://login.microsoftonline.com/TENANT/v2.0; required unless -listen is a loopback address; if set, local requests also need a token")
	flags.StringVar(&s.Audience, "oidc-audience", "", "required token audience; in Entra ID, the application's client ID")
	flags.StringVar(&s.RolesClaim, "oidc-roles-claim", "roles", "token claim that lists the caller's roles: read, submit, operate")
	flags.StringVar(&s.Client, "oidc-client", "", "OAuth client ID for dashboard sign-in; requires -oidc-scope and -page-url, and "+SecretVariable+" in the environment if the client has a secret")
	flags.StringVar(&s.Scope, "oidc-scope", "", "scopes to request at dashboard sign-in, such as CLIENT/access_as_user")
	flags.StringVar(&s.PageURL, "page-url", "", "public URL of the dashboard, such as https://tasks.example.com; register its path /signed-in as a redirect URI with the issuer")
}

// Required reports whether callers must send a token.
func (s *Settings) Required() bool { return s.Issuer != "" || s.Audience != "" }

// Check validates the settings for an API that listens on the given address.
func (s *Settings) Check(listen string) error {
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return fmt.Errorf("-listen %q: expected host:port, such as 127.0.0.1:8080", listen)
	}
	if !s.Required() {
		if !loopback(host) {
			return fmt.Errorf("-listen %q is not a loopback address, so the API requires authentication: set -oidc-issuer and -oidc-audience, or listen on 127.0.0.1", listen)
		}
		if s.Client != "" {
			return errors.New("-oidc-client requires -oidc-issuer and -oidc-audience")
		}
		return nil
	}
	errs := []error{checkIssuer(s.Issuer)}
	if s.Audience == "" {
		errs = append(errs, errors.New("-oidc-issuer requires -oidc-audience; otherwise tokens issued for other APIs would be accepted"))
	}
	if s.RolesClaim == "" {
		errs = append(errs, errors.New("-oidc-roles-claim is empty: set it to the claim that lists the caller's roles, such as roles"))
	}
	return errors.Join(append(errs, s.checkClient())...)
}

// checkClient validates the settings for browser sign-in.
func (s *Settings) checkClient() error {
	if s.Client == "" {
		return nil
	}
	u, err := url.Parse(s.PageURL)
	if err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" || u.Path != "" && u.Path != "/" ||
		u.Scheme != "https" && (u.Scheme != "http" || !loopback(u.Hostname())) {
		return errors.New("-oidc-client requires -page-url: set it to the dashboard's https URL, without a path (http is allowed only on loopback)")
	}
	if s.Scope == "" {
		return errors.New("-oidc-client requires -oidc-scope, so that tokens are issued for this API: set a scope such as CLIENT/access_as_user")
	}
	return nil
}

func checkIssuer(issuer string) error {
	if issuer == "" {
		return errors.New("-oidc-audience requires -oidc-issuer: set it to the URL of the token issuer")
	}
	u, err := url.Parse(issuer)
	if err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		// The error omits the URL, which may contain a password.
		return errors.New("-oidc-issuer must be an https URL without user, query or fragment: copy it exactly from a token's iss claim")
	}
	return nil
}

// loopback reports whether host, without a port, is a loopback name or address.
func loopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}
