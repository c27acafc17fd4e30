package auth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"oneeffect/internal/ui/api"

	"github.com/coreos/go-oidc/v3/oidc"
)

const (
	maxSkew    = time.Minute // the allowed difference between the issuer's clock and ours
	maxToken   = 8 << 10     // the largest token, in bytes; checked before parsing
	maxSubject = 255         // the limit in OpenID Connect
)

// algorithms lists the accepted signature algorithms, which are all asymmetric. "none" is excluded, and so is
// HMAC, with which anyone could sign a token by using a published key as the secret.
var algorithms = []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.ES256, oidc.ES384, oidc.ES512}

// Reasons for rejecting a bearer token. No error text quotes the token (auth/A4).
var (
	errNoToken   = errors.New("sign in: send a bearer token in the Authorization header; tokens sent elsewhere are ignored")
	errMalformed = errors.New("the Authorization header is malformed: send exactly one, in the form Bearer TOKEN")
	errTooLarge  = fmt.Errorf("the token has more than %d bytes: request one with fewer group claims", maxToken)
	errNoKeys    = errors.New("cannot verify the token because the issuer's signing keys are unavailable: retry later")
	errNotSigned = errors.New("the token is not a JWT signed with one of the issuer's keys and a supported algorithm, such as RS256 or ES256")
	errIssuer    = errors.New("the token is from another issuer: its iss claim must match -oidc-issuer")
	errAudience  = errors.New("the token is for another audience: request one for this API")
	errExpired   = errors.New("the token has expired: request a new one")
	errNotYet    = errors.New("the token is not valid yet: check the clocks of the issuer and this server")
	errSubject   = errors.New("the token has no usable subject: it must have a sub claim of at most 255 visible ASCII characters")
	errRoles     = errors.New("the token's roles are neither a list of strings nor a string")
	errInvalid   = errors.New("the token is not valid")
)

// authenticate returns the caller that the request's token identifies.
func (m *Middleware) authenticate(r *http.Request) (api.Principal, error) {
	headers := r.Header["Authorization"]
	stored := storedToken(r)
	if stored != "" && len(headers) == 0 && m.opts.Client != "" {
		headers = []string{"Bearer " + stored}
	}
	raw, err := bearerToken(headers)
	if err != nil {
		return api.Principal{}, err
	}
	caller, _, err := m.verifyToken(r.Context(), raw)
	return caller, err
}

// verifyToken returns the token's caller and expiry.
func (m *Middleware) verifyToken(ctx context.Context, raw string) (api.Principal, time.Time, error) {
	none := api.Principal{}
	signature := &signatureCheck{keys: m.keys}
	token, err := oidc.NewVerifier(m.opts.Issuer, signature, &oidc.Config{
		ClientID: m.opts.Audience, SupportedSigningAlgs: algorithms,
		Now: func() time.Time { return time.Now().Add(-maxSkew) }, // allows for skew in exp; checkNotBefore handles nbf and iat
	}).Verify(ctx, raw)
	if err != nil {
		return none, time.Time{}, signature.explain(err, m.opts.Settings)
	}
	var claims map[string]json.RawMessage
	if err := token.Claims(&claims); err != nil {
		return none, time.Time{}, errInvalid
	}
	if err := checkNotBefore(claims); err != nil {
		return none, time.Time{}, err
	}
	if !validSubject(token.Subject) {
		return none, time.Time{}, errSubject
	}
	roles, err := rolesOf(claims[m.opts.RolesClaim])
	if err != nil {
		return none, time.Time{}, err
	}
	var userName string
	if json.Unmarshal(claims["preferred_username"], &userName) != nil || !validUserName(userName) {
		userName = ""
	}
	return api.Principal{Name: token.Subject, Roles: roles, UserName: userName}, token.Expiry, nil
}

