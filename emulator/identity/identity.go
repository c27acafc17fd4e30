// Package identity emulates an Azure managed identity. It issues tokens to clients and validates them for the
// emulated services.
//
//	client ──GET /msi?resource=R──▶ Issuer ──token for R──▶ client ──token──▶ service
//	                                  ▲                                          │
//	                                  └────────────────Check(token, R)───────────┘
//
// Tokens are JSON web tokens signed with HMAC-SHA256. The signing key never leaves the process.
package identity

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
)

// TokenCheck validates a token for an audience and returns its expiry time. Errors use the wording of the Azure
// services.
type TokenCheck func(token, audience string) (expires time.Time, err error)

// ErrToken is wrapped by every token validation error.
var ErrToken = errors.New("the token is not accepted")

// Lifetime is how long an access token is valid.
const Lifetime = 24 * time.Hour

const (
	issuer = "https://sts.emulator.invalid/"
	// principal is the subject of every token. The emulator has one identity, which has every permission.
	principal = "00000000-0000-0000-0000-000000000001"
)

// header is the encoded JWT header of every token. Check always uses HMAC-SHA256, and the signature covers the
// header, so a client cannot select another algorithm.
var header = base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"HS256","typ":"JWT"}`))

// Issuer issues and validates tokens.
type Issuer struct {
	key []byte
	now func() time.Time
}

// New returns an issuer with a random signing key. now must be the clock that the emulated services use.
func New(now func() time.Time) *Issuer {
	key := make([]byte, sha256.Size)
	_, _ = rand.Read(key) // never fails
	return &Issuer{key: key, now: now}
}

// claims is the payload of a token.
type claims struct {
	Audience  string `json:"aud"`
	Issuer    string `json:"iss"`
	Object    string `json:"oid"`
	Subject   string `json:"sub"`
	IssuedAt  int64  `json:"iat"`
	NotBefore int64  `json:"nbf"`
	Expires   int64  `json:"exp"`
}

// Token issues a token for an audience.
func (i *Issuer) Token(audience string) (token string, expires time.Time) {
	now := i.now()
	expires = now.Add(Lifetime).UTC().Truncate(time.Second)
	payload, _ := json.Marshal(claims{ // encoding strings and numbers cannot fail
		Audience: audience, Issuer: issuer, Object: principal, Subject: principal,
		IssuedAt: now.Unix(), NotBefore: now.Unix(), Expires: expires.Unix(),
	})
	signed := header + "." + base64.RawURLEncoding.EncodeToString(payload)
	return signed + "." + i.sign(signed), expires
}

func (i *Issuer) sign(text string) string {
	mac := hmac.New(sha256.New, i.key)
	mac.Write([]byte(text))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// Check validates an access token for the audience, and returns when it expires. It implements TokenCheck.
func (i *Issuer) Check(token, audience string) (expires time.Time, err error) {
	end := strings.LastIndexByte(token, '.')
	if end < 0 || strings.Count(token, ".") != 2 {
		return time.Time{}, fmt.Errorf("%w: MalformedToken: want header.payload.signature", ErrToken)
	}
	signed, signature := token[:end], token[end+1:]
	if !hmac.Equal([]byte(signature), []byte(i.sign(signed))) {
		return time.Time{}, fmt.Errorf("%w: InvalidSignature: this emulator did not issue the token; request one from its -msi address", ErrToken)
	}
	var c claims
	_, encoded, _ := strings.Cut(signed, ".")
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	if err == nil {
		err = json.Unmarshal(payload, &c)
	}
	if err != nil { // not expected: the signature shows that Token created this payload
		return time.Time{}, fmt.Errorf("%w: MalformedToken: %w", ErrToken, err)
	}
	expires = time.Unix(c.Expires, 0).UTC()
	if !expires.After(i.now()) {
		return time.Time{}, fmt.Errorf("%w: ExpiredToken: the token expired at %s", ErrToken, expires.Format(time.RFC3339))
	}
	if !sameAudience(c.Audience, audience) {
		return time.Time{}, fmt.Errorf("%w: InvalidAudience: the token is for %q, not for %q", ErrToken, c.Audience, audience)
	}
	return expires, nil
}

var _ TokenCheck = (*Issuer)(nil).Check

// sameAudience reports whether two token audiences are equal, ignoring case and trailing slashes.
func sameAudience(a, b string) bool {
	return strings.EqualFold(strings.TrimRight(a, "/"), strings.TrimRight(b, "/"))
}
