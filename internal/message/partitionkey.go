package message

import "strings"

// BreaksPartitionKey reports whether the Cosmos DB SDK would send invalid JSON for a partition key that contains
// r. The SDK quotes the key as a Go string, and JSON lacks the escapes \a, \v, \x and \U.
func BreaksPartitionKey(r rune) bool {
	return r > 0xFFFF || r == 0x7F || r < ' ' && !strings.ContainsRune("\b\f\n\r\t", r)
}
