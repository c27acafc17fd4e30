// Package amqp implements the server side of AMQP 1.0, following the OASIS specification (amqp-core v1.0, parts 1
// to 3 and 5). It handles connections, sessions, links and deliveries. Queues, locks and tokens are left to a
// [Handler].
//
//	            ┌── reader ──▶ Handler.Open, Attach, Credit, Transfer, Disposition, Detached
//	net.Conn ◀──┤
//	            └── writer ◀── Link.Accept, Refuse, Send, Drained, Detach · Delivery.Settle · Conn.Close
//
// Invariants:
//
//	A1  The codec never panics and never allocates for a declared length that exceeds the input. Every decoding
//	    failure is a *DecodeError.
//	A2  The bare message passes through byte for byte. Sections alias the encoded message, and unmodified values
//	    in a map section keep their original encoding.
//	A3  Only the reader goroutine calls the handler, except that the writer goroutine also calls Handler.Credit.
//	    Handler.Closed is the last call. The package holds no lock while it calls the handler, so the handler may
//	    call back into the package.
//	A4  Methods of Conn, Link and Delivery are safe for concurrent use, never wait for the peer and never call
//	    the handler. The handler may therefore call them while holding its own locks.
//	A5  No frame is sent for a link after its session closes, or for a session after its connection closes. A
//	    late call returns an error instead.
//	A6  When the peer sends a detach, end or close frame, the handler is notified before the peer receives the
//	    response. By the time of the response, the links' resources are therefore released.
//	A7  Frames, windows, sessions, links and the write queue all have limits.
//	A8  When Serve returns, all its goroutines have exited and the net.Conn is closed.
//
// The package does not resume links (it ignores the unsettled map of an attach), initiate sessions or links, or
// support SASL challenges. It does not support transactions: the handler must reject an attach with Coordinator
// set. For TLS, pass a TLS net.Conn.
package amqp
