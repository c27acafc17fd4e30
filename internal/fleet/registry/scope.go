package registry

// Scope holds the values that, together with a message's key, determine its claim id or receipt key. Workers record
// the scopes that they see, so that tools can compute those ids from a key instead of scanning.
type Scope struct {
	Consumer  string `json:"consumer"`
	Type      string `json:"type,omitzero"`      // the message's type, not its handler's name
	KeyPrefix string `json:"keyPrefix,omitzero"` // the CloudEvent's source or the Event Grid topic, followed by a space
}

// StartsOf returns the name under which a consumer's starts record their message types, in place of Scope.Consumer.
// A search by key tries those types too. They prove nothing about producers' messages, so the checks of a message
// type, which select scopes by the consumer's own name in every release, must not see them.
func StartsOf(consumer string) string { return "~starts:" + consumer }

// MaxScopes limits how many combinations of message type and key prefix are recorded for one consumer.
const MaxScopes = 64

// Setups returns the worker configuration of each registration.
func (f Fleet) Setups() []Setup {
	setups := make([]Setup, len(f.Registrations))
	for i, r := range f.Registrations {
		setups[i] = r.Setup
	}
	return setups
}
