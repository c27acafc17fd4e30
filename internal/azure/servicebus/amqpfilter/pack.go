package amqpfilter

import av "oneeffect/internal/decode/amqpvalue"

// Pack prepares v for sending. It gives each list and map its shortest form, and decodes each stand-in (a string that
// holds the encoding of an AMQP value).
//
// The connection's filter also decodes outgoing stand-ins. So if a decoded value would look like a stand-in itself,
// Pack leaves the decoding to the filter. Otherwise that value would be decoded twice.
func Pack(v av.Value) av.Value { return pack(v, 0) }

func pack(v av.Value, depth int) av.Value {
	switch {
	case v.IsText():
		if original := restore(v, 0); original != nil && restore(original, 0) == nil {
			return original
		}
	case depth >= av.MaxDepth:
	case v.Is(av.Described):
		return rewriteParts(v, depth, pack, pack)
	case v.Is(av.List8, av.List32, av.Map8, av.Map32):
		var items []byte
		count, _ := v.Items()
		if _, ok := v.Rewrite(func(_ int, item av.Value, _ byte) av.Value {
			items = append(items, pack(item, depth+1)...)
			return nil
		}); ok {
			return av.Compound(v[0], int(count), items)
		}
	}
	return v
}
