package servicebus

import (
	"net/http"
	"strings"

	"oneeffect/emulator/servicebus/atom"
)

// Headers with the tokens that authorize sending to the ForwardTo and ForwardDeadLetteredMessagesTo targets.
const (
	forwardToken           = "ServiceBusSupplementaryAuthorization"
	forwardDeadLetterToken = "ServiceBusDlqSupplementaryAuthorization"
)

// authorize validates the request's token and reports whether it has the Manage right.
func (q *adminRequest) authorize() (bool, error) {
	token := strings.TrimPrefix(q.Header.Get("Authorization"), "Bearer ")
	if token == "" {
		return false, refuse(http.StatusUnauthorized, "MissingToken: The authorization header was not found.")
	}
	// Clients sign the URL either with or without its query string, so try both.
	audience := q.base() + q.URL.EscapedPath()
	g, err := q.server.checkToken(token, audience)
	if err != nil {
		if g, err = q.server.checkToken(token, q.address()); err != nil {
			return false, tokenRefused(err)
		}
	}
	return g.allows(Manage, q.server.hub.Now()), nil
}

func tokenRefused(err error) error {
	return refuse(http.StatusUnauthorized, "%s", strings.TrimPrefix(err.Error(), "unauthorized: "))
}

// forwarding validates the request's authorization tokens for the entities to which messages and dead letters are
// forwarded. The tokens are optional, because the Manage right on the namespace allows sending to every entity.
func (q *adminRequest) forwarding(to, deadLettersTo *string) error {
	for header, target := range map[string]*string{forwardToken: to, forwardDeadLetterToken: deadLettersTo} {
		token := strings.TrimPrefix(q.Header.Get(header), "Bearer ")
		if token == "" || target == nil {
			continue
		}
		if _, err := q.server.checkToken(token, *target); err != nil {
			return tokenRefused(err)
		}
	}
	return nil
}

// operations maps HTTP methods to the verbs in Azure's authorization errors for subscriptions and rules.
var operations = map[string]string{http.MethodGet: "Get", http.MethodPut: "CreateOrUpdate", http.MethodDelete: "Delete"}

// unauthorized responds to a token without the Manage right. Reading a missing queue or topic still gets the
// not-found response instead of 401.
func (q *adminRequest) unauthorized() (answer, error) {
	if q.to.nested {
		kind, one := "Subscription", q.to.subscription != ""
		if q.to.rules {
			kind, one = "Rule", q.to.rule != ""
		}
		operation := operations[q.Method] + kind
		if q.Method == http.MethodGet && !one {
			operation = "Enumerate" + kind + "s"
		}
		return answer{}, refuse(http.StatusUnauthorized, "401 SubCode=40100: Unauthorized : Unauthorized access for '%s' operation on endpoint 'sb://%s%s'.",
			operation, q.server.name, q.URL.Path)
	}
	switch q.Method {
	case http.MethodPut:
		return answer{}, refuse(http.StatusUnauthorized, "Authorization failed for specified action: Manage,EntityWrite.")
	case http.MethodDelete:
		return answer{}, refuse(http.StatusUnauthorized, "Authorization failed for specified action: Manage,EntityDelete.")
	}
	if q.to.entity != "" {
		if _, err := q.server.namespace.Info(q.to.entity); err != nil {
			return q.noEntity(), nil
		}
	}
	return answer{}, refuse(http.StatusUnauthorized, "Manage,EntityRead claims required for this operation.")
}

// noEntity returns Azure's response to a GET of a missing queue or topic: 200 with an empty feed.
func (q *adminRequest) noEntity() answer {
	return answer{status: http.StatusOK, document: atom.Feed{ID: q.address(), Title: "Publicly Listed Services", Updated: q.server.hub.Now()}}
}
