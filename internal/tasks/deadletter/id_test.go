package deadletter

import (
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
)

func TestID_NamesOneMessage(t *testing.T) {
	noted := delivery.Dead{Sequence: 17, MessageID: "m", Body: []byte("A"), EnqueuedAt: time.UnixMilli(1_700_000_000_000)}
	id := IDOf(noted.Ref())
	if id.String() != "17-d9db" { // operators note IDs down, so a new release must not change them
		t.Errorf("the ID is %s", id)
	}
	for name, test := range map[string]struct {
		change       func(*delivery.Dead)
		names, fails bool
	}{
		"locked and abandoned": {func(d *delivery.Dead) { d.DeliveryCount++ }, true, false},
		"another number":       {func(d *delivery.Dead) { d.Sequence++ }, false, false},
		"another body":         {func(d *delivery.Dead) { d.Body = []byte("B") }, false, true},
		"another message id":   {func(d *delivery.Dead) { d.MessageID = "n" }, false, true},
		"sent again":           {func(d *delivery.Dead) { d.EnqueuedAt = d.EnqueuedAt.Add(time.Millisecond) }, false, true},
	} {
		d := noted
		test.change(&d)
		if has, err := (IDs{17: {id}}).Has(d); has != test.names || (err != nil) != test.fails {
			t.Errorf("%s: %t, %v", name, has, err)
		}
		if has, err := (IDs{17: {{Sequence: 17}}}).Has(d); has != (d.Sequence == 17) || err != nil {
			t.Errorf("%s, by a bare number: %t, %v", name, has, err)
		}
	}
}

func FuzzParseID(f *testing.F) {
	for _, seed := range []string{"17", "17-4f2a", "017-0000", "17-", "-4f2a", "17-4F2A", "17-4f2a\n", "9223372036854775808", ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		id, err := ParseID(text)
		if err != nil {
			return
		}
		if again, err := ParseID(id.String()); again != id || err != nil || id.Sequence < 0 || len(id.Check)%4 != 0 {
			t.Errorf("%q is %+v, and then %+v, %v", text, id, again, err)
		}
	})
}
