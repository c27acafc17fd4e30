package servicebus

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Rights is the set of permissions granted by a key or token.
type Rights uint8

// The access rights of Service Bus. A client with Manage may also send and listen; AllRights combines the three.
const (
	Listen Rights = 1 << iota
	Send
	Manage

	AllRights = Listen | Send | Manage
)

// String returns the name of the right as it appears in authorization errors.
func (r Rights) String() string {
	switch r {
	case Listen:
		return "Listen"
	case Send:
		return "Send"
	case Manage:
		return "Manage"
	}
	return fmt.Sprintf("Rights(%d)", uint8(r))
}

// named returns the single right that an authorization error reports as missing. For an operation that accepts either
// Send or Listen, that is Listen.
func (r Rights) named() Rights {
	if r == Send|Listen {
		return Listen
	}
	return r
}

// errClaim is wrapped by every claimError.
var errClaim = errors.New("unauthorized access")

// claimError reports, in Azure's wording, that no token grants the right that an operation requires.
type claimError struct {
	need     Rights
	resource string
}

func (e *claimError) Error() string {
	return fmt.Sprintf("Unauthorized access. '%v' claim(s) are required to perform this operation. Resource: '%s'.", e.need, e.resource)
}

func (e *claimError) Unwrap() error { return errClaim }

// Key is a shared access key and the rights of tokens signed with it.
type Key struct {
	Value  string
	Rights Rights
}

// grant holds the rights and expiry time of a validated token.
type grant struct {
	until  time.Time
	rights Rights
}

// allows reports whether the grant is unexpired and includes at least one of the rights.
func (g grant) allows(any Rights, now time.Time) bool { return g.until.After(now) && g.rights&any != 0 }

const sasPrefix = "SharedAccessSignature "

// checkToken validates a SAS token or JWT for an audience such as amqp://host/entity. Errors have the type badToken.
func (s *Server) checkToken(token, audience string) (grant, error) {
	if strings.HasPrefix(token, sasPrefix) {
		return checkSAS(token, audience, s.keys, s.hub.Now())
	}
	return s.checkJWT(token, audience)
}

func (s *Server) checkJWT(token, audience string) (grant, error) {
	if s.jwt == nil {
		return grant{}, badTokenf("InvalidToken: JSON web tokens are not accepted here: use a connection string with a shared access key")
	}
	until, err := s.jwt(token, audience)
	if err != nil {
		return grant{}, badTokenf("InvalidToken: %v", err)
	}
	if now := s.hub.Now(); !until.After(now) {
		return grant{}, expiredToken(until)
	}
	return grant{until: until, rights: AllRights}, nil
}

func expiredToken(at time.Time) error {
	return badTokenf("ExpiredToken: The token is expired. Expiration time: %s", at.UTC().Format(time.RFC3339))
}
