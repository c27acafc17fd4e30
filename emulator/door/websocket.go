package door

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/coder/websocket"
)

// subprotocols lists the WebSocket subprotocol names for AMQP. "amqp" is from the OASIS binding. "AMQPWSB10" is
// the earlier name, which Azure's JavaScript SDK still uses.
var subprotocols = []string{"amqp", "AMQPWSB10"}

// WebSocket returns a handler for AMQP over WebSocket. It passes each connection to the callback as the byte stream of
// its binary messages, ignoring message boundaries. The callback must close the connection.
func WebSocket(amqp func(context.Context, net.Conn)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		taken := &takeover{ResponseWriter: w}
		ws, err := websocket.Accept(taken, r, &websocket.AcceptOptions{Subprotocols: subprotocols})
		if err != nil {
			return // Accept has already written the error response
		}
		if ws.Subprotocol() == "" {
			c := newStream(ws, taken.conn)
			c.leave(websocket.StatusPolicyViolation, `the WebSocket subprotocol "amqp" is required`)
			return
		}
		ws.SetReadLimit(-1) // messages are streamed, and AMQP limits its own frame size
		amqp(r.Context(), newStream(ws, taken.conn))
	})
}

// takeover is an http.ResponseWriter that records the connection when it is hijacked.
type takeover struct {
	http.ResponseWriter
	conn net.Conn
}

func (t *takeover) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, buffered, err := http.NewResponseController(t.ResponseWriter).Hijack()
	t.conn = c
	return c, buffered, err
}

// stream adapts a WebSocket to net.Conn. Deadlines apply to the underlying connection, so a timeout in the
// middle of a message breaks the stream permanently.
type stream struct {
	net.Conn // the hijacked connection
	ws       *websocket.Conn
	message  io.Reader // the message being read; nil between messages
}

func newStream(ws *websocket.Conn, c net.Conn) *stream { return &stream{Conn: c, ws: ws} }

func (s *stream) Read(p []byte) (int, error) {
	for {
		if s.message == nil {
			kind, message, err := s.ws.Reader(context.Background())
			switch {
			case websocket.CloseStatus(err) == websocket.StatusNormalClosure, websocket.CloseStatus(err) == websocket.StatusGoingAway:
				return 0, io.EOF
			case err != nil:
				return 0, err
			case kind != websocket.MessageBinary:
				s.leave(websocket.StatusUnsupportedData, "AMQP requires binary messages")
				return 0, errors.New("received a WebSocket text message, want binary")
			}
			s.message = message
		}
		n, err := s.message.Read(p)
		if errors.Is(err, io.EOF) {
			s.message, err = nil, nil
		}
		if n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
	}
}

func (s *stream) Write(p []byte) (int, error) {
	if err := s.ws.Write(context.Background(), websocket.MessageBinary, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Close performs the WebSocket closing handshake. It returns nil even if the peer has already disconnected.
func (s *stream) Close() error {
	s.leave(websocket.StatusNormalClosure, "")
	return nil
}

// leave sends a close frame and waits up to farewellTime for the peer's response.
func (s *stream) leave(code websocket.StatusCode, reason string) {
	_ = s.SetDeadline(time.Now().Add(farewellTime)) // the peer may never respond
	_ = s.ws.Close(code, reason)                    // closes the connection even if the handshake fails
}

// NetConn returns the underlying socket. Closing it drops the connection without a closing handshake.
func (s *stream) NetConn() net.Conn {
	if c, ok := s.Conn.(interface{ NetConn() net.Conn }); ok {
		return c.NetConn()
	}
	return s.Conn
}
