// Package atom encodes and decodes the XML documents of the Service Bus management API: errors, and ATOM entries
// and feeds that describe queues, topics, subscriptions, rules or namespaces. It does not interpret their values.
//
//	<entry>
//	  <title>orders</title>
//	  <content type="application/xml">
//	    <QueueDescription>…</QueueDescription>
//	  </content>
//	</entry>
//
// Invariants:
//
//	A1  Encoding a decoded document and decoding it again yields the same value.
//	A2  Omitted elements decode as nil, so callers can distinguish them from zero values.
//	A3  Read-only elements sent by a client, such as counts and timestamps, are discarded.
//	A4  Elements are decoded in any order and with any namespace prefix. As in Azure, unknown elements are
//	    ignored.
//	A5  Elements are encoded with Azure's order and prefixes, because some clients depend on them.
//	A6  Any malformed document produces an error that gives the cause.
package atom
