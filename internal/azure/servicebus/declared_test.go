package servicebus

import (
	"strings"
	"testing"

	"oneeffect/test/support/prose"
)

func TestDeclared_NamesThePlaceAndCause(t *testing.T) {
	for queue, want := range map[string]string{
		"\"Name\": \"K\xf6ln\"":                                  "Queues/0/Name & UTF-8",
		`"Properties": {"MaxDeliveryCount": "5"}`:                "Queues/0/Properties/MaxDeliveryCount & string & int",
		`"Name": "q", "Properties": {"LockDuration": "5\u001b"}`: `LockDuration & "q" & PT5M`,
	} {
		_, err := Declared(strings.NewReader(`{"UserConfig": {"Namespaces": [{"Queues": [` + "\n{" + queue + `}]}]}}`))
		if err == nil || !prose.Names(err.Error(), want) || strings.Contains(err.Error(), "\x1b") {
			t.Errorf("%q: error = %q, want %q", queue, err, want)
		}
	}
}
