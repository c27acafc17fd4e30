package claim_test

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// golden has the expected contents of the claims in testdata. Each directory there is named after the release
// that wrote its claims. They are never regenerated.
var golden = map[string]struct {
	effect  string
	pending journal.Pending // without FirstCallAt and Accepted
}{
	"c56e1dc/running":         {journal.EffectUnknown, journal.Pending{Unrecorded: 1}},
	"c56e1dc/taken-over":      {journal.EffectUnknown, journal.Pending{Unrecorded: 2}},
	"c56e1dc/retrying":        {journal.EffectUnknown, journal.Pending{Unrecorded: 1, Failures: 1}},
	"c56e1dc/completed":       {journal.EffectApplied, journal.Pending{Unrecorded: 1}},
	"c56e1dc/call-started":    {journal.EffectUnknown, journal.Pending{Unrecorded: 1, CallStarted: true}},
	"c56e1dc/outcome-unknown": {journal.EffectUnknown, journal.Pending{Unrecorded: 2, CallStarted: true}},
	"c56e1dc/rejected":        {journal.EffectNone, journal.Pending{Unrecorded: 1}},
	// Release 0.1.0 (c56e1dc) stored no list of steps, so the pending step is not known.
	"c56e1dc/second-step":     {journal.EffectUnknown, journal.Pending{Unrecorded: 1}},
	"c3542ac/running":         {journal.EffectUnknown, journal.Pending{Unrecorded: 1}},
	"c3542ac/taken-over":      {journal.EffectUnknown, journal.Pending{Unrecorded: 2}},
	"c3542ac/retrying":        {journal.EffectUnknown, journal.Pending{Unrecorded: 1, Failures: 1}},
	"c3542ac/completed":       {journal.EffectApplied, journal.Pending{Unrecorded: 1}},
	"c3542ac/call-started":    {journal.EffectUnknown, journal.Pending{Unrecorded: 1, CallStarted: true}},
	"c3542ac/outcome-unknown": {journal.EffectUnknown, journal.Pending{Unrecorded: 2, CallStarted: true}},
	"c3542ac/rejected":        {journal.EffectNone, journal.Pending{Unrecorded: 1}},
	"c3542ac/second-step":     {journal.EffectPartial, journal.Pending{Unrecorded: 1}},
	"c3542ac/throttled":       {journal.EffectNone, journal.Pending{}},
	"c3542ac/polling":         {journal.EffectUnknown, journal.Pending{Unrecorded: 1}},
	"c3542ac/lookup":          {journal.EffectUnknown, journal.Pending{Unrecorded: 1, CallStarted: true, Lookups: 1}},
	"c3542ac/new-key":         {journal.EffectUnknown, journal.Pending{Unrecorded: 1}},
	"c3542ac/no-handler":      {journal.EffectNone, journal.Pending{}},
}

func readGolden(t *testing.T, name string) (c claim.Claim, fields map[string]any) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name+".json"))
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &c); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &fields); err != nil {
		t.Fatal(err)
	}
	return c, fields
}

// dropJSONValues removes the JSON form of each step's value from a stored claim. It is written back only as text.
func dropJSONValues(fields map[string]any) {
	steps, _ := fields["steps"].(map[string]any)
	for _, step := range steps {
		delete(step.(map[string]any), "value")
	}
}

// Claims that earlier releases wrote are read with the right effect, and written back without loss (claim/C13).
func TestDocument_ReleasedClaimsMapToTheJournalAndBack(t *testing.T) {
	if files, _ := filepath.Glob("testdata/*/*.json"); len(files) != len(golden) {
		t.Errorf("testdata has %d documents, but the table has %d", len(files), len(golden))
	}
	for name, want := range golden {
		t.Run(name, func(t *testing.T) {
			c, fields := readGolden(t, name)
			pending := c.Pending
			pending.FirstCallAt, pending.Accepted = time.Time{}, nil
			if c.Effect() != want.effect || pending != want.pending || len(c.Unknown) > 0 {
				t.Errorf("effect %s, pending %+v, unknown fields %s; want %s, %+v and none", c.Effect(), pending, c.Unknown, want.effect, want.pending)
			}
			text, err := json.Marshal(c.ForStorage())
			var written map[string]any
			if err == nil {
				err = json.Unmarshal(text, &written)
			}
			if strings.HasPrefix(name, "c56e1dc/") { // release 0.1.0 stored no text
				delete(written, "exact")
			}
			dropJSONValues(fields)
			if err != nil || !reflect.DeepEqual(written, fields) {
				t.Errorf("wrote %s, %v; want %v", text, err, fields)
			}
		})
	}
}

// Claims that earlier releases wrote keep their step results and their pending step (claim/C11, C14).
func TestDocument_ReleasedClaimsKeepTheirProgress(t *testing.T) {
	c, _ := readGolden(t, "c3542ac/second-step")
	if step, _ := c.PendingStep(); step.Name != "ship" || !c.AtMostOnce() || string(c.Steps["charge"].Value) != `{"amount":10.50}` {
		t.Errorf("second-step: pending %q, at most once %t, results %v", step.Name, c.AtMostOnce(), c.Steps)
	}
	if c, _ = readGolden(t, "c3542ac/polling"); c.Pending.Accepted.Operation != "https://api.example/operations/1" || c.InDoubt() {
		t.Errorf("polling: %+v, in doubt %t", c.Pending.Accepted, c.InDoubt())
	}
	if c, _ = readGolden(t, "c3542ac/new-key"); c.Key(c.ID, "") != "82f3/key/2" {
		t.Errorf("new-key: the key is %s", c.Key(c.ID, ""))
	}
	if c, _ = readGolden(t, "c56e1dc/retrying"); c.Key(c.ID, "charge") != "82f3/charge" || !c.Pending.FirstCallAt.Equal(c.Attempts[0].At) {
		t.Errorf("retrying: the key is %s, first used at %v", c.Key(c.ID, "charge"), c.Pending.FirstCallAt)
	}
}

