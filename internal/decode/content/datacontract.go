package content

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/xml"
	"errors"
	"io"

	"oneeffect/internal/message"
)

// The elements in which DataContractSerializer writes a string and a byte array.
const (
	contractNamespace = "http://schemas.microsoft.com/2003/10/Serialization/"
	stringElement     = "string"
	bytesElement      = "base64Binary"
)

// readTextContract unwraps a string or byte array that .NET's DataContractSerializer has written as textual XML.
// It returns any other XML unchanged, because the handler may expect it.
func (b Body) readTextContract() (_ Body, wrapped bool) {
	// Skip a body that is not XML. In any encoding, only a byte order mark, zero bytes and white space can
	// precede the first "<".
	if !bytes.HasPrefix(bytes.TrimLeft(b.Data, "\x00\xef\xbb\xbf\xfe\xff \t\r\n"), []byte("<")) {
		return b, false
	}
	name, text, ok := onlyElement(b.JSON())
	switch {
	case ok && name == xml.Name{Space: contractNamespace, Local: stringElement}:
		return Body{text, b.ContentType, true}, true
	case ok && name == xml.Name{Space: contractNamespace, Local: bytesElement}:
		data, err := base64.StdEncoding.AppendDecode(nil, bytes.TrimSpace(text))
		return Body{data, b.ContentType, false}, err == nil
	}
	return b, false
}

// onlyElement returns the name and text of a UTF-8 document's element, if it has exactly one.
func onlyElement(document []byte) (name xml.Name, text []byte, ok bool) {
	d := xml.NewDecoder(bytes.NewReader(document))
	d.CharsetReader = func(_ string, decoded io.Reader) (io.Reader, error) { return decoded, nil }
	for inside := false; ; {
		token, err := d.Token()
		switch t := token.(type) {
		case nil:
			return name, text, errors.Is(err, io.EOF)
		case xml.StartElement:
			if name.Local != "" {
				return name, nil, false
			}
			name, inside = t.Name, true
		case xml.EndElement:
			inside = false
		case xml.CharData:
			if inside {
				text = append(text, t...)
			} else if len(bytes.TrimSpace(t)) > 0 {
				return name, nil, false
			}
		}
	}
}

// Record types of .NET's binary XML format, which MC-NBFX specifies. Each text record has a variant, numbered
// type+1, that also closes the current element.
const (
	endElement   = 0x01
	xmlns        = 0x08
	shortElement = 0x40
	zeroText     = 0x80
	oneText      = 0x82
	emptyText    = 0xa8
	// These records start with a one-byte length. For each, type+2 has a two-byte length, and type+4 a four-byte
	// length.
	charsText   = 0x98
	bytesText   = 0x9e
	unicodeText = 0xb6
)

var (
	errContractObject  = errors.New("the body is a .NET object in binary XML, not a string or a byte array: send JSON, or use -format raw")
	errContractDamaged = errors.New("the body is a damaged DataContract string or byte array: correct the producer, or use -format raw")
)

// isBinaryXML reports whether data starts like .NET binary XML: with an element and its namespace declaration.
func isBinaryXML(data []byte) bool {
	return len(data) > 2 && data[0] == shortElement && bytes.HasPrefix(data[min(2+int(data[1]), len(data)):], []byte{xmlns})
}

// startOf returns the .NET binary XML encoding of an element's start tag, in the namespace contractNamespace.
func startOf(element string) []byte {
	start := append([]byte{shortElement, byte(len(element))}, element...)
	return append(append(start, xmlns, byte(len(contractNamespace))), contractNamespace...)
}

// readBinaryContract returns the contents of a string or a byte array in binary XML. A
// writer may divide them into several records.
func readBinaryContract(data []byte) (contents []byte, isText bool, err error) {
	records, isText := bytes.CutPrefix(data, startOf(stringElement))
	if !isText {
		var isBytes bool
		if records, isBytes = bytes.CutPrefix(data, startOf(bytesElement)); !isBytes {
			return nil, false, errContractObject
		}
	}
	for ended := false; !ended; {
		if len(records) == 0 {
			return nil, false, errContractDamaged
		}
		record := records[0]
		ended, records = record&1 == 1, records[1:]
		if record == endElement {
			break
		}
		part, rest, ok := readText(record&^1, records, isText)
		if !ok {
			return nil, false, errContractDamaged
		}
		contents, records = append(contents, part...), rest
	}
	if len(records) > 0 {
		return nil, false, errContractDamaged
	}
	return contents, isText, nil
}

// readText reads the value of a text record in .NET's binary XML. inString is true inside a string element, and
// false inside a byte array.
func readText(record byte, data []byte, inString bool) (value, rest []byte, ok bool) {
	switch record {
	case emptyText:
		return nil, data, true
	case zeroText:
		return []byte("0"), data, inString
	case oneText:
		return []byte("1"), data, inString
	case charsText, charsText + 2, charsText + 4:
		value, rest, ok = cutSized(data, record-charsText)
		return value, rest, ok && inString
	case bytesText, bytesText + 2, bytesText + 4:
		value, rest, ok = cutSized(data, record-bytesText)
		return value, rest, ok && !inString
	case unicodeText, unicodeText + 2, unicodeText + 4:
		value, rest, ok = cutSized(data, record-unicodeText)
		value, exact := message.DecodeExactly(utf16LE, value)
		return value, rest, ok && exact && inString
	}
	return nil, nil, false
}

// cutSized splits a length-prefixed value off data. width is the size of the prefix in bytes; 0 means one byte.
func cutSized(data []byte, width byte) (value, rest []byte, ok bool) {
	var length [4]byte
	n := int(max(width, 1))
	if copy(length[:n], data) < n {
		return nil, nil, false
	}
	size, data := binary.LittleEndian.Uint32(length[:]), data[n:]
	if uint64(size) > uint64(len(data)) {
		return nil, nil, false
	}
	return data[:size], data[size:], true
}
