package amqpvalue

import (
	"math/big"
	"strconv"
	"strings"
)

// Decimal is the exact text of an AMQP decimal, with its trailing zeros: "129.50", "-3", "1e+90",
// "NaN", "Infinity" or "-Infinity".
type Decimal string

func (d Decimal) String() string { return string(d) }

// Finite reports whether d is a valid JSON number.
func (d Decimal) Finite() bool { return d != "NaN" && !strings.HasSuffix(string(d), "Infinity") }

// MarshalJSON writes a number, or a string if d is not finite.
func (d Decimal) MarshalJSON() ([]byte, error) {
	if !d.Finite() {
		return strconv.AppendQuote(nil, string(d)), nil
	}
	return []byte(d), nil
}

// decimalFormats are the IEEE 754-2008 formats with a binary integer coefficient, by size in bytes.
var decimalFormats = map[int]struct{ exponentBits, bias, digits int }{
	4: {8, 101, 7}, 8: {10, 398, 16}, 16: {14, 6176, 34},
}

// decimalOf corrects for a bug in Microsoft.Azure.Amqp, which the .NET clients use. That library encodes the exponent e
// of a System.Decimal as e-dotnetOffset. Its own decoder reads only the exponent's lowest 8 bits, which are correct.
const (
	dotnetOffset   = 4608
	dotnetMaxScale = 28
	dotnetBits     = 96
)

// maxPlainExponent is the largest absolute exponent for which a decimal is written without e notation.
const maxPlainExponent = 40

// decimalOf decodes an AMQP decimal of 4, 8 or 16 bytes.
func decimalOf(data []byte) Decimal {
	format, sign := decimalFormats[len(data)], ""
	if data[0]&0x80 != 0 {
		sign = "-"
	}
	switch data[0] & 0x7c {
	case 0x7c:
		return "NaN"
	case 0x78:
		return Decimal(sign + "Infinity")
	}
	all, width := new(big.Int).SetBytes(data), 8*len(data)-1-format.exponentBits
	// If the two bits after the sign are 11, the exponent starts two bits later, and the coefficient has the implied
	// leading bits 100.
	large := data[0]&0x60 == 0x60
	if large {
		width -= 2
	}
	exponent := int(new(big.Int).Rsh(all, uint(width)).Int64())&(1<<format.exponentBits-1) - format.bias
	coefficient := all.Mod(all, new(big.Int).Lsh(big.NewInt(1), uint(width)))
	if large {
		coefficient.SetBit(coefficient, width+2, 1)
	}
	if scale := -exponent - dotnetOffset; scale >= 0 && scale <= dotnetMaxScale && coefficient.BitLen() <= dotnetBits {
		exponent = -scale
	}
	digits := coefficient.String()
	if len(digits) > format.digits { // IEEE 754 defines a coefficient with too many digits as zero
		digits = "0"
	}
	return Decimal(sign + scaled(digits, exponent))
}

// scaled writes digits × 10^exponent.
func scaled(digits string, exponent int) string {
	switch {
	case exponent > maxPlainExponent:
		return digits + "e+" + strconv.Itoa(exponent)
	case exponent < -maxPlainExponent:
		return digits + "e" + strconv.Itoa(exponent)
	case exponent < 0:
		digits = strings.Repeat("0", max(1-exponent-len(digits), 0)) + digits
		return digits[:len(digits)+exponent] + "." + digits[len(digits)+exponent:]
	case digits == "0":
		return digits
	}
	return digits + strings.Repeat("0", exponent)
}