// stepValuesOfRelease080 decodes the steps of a stored claim as Document.Claim of release 0.8.0 does. Never change it.
func stepValuesOfRelease080(t *testing.T, document []byte) map[string]string {
	t.Helper()
	var d struct {
		Steps map[string]struct {
			Value jsontext.Value `json:"value,omitzero"`
		} `json:"steps"`
		Exact map[string]string `json:"exact,omitzero"`
	}
	if err := json.Unmarshal(document, &d); err != nil {
		t.Fatal(err)
	}
	for name, text := range d.Exact {
		if step, isStep := d.Steps[name]; isStep {
			step.Value = jsontext.Value(text)
			d.Steps[name] = step
		}
	}
	values := map[string]string{}
	for name, step := range d.Steps {
		values[name] = string(step.Value)
	}
	return values
}

func TestForStorage_StoresAStepValueOnceAsText(t *testing.T) {
	for _, value := range []string{`{"once":10.50, "id":9007199254740993}`, `"once \u00e9"`, "null", "{}", `""`} {
		c := claim.Claim{Journal: journal.Journal{Steps: map[string]message.StepResult{"charge": {Value: jsontext.Value(value)}}}}
		text, err := json.Marshal(c.ForStorage())
		var read claim.Claim
		if err := errors.Join(err, json.Unmarshal(text, &read)); err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(text, []byte(`"value"`)) || bytes.Count(text, []byte("once")) > 1 {
			t.Errorf("%s is stored twice: %s", value, text)
		}
		released, isStep := stepValuesOfRelease080(t, text)["charge"]
		if got := string(read.Steps["charge"].Value); got != value || !isStep || released != value || string(c.Steps["charge"].Value) != value {
			t.Errorf("%s is read as %s, and by release 0.8.0 as %s; the claim now has %s", value, got, released, c.Steps["charge"].Value)
		}
	}
}

func TestDocument_ReadsAStepValueThatIsStoredOnlyAsJSON(t *testing.T) {
	c, fields := readGolden(t, "c56e1dc/second-step")
	const want = `{"amount":10.50}`
	if read, written := c.Steps["charge"].Value, c.ForStorage().Exact["charge"]; fields["exact"] != nil || string(read) != want || written != want {
		t.Errorf("read %s from %v, and wrote %s; want %s", read, fields, written, want)
	}
}

func TestDocument_ResolveLeavesCleanFence(t *testing.T) {
	c, _ := readGolden(t, "c3542ac/outcome-unknown")
	next, _, err := claim.Resolve(c, claim.ResolveRequest{Run: 1, Ref: "r"}, "operator", claim.Policy{})
	if was, is := c.ForStorage(), next.ForStorage(); err != nil || is.Fence != was.Fence+1 || is.CleanFence != was.CleanFence {
		t.Errorf("fence %d and cleanFence %d became %d and %d: %v", was.Fence, was.CleanFence, is.Fence, is.CleanFence, err)
	}
}

// sameJSON reports whether two documents differ at most in spacing and in the order of their fields.
func sameJSON(t *testing.T, a, b jsontext.Value) bool {
	t.Helper()
	a, b = a.Clone(), b.Clone()
	err := errors.Join(a.Canonicalize(), b.Canonicalize())
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Equal(a, b)
}

// Every field that release 0.7.0 stores is recognised, and written back with its name and value. The test's document
// was encoded by that release, from arbitrary values, and is never regenerated.
func TestDocument_KeepsEveryFieldOfFormat7(t *testing.T) {
	c, fields := readGolden(t, "format7")
	if len(c.Unknown) > 0 {
		t.Errorf("unknown fields: %s", c.Unknown)
	}
	dropJSONValues(fields)
	want, wantErr := json.Marshal(fields)
	got, err := json.Marshal(c.ForStorage())
	if wantErr != nil || err != nil || !sameJSON(t, got, want) {
		t.Errorf("got  %s, %v\nwant %s, %v", got, err, want, wantErr)
	}
}

// The fields of several structs share the top level of a claim. If two had the same JSON name, the encoder would omit
// one without an error. A field without a JSON name would be stored under its Go name.
func TestDocument_EveryFieldHasItsOwnJSONName(t *testing.T) {
	fields := map[string]string{} // by JSON name
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		for field := range typ.Fields() {
			name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
			switch {
			case name == "-", field.Name == "Unknown":
			case name == "" && (field.Anonymous || options == "embed"):
				visit(field.Type)
			case name == "":
				t.Errorf("%s has no JSON name", field.Name)
			case fields[name] != "":
				t.Errorf("%s and %s are both stored as %q", fields[name], field.Name, name)
			default:
				fields[name] = field.Name
			}
		}
	}
	visit(reflect.TypeFor[claim.Document]())
	if fields["callStarted"] != "CallStarted" {
		t.Error("the journal's fields were not reached")
	}
}
