package message

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"iter"
	"math"
	"math/big"
	"strconv"
	"strings"
)

const (
	maxExact = 1 << 53 // a float64 represents every integer up to this one exactly
	maxPlain = 1e21    // canonical JSON (RFC 8785) writes this and larger numbers with an exponent
)

// AllDigits is the result of Digits for a text whose canonical form rounds no number.
const AllDigits = "all"

// Digits distinguishes JSON texts that have the same fingerprint only because Canonical rounds long decimals, such as
// 0.1 and 0.10000000000000000001. It returns a hash of the unrounded text, or AllDigits if nothing is rounded. It
// returns "" for some invalid texts; Canonical reports why.
//
// Store the result next to the fingerprint, and compare it with SameDigits. It is kept separate so that every release
// computes the same fingerprint.
func Digits(text []byte) string {
	rounded := false
	for from, to := range Numbers(text) {
		literal := string(text[from:to])
		if len(literal) <= plainDigits && !strings.ContainsAny(literal, "eE") {
			continue
		}
		if !jsontext.Value(literal).IsValid() || checkNumber(literal) != nil {
			return ""
		}
		rounded = rounded || exactNumber(literal) != exactNumber(canonicalNumber(literal))
	}
	if !rounded {
		return AllDigits
	}
	form, err := canonicalWith(text, exactNumber)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(form)
	return hex.EncodeToString(sum[:16])
}

// CanonicalExact returns canonical JSON. Unlike Canonical, it rounds no number. Two texts give the same result if and
// only if their values are equal.
func CanonicalExact(text []byte) ([]byte, error) {
	if err := checkNumbers(text); err != nil {
		return nil, err
	}
	return canonicalWith(text, func(literal string) string {
		exact := exactNumber(literal)
		if short := canonicalNumber(exact); exactNumber(short) == exact {
			return short
		}
		return exact
	})
}

// SameSpelling reports whether two JSON texts are equal apart from white space, escapes and the order of fields. Unlike
// a fingerprint, it distinguishes 2.0 from 2, because a downstream may do so too.
func SameSpelling(a, b []byte) bool {
	asWritten := func(literal string) string { return literal }
	formA, errA := canonicalWith(a, asWritten)
	formB, errB := canonicalWith(b, asWritten)
	return errA == nil && errB == nil && string(formA) == string(formB)
}

// SameDigits compares two results of Digits, to tell apart JSON texts whose fingerprints are equal only because
// long decimals were rounded. An empty argument, from a record that was stored without digits, matches anything.
func SameDigits(a, b string) bool { return a == b || a == "" || b == "" }

// HasLargeInteger reports whether a JSON text contains an integer beyond 2^53.
func HasLargeInteger(text []byte) bool {
	if plainNumbers(text) {
		return false
	}
	for from, to := range Numbers(text) {
		if largeInteger(string(text[from:to])) {
			return true
		}
	}
	return false
}

// largeInteger reports whether a JSON number is beyond 2^53 and counts as an integer. A literal with a point or
// exponent counts only if canonical JSON (RFC 8785) writes it as plain digits: 1e18 counts, but 1e21 does not.
func largeInteger(literal string) bool {
	if !strings.ContainsAny(literal, ".eE") {
		whole, err := strconv.ParseInt(literal, 10, 64)
		return err != nil || whole > maxExact || whole < -maxExact
	}
	value, _ := strconv.ParseFloat(literal, 64) // infinite if out of range
	return math.Abs(value) > maxExact && math.Abs(value) < maxPlain
}

// canonicalNumber is the RFC 8785 form of a valid number, except that a large integer
// is never rounded.
func canonicalNumber(literal string) string {
	rounded := jsontext.Value(literal)
	_ = rounded.Canonicalize() // cannot fail on a valid number
	if !largeInteger(literal) || exactNumber(string(rounded)) == exactNumber(literal) {
		return string(rounded)
	}
	sign, digits, exponent := splitNumber(literal)
	point := int(exponent.Int64()) // digits before the decimal point: 16 to 309 for a large integer in float64's range
	if point < len(digits) {
		return sign + digits[:point] + "." + digits[point:]
	}
	return sign + digits + strings.Repeat("0", point-len(digits))
}

// exactNumber normalises a valid JSON number without rounding, so that equal values such as 1.0 and 1e0 give the
// same text.
func exactNumber(literal string) string {
	sign, digits, exponent := splitNumber(literal)
	if digits == "" {
		return "0"
	}
	return sign + "0." + digits + "e" + exponent.String()
}

// splitNumber splits a valid number into its sign, significant digits and exponent. The digits have no leading or
// trailing zeros. For example, -12.50 is -0.125 × 10^2, and gives "-", "125" and 2.
func splitNumber(literal string) (sign, digits string, exponent *big.Int) {
	if rest, negative := strings.CutPrefix(literal, "-"); negative {
		sign, literal = "-", rest
	}
	var written int64
	if i := strings.IndexAny(literal, "eE"); i >= 0 {
		written, _ = strconv.ParseInt(literal[i+1:], 10, 64) // an exponent out of range is clamped
		literal = literal[:i]
	}
	whole, fraction, _ := strings.Cut(literal, ".")
	digits = strings.TrimLeft(whole+fraction, "0")
	exponent = big.NewInt(int64(len(digits) - len(fraction)))
	return sign, strings.TrimRight(digits, "0"), exponent.Add(exponent, big.NewInt(written))
}

// Numbers yields the start and end offset of each number in a JSON text.
func Numbers(text []byte) iter.Seq2[int, int] {
	return func(yield func(int, int) bool) {
		for i := 0; i < len(text); i++ {
			switch c := text[i]; {
			case c == '"':
				i = closing(text, i)
			case c == '-' || '0' <= c && c <= '9':
				from := i
				for i+1 < len(text) && strings.IndexByte("0123456789.eE+-", text[i+1]) >= 0 {
					i++
				}
				if !yield(from, i+1) {
					return
				}
			}
		}
	}
}
