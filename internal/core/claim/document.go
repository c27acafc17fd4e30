package claim

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"maps"
)

// Document is a [Claim] with the few values that are stored in another form than they are used. A new field belongs in
// Claim, not here.
type Document struct {
	plainClaim // everything that is stored as it is

	// CleanFence is Fence minus the number of attempts that may have made a call without recording its outcome
	// (journal.Pending.Unrecorded). That number is not stored directly, because a 0.1.0 worker would not update it.
	// Such a worker does raise Fence, which adds its attempt to the difference.
	CleanFence int64 `json:"cleanFence,omitzero"`
	// Exact stores results as strings of JSON, because Cosmos DB rewrites JSON numbers. Its keys are step names,
	// and "" for the task's result. See ForStorage.
	Exact map[string]string `json:"exact,omitzero"`
	// DataTTL is Claim.TTL, if SetLifetime has replaced that and it differs from Keep.
	DataTTL int `json:"dataTtl,omitzero"`
	// TypeFrom is Origin.TypeFrom: the claim was created under -type-from. Release 0.4.0 and earlier do not set it.
	TypeFrom bool `json:"typeFrom,omitzero"`
}

// plainClaim is a Claim without its JSON methods, so that its fields are encoded by their tags.
type plainClaim Claim

func (c *Claim) document() Document {
	return Document{plainClaim: plainClaim(*c), CleanFence: c.Fence - int64(c.Pending.Unrecorded), TypeFrom: c.HasTypeFrom()}
}

// Claim converts a document that was just decoded from JSON to a Claim. It reverses ForStorage. A step without a
// text in Exact keeps its JSON value, which is the only form that release 0.1.0 stored.
func (d Document) Claim() Claim {
	for name, text := range d.Exact {
		step, isStep := d.Steps[name]
		if isStep {
			step.Value = jsontext.Value(text)
			d.Steps[name] = step
		} else if name == "" && d.Result != nil {
			d.Result.Value = jsontext.Value(text)
		}
	}
	if d.Origin != nil {
		origin := *d.Origin
		origin.TypeFrom, d.Origin = d.TypeFrom, &origin
	}
	d.Pending.Unrecorded = int(d.Fence - d.CleanFence)
	d.Plan.Workflow = d.Workflow != nil
	return Claim(d.plainClaim)
}

// MarshalJSONTo writes the claim as a Document, for display. It omits the secret, because a copy would outlast an erase.
func (c Claim) MarshalJSONTo(out *jsontext.Encoder) error {
	c.Secret = ""
	return json.MarshalEncode(out, c.document())
}

// UnmarshalJSONFrom reads the claim from a Document.
func (c *Claim) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	var d Document
	err := json.UnmarshalDecode(in, &d)
	*c = d.Claim()
	return err
}

// ForStorage returns the claim as it is written to Cosmos DB. Cosmos DB rewrites numbers (10.50 becomes 10.5)
// and limits nesting, so a result that it might alter is also stored as text, in Exact. A step's value is stored only
// as text, because later requests are built from its exact bytes.
func (c *Claim) ForStorage() Document {
	stored := c.document()
	stored.Steps = maps.Clone(c.Steps)
	stored.NotBefore = c.NotBefore.UTC() // UTC, because the query for overdue claims compares times as text
	storeText := func(name string, value jsontext.Value) {
		if stored.Exact == nil {
			stored.Exact = map[string]string{}
		}
		stored.Exact[name] = string(value)
	}
	for name, step := range c.Steps {
		if len(step.Value) > 0 {
			storeText(name, step.Value)
			step.Value = nil
			stored.Steps[name] = step
		}
	}
	if c.Result != nil {
		exact, storable := inspect(c.Result.Value)
		if !exact {
			storeText("", c.Result.Value)
		}
		if !storable {
			result := *c.Result
			result.Value, stored.Result = nil, &result
		}
	}
	return stored
}

const (
	maxNesting  = 100 // Cosmos DB allows 128 levels of JSON nesting, and the claim itself uses some
	exactDigits = 15  // a float64 represents every integer with this many digits exactly
)

// inspect checks whether a valid JSON value can be stored. exact means that Cosmos DB would return its numbers
// unchanged, and storable that it is not nested too deeply.
func inspect(value jsontext.Value) (exact, storable bool) {
	exact = true
	depth, digits, quoted := 0, 0, false
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case '0' <= c && c <= '9':
			digits++
			exact = exact && digits <= exactDigits
			continue
		case digits > 0 && (c == '.' || c == 'e' || c == 'E'), bytes.HasPrefix(value[i:], []byte("-0")):
			exact = false
		case c == '[' || c == '{':
			if depth++; depth > maxNesting {
				return false, false
			}
		case c == ']' || c == '}':
			depth--
		}
		digits = 0
	}
	return exact, true
}
