// Package door serves AMQP, TLS and HTTP on one listener. It detects the protocol from the first bytes that a
// client sends.
//
//	"AMQP" ──────────────────▶ AMQP
//	16 03, a ClientHello ────▶ TLS ──▶ detect the inner protocol
//	"GET ", "POST ", … ──────▶ HTTP/1.1 ──▶ optional WebSocket upgrade ──▶ AMQP
//	anything else ───────────▶ plain-text error
//
// Invariants:
//
//	D1  A client that does not identify its protocol and finish any TLS handshake within Patience (default ten
//	    seconds) is disconnected. An unknown protocol gets an error message.
//	D2  The protocol handler reads the connection from its first byte.
//	D3  HTTP is always HTTP/1.1, even over TLS, so an aborting handler drops the connection rather than one
//	    stream.
//	D4  The constant Connections limits how many connections are open at once. Others wait to be accepted.
//	D5  When Serve returns, all its goroutines have exited and its connections are closed.
package door
