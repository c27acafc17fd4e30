package decoder

import (
	"reflect"
	"testing"

	"github.com/Azure/go-amqp"

	"oneeffect/internal/decode/former"
)

func TestDecode_FormerTasks(t *testing.T) {
	var uri amqp.Message
	if err := uri.UnmarshalBinary([]byte("\x00\x53\x77\x00\xa3\x11com.microsoft:uri\xa1\x05urn:a")); err != nil {
		t.Fatal(err)
	}
	d := newDelivery(`{}`, "", properties{"uri": uri.Value})
	d.TypedCorrelationID = true
	claimOf := func(key string, sameKey bool) former.Claim {
		return former.Claim{ID: ClaimID("", "Placed", key), Payload: []byte(`{}`), SameKey: sameKey}
	}
	for _, test := range []struct {
		key, typeFrom string
		want          former.Claims
	}{
		{".messageId", "", nil},
		// There is no former task here, because release 0.2.0 read no key from a correlation ID that is not a string.
		{".correlationId", "", nil},
		{".correlationId // .messageId", "", former.Claims{claimOf("m1", false)}},
		{".correlationId // .messageId", NoType, former.Claims{claimOf("c1", true), claimOf("m1", false)}},
		{".messageId", NoType, former.Claims{claimOf("m1", true)}},
	} {
		got := inputOf(t, consumer(t, Options{Format: FormatJSON, Key: test.key, TypeFrom: test.typeFrom, Type: "ship"}, "ship"), d)
		if !reflect.DeepEqual(former.Of(got), test.want) {
			t.Errorf("-key %s -type-from %q: got %+v, want %+v", test.key, test.typeFrom, former.Of(got), test.want)
		}
	}

	// For a .NET Uri property, release 0.2.0 used go-amqp's string form of the value as the key. Stored claims depend
	// on that string, so a go-amqp update must not change it.
	want := former.Claims{claimOf("DescribedType{descriptor: com.microsoft:uri, value: urn:a}", true)}
	d.TypedCorrelationID = false
	if got := inputOf(t, consumer(t, Options{Format: FormatJSON, Key: ".properties.uri"}, "Placed"), d); got.Origin.Key != "urn:a" || !reflect.DeepEqual(former.Of(got), want) {
		t.Errorf("a Uri has key %q and former tasks %+v", got.Origin.Key, former.Of(got))
	}
}
