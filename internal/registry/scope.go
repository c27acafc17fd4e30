package registry

// Scope is what a message's claim id or receipt key is derived from, apart from its business
// key. Workers record the scopes that they see, so that tools can find a key without a scan.
type Scope struct {
	Consumer  string `json:"consumer"`
	Type      string `json:"type,omitzero"`      // the message's type, not its handler's name
	KeyPrefix string `json:"keyPrefix,omitzero"` // a CloudEvent's source or an Event Grid topic, and a space
}

// MaxScopes limits the scopes of one consumer.
const MaxScopes = 64

// Setups returns the setups of all registrations.
func (f Fleet) Setups() []Setup {
	setups := make([]Setup, len(f.Registrations))
	for i, r := range f.Registrations {
		setups[i] = r.Setup
	}
	return setups
}
