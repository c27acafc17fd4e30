// Package content decodes the bodies that other systems' producers send.
//
//	AMQP map or list ─▶ FromAMQP ─┐
//	gzip, DataContract ─▶ Unwrap ─┴▶ Text or JSON ─▶ Unquote, if the reader needs it
//
// A body is read as follows:
//
//   - Bytes, as AMQP data or a binary value: UTF-8, UTF-16 or UTF-32, with or without a byte
//     order mark; otherwise by the content type's charset.
//   - An AMQP string: its text. A charset is ignored.
//   - An AMQP map, list or other value: JSON with sorted keys, up to 1 MiB.
//   - An AMQP sequence: one array of the elements of all sections, up to 1 MiB.
//   - gzip, with or without a content encoding: its contents, up to 1 MiB.
//   - A DataContract string or base64Binary, in binary or textual XML: its contents.
//
// Claim ids and fingerprints derive from the results, so a body that is accepted must
// always give the same result. Damaged text is not repaired: two keys could become equal. The one
// exception is [ReplaceHalves], whose caller must check that no key depends on a replacement.
//
// [IndentJSON] and [EscapeControls] prepare such untrusted JSON for a terminal or a page.
package content
