package content

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
)

// MaxSize limits a body that is decompressed or converted from an AMQP value, in bytes. It equals the Premium tier's
// default limit on message size. An expanded body thus uses no more memory than the largest uncompressed message.
const MaxSize = 1 << 20

// maxWrappers limits the layers that Unwrap removes. Three allow for gzip both inside and outside a DataContract
// element.
const maxWrappers = 3

// Unwrap removes gzip compression, and the XML element in which .NET's DataContractSerializer puts a string or a
// byte array. Few producers set a content encoding, so it recognises both by their first bytes. No JSON starts
// with those bytes.
func (b Body) Unwrap() (_ Body, err error) {
	for range maxWrappers + 1 {
		switch {
		case IsGzip(b.Data):
			b, err = b.Decompress()
		case isBinaryXML(b.Data):
			b.Data, b.IsText, err = readBinaryContract(b.Data)
		default:
			inner, wrapped := b.readTextContract()
			if !wrapped {
				return b, nil
			}
			b = inner
		}
		if err != nil {
			return Body{}, err
		}
	}
	return Body{}, fmt.Errorf("the body is compressed or wrapped more than %d times: correct the producer, or use -format raw", maxWrappers)
}

// IsGzip reports whether data starts like a gzip stream.
func IsGzip(data []byte) bool { return bytes.HasPrefix(data, []byte{0x1f, 0x8b}) }

var errTooLarge = fmt.Errorf("the gzip body expands to more than %d MiB: send less data, or use -format raw and decompress it in the handler", MaxSize>>20)

// Decompress returns the contents of a gzip body.
func (b Body) Decompress() (Body, error) {
	r, err := gzip.NewReader(bytes.NewReader(b.Data))
	if err == nil {
		b.Data, err = io.ReadAll(io.LimitReader(r, MaxSize+1))
	}
	switch {
	case err != nil:
		return Body{}, fmt.Errorf("the gzip body is damaged (%w): have the producer close its gzip stream before it sends", err)
	case len(b.Data) > MaxSize:
		return Body{}, errTooLarge
	}
	return b, nil
}
