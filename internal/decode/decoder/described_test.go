package decoder

import (
	"errors"
	"testing"

	"oneeffect/internal/decode/content"
)

// These types imitate ways in which a future go-amqp might represent an AMQP described value.
type (
	renamedDescribed struct{ Descriptor, Value any }
	unknownDescribed struct{ Code, Content any }
)

func (renamedDescribed) String() string { return "another text" }
func (unknownDescribed) String() string { return "another text" }

func TestDescribed_KeysDoNotDependOnItsNameOrText(t *testing.T) {
	uri := renamedDescribed{"com.microsoft:uri", "urn:a"}
	if got := content.Property(uri); got != "urn:a" {
		t.Errorf("the property is %v, want urn:a", got)
	}
}

func TestDescribed_UnknownTypeIsNotGuessed(t *testing.T) {
	uri := unknownDescribed{"com.microsoft:uri", "urn:a"}
	for _, v := range []any{uri, &uri} {
		m := Message{Payload: []byte("{}"), Properties: map[string]any{"p": v}}
		// The expression can be nil, because evalKey must fail before it evaluates it.
		if key, err := evalKey(t.Context(), nil, m, m.Payload); !errors.Is(err, content.ErrUnknownAMQPType) {
			t.Errorf("a property of type %T gives the key %q and the error %v", v, key, err)
		}
		if body, err := content.FromAMQP([]any{v}); !errors.Is(err, content.ErrUnknownAMQPType) {
			t.Errorf("a body with a %T is %s, with the error %v", v, body, err)
		}
	}
}

func TestReleasedProperties_DoNotDependOnTheTypesNameOrText(t *testing.T) {
	const want = "DescribedType{descriptor: com.microsoft:uri, value: urn:a}"
	if got := releasedProperties(map[string]any{"p": renamedDescribed{"com.microsoft:uri", "urn:a"}})["p"]; got != want {
		t.Errorf("0.2.0 read the property as %v, want %s", got, want)
	}
}
