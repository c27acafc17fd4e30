package claim

import (
	"bytes"

	"github.com/go-json-experiment/json/jsontext"
)

// ForStorage returns the claim as it is written to Cosmos DB, which rewrites numbers
// (10.50 becomes 10.5) and limits nesting. A result that it might alter is also stored
// as text. So is every step value, because later requests are built from its bytes.
// The JSON values remain for version 1 processes.
func (c *Claim) ForStorage() Claim {
	stored := *c
	stored.Exact = nil
	preserve := func(name string, value jsontext.Value) jsontext.Value {
		if stored.Exact == nil {
			stored.Exact = map[string]string{}
		}
		stored.Exact[name] = string(value)
		if _, storable := inspect(value); !storable {
			return nil
		}
		return value
	}
	for name, step := range c.Steps {
		if len(step.Value) > 0 {
			step.Value = preserve(name, step.Value)
			stored.Steps = stored.Steps.with(name, step)
		}
	}
	if c.Result != nil {
		if exact, _ := inspect(c.Result.Value); !exact {
			result := *c.Result
			result.Value = preserve("", result.Value)
			stored.Result = &result
		}
	}
	return stored
}

// Restore reverses ForStorage on a claim that was just decoded.
func (c *Claim) Restore() {
	for name, text := range c.Exact {
		if step, ok := c.Steps[name]; ok {
			step.Value = jsontext.Value(text)
			c.Steps[name] = step
		} else if name == "" && c.Result != nil {
			c.Result.Value = jsontext.Value(text)
		}
	}
	c.Exact = nil
}

const (
	maxNesting  = 100 // Cosmos DB allows 128 levels, the claim's own included
	exactDigits = 15  // a float64 holds every integer of this length
)

// inspect reports whether Cosmos DB returns the numbers of a valid JSON value
// unchanged, and whether it accepts the value's depth.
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