// bearerToken returns the token in a request's Authorization headers.
func bearerToken(headers []string) (string, error) {
	if len(headers) == 0 {
		return "", errNoToken
	}
	scheme, token, ok := strings.Cut(headers[0], " ")
	token = strings.TrimLeft(token, " ")
	switch {
	case len(headers) > 1 || !ok || !strings.EqualFold(scheme, "Bearer") || token == "":
		return "", errMalformed
	case len(token) > maxToken:
		return "", errTooLarge
	case strings.ContainsFunc(token, func(c rune) bool { // no compact JWT has any other character
		return (c < '0' || c > '9') && (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') && c != '-' && c != '_' && c != '.'
	}):
		return "", errMalformed
	}
	return token, nil
}

// signatureCheck verifies one token's signature and records the result. The oidc package's
// errors cannot be used instead: they are untyped and quote the token.
type signatureCheck struct {
	keys    *keyCache
	payload []byte // the payload, if its signature is valid
	err     error
}

// VerifySignature implements oidc.KeySet.
func (s *signatureCheck) VerifySignature(ctx context.Context, jwt string) ([]byte, error) {
	s.payload, s.err = s.keys.verify(ctx, jwt)
	return s.payload, s.err
}

// explain returns the error to report for a token that the verifier has rejected.
func (s *signatureCheck) explain(verifyErr error, want Settings) error {
	var claims struct {
		Issuer   string          `json:"iss"`
		Audience json.RawMessage `json:"aud"`
	}
	_, expired := errors.AsType[*oidc.TokenExpiredError](verifyErr)
	switch {
	case errors.Is(s.err, errNoKeys):
		return errNoKeys
	case s.payload == nil:
		return errNotSigned
	case json.Unmarshal(s.payload, &claims) != nil:
		return errInvalid
	case claims.Issuer != want.Issuer:
		return errIssuer
	case !slices.Contains(stringsOf(claims.Audience), want.Audience):
		return errAudience
	case expired:
		return errExpired
	}
	return errInvalid
}

// checkNotBefore rejects a JWT whose nbf or iat is more than maxSkew in the future. Package oidc alone would allow
// five minutes.
func checkNotBefore(claims map[string]json.RawMessage) error {
	latest := float64(time.Now().Add(maxSkew).Unix())
	for _, name := range []string{"nbf", "iat"} {
		text, ok := claims[name]
		if !ok {
			continue
		}
		var at float64
		if err := json.Unmarshal(text, &at); err != nil {
			return errInvalid
		}
		if at > latest {
			return errNotYet
		}
	}
	return nil
}

// validSubject reports whether a JWT's subject is usable as the caller's name, which is hashed into execution IDs and
// recorded in execution histories.
func validSubject(subject string) bool {
	return subject != "" && len(subject) <= maxSubject && !strings.ContainsFunc(subject, func(c rune) bool { return c < ' ' || c > '~' })
}

// validUserName accepts any script, but no character that could hide or reorder the text of a record.
func validUserName(name string) bool {
	return len(name) <= maxSubject && !strings.ContainsFunc(name, func(c rune) bool { return !unicode.IsPrint(c) })
}

// rolesOf returns the known roles in a JWT claim. A token without that claim has no roles.
func rolesOf(claim json.RawMessage) ([]api.Role, error) {
	if claim == nil {
		return nil, nil
	}
	names := stringsOf(claim)
	if names == nil {
		return nil, errRoles
	}
	var roles []api.Role
	for _, name := range names {
		switch role := api.Role(name); role {
		case api.Read, api.Submit, api.Operate:
			roles = append(roles, role)
		}
	}
	return roles, nil
}

// stringsOf decodes a JWT claim that is a list of strings or a space-separated string. It returns nil for anything
// else.
func stringsOf(claim json.RawMessage) []string {
	list := []string{}
	if json.Unmarshal(claim, &list) == nil {
		return list
	}
	var text string
	if json.Unmarshal(claim, &text) != nil {
		return nil
	}
	return strings.Fields(text)
}
