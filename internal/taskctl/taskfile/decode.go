package taskfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"oneeffect/internal/decode/content"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// binaryFormats has the leading bytes of binary file formats that a user may pass in place of a CSV file.
var binaryFormats = map[string]string{
	"PK\x03\x04":       "a spreadsheet or a zip archive: save it as CSV",
	"\xd0\xcf\x11\xe0": "a spreadsheet: save it as CSV",
	"\x1f\x8b":         "compressed: unpack it",
	"%PDF":             "a PDF document: export the data as CSV or JSON",
}

// decode returns the file as UTF-8 whose lines end with LF. It leaves invalid UTF-8 as it is.
func decode(file io.Reader, name string, ends *lineEnds) (*bufio.Reader, error) {
	raw := bufio.NewReader(file)
	head, err := peek(raw, 4)
	if err != nil {
		return nil, err
	}
	for signature, advice := range binaryFormats {
		if bytes.HasPrefix(head, []byte(signature)) {
			return nil, errors.New("the file is " + advice)
		}
	}
	charset := encoding.Nop
	if name != "" {
		if charset, err = htmlindex.Get(name); err != nil {
			return nil, fmt.Errorf("--encoding %q is unknown: use a name such as windows-1252 or shift_jis", name)
		}
	}
	if wide := content.WideEncoding(head); wide != nil {
		charset = wide
	} else if charset == unicode.UTF8 || bytes.HasPrefix(head, bom) {
		charset = encoding.Nop // keeps invalid bytes, which the UTF-8 decoder would silently replace
	} else if name != "" {
		all, err := readAll(raw)
		if err != nil {
			return nil, err
		}
		// If the file is valid UTF-8, ignore the named encoding. Decoding it again would change the rows' values, and
		// with them the keys that are derived from those values.
		if utf8.Valid(all) && utf8.RuneCount(all) < len(all) {
			charset = encoding.Nop
		}
		raw.Reset(bytes.NewReader(all))
	}
	return bufio.NewReaderSize(transform.NewReader(raw, transform.Chain(charset.NewDecoder(), ends)), maxLine), nil
}

func peek(r *bufio.Reader, n int) ([]byte, error) {
	head, err := r.Peek(n)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, ReadError{err}
	}
	return head, nil
}

var bom = []byte("\ufeff")

func trim(text []byte) []byte {
	return bytes.TrimSpace(bytes.TrimPrefix(bytes.TrimSpace(text), bom))
}

// notUTF8 is the advice for text in a legacy encoding, which cannot be detected from its bytes.
const notUTF8 = "the text is not UTF-8: save the file as UTF-8, or name its encoding, such as --encoding windows-1252"

func readAll(r io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	switch {
	case err != nil:
		return nil, ReadError{err}
	case len(text) > maxFile:
		return nil, fmt.Errorf("the file has more than %d MiB: split it, or write it as JSON Lines in UTF-8", maxFile>>20)
	}
	return text, nil
}

func checkUTF8(text []byte) error {
	number := 0
	for line := range bytes.Lines(text) {
		if number++; !utf8.Valid(line) || bytes.ContainsRune(line, 0) {
			return fmt.Errorf("line %d: %s", number, notUTF8)
		}
	}
	return nil
}
