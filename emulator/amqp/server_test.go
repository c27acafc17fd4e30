package amqp

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	client "github.com/Azure/go-amqp"
)

// testHandler implements Handler with optional functions. By default it accepts every connection, link and
// message, and settles outgoing deliveries with the state that the peer reports.
type testHandler struct {
	open        func(*Conn) *Error
	attach      func(*Link)
	credit      func(*Link)
	transfer    func(*Delivery)
	disposition func(*Delivery, State, bool)
	detached    func(*Link, *Error)
	closed      func(*Conn, error)
}

func (h *testHandler) Open(c *Conn) *Error {
	if h.open != nil {
		return h.open(c)
	}
	return nil
}

func (h *testHandler) Attach(l *Link) {
	if h.attach != nil {
		h.attach(l)
		return
	}
	_ = l.Accept(Acceptance{MaxMessageSize: 2 << 20, Credit: 100})
}

func (h *testHandler) Credit(l *Link) {
	if h.credit != nil {
		h.credit(l)
	}
}

func (h *testHandler) Transfer(d *Delivery) {
	if h.transfer != nil {
		h.transfer(d)
		return
	}
	_ = d.Settle(Accepted{})
}

func (h *testHandler) Disposition(d *Delivery, state State, settled bool) {
	if h.disposition != nil {
		h.disposition(d, state, settled)
		return
	}
	if !settled {
		_ = d.Settle(state)
	}
}

func (h *testHandler) Detached(l *Link, err *Error) {
	if h.detached != nil {
		h.detached(l, err)
	}
}

func (h *testHandler) Closed(c *Conn, err error) {
	if h.closed != nil {
		h.closed(c, err)
	}
}

// served is a server running on one end of a net.Pipe.
type served struct {
	conn net.Conn // the client's end of the pipe
	cut  context.CancelFunc
	err  error // the result of Serve; read it only after the wait method has returned
	wg   sync.WaitGroup
}

func serveOn(t *testing.T, h Handler, o Options) *served {
	t.Helper()
	near, far := net.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	s := &served{conn: &pipeEnd{Conn: near}, cut: cancel}
	s.wg.Go(func() { s.err = Serve(ctx, far, h, o) })
	return s
}

// pipeEnd makes a read after Close return net.ErrClosed, as a TCP connection does. go-amqp treats that error as
// a clean close. A plain net.Pipe returns io.ErrClosedPipe or io.EOF, depending on timing.
type pipeEnd struct {
	net.Conn
	closed atomic.Bool
}

func (p *pipeEnd) Close() error {
	p.closed.Store(true)
	return p.Conn.Close()
}

func (p *pipeEnd) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	if err != nil && p.closed.Load() {
		err = net.ErrClosed
	}
	return n, err
}

// wait waits for Serve to return.
func (s *served) wait() error {
	s.wg.Wait()
	s.cut()
	return s.err
}

// dial opens a go-amqp connection to s.
func dial(t *testing.T, s *served, o *client.ConnOptions) *client.Conn {
	t.Helper()
	if o == nil {
		o = &client.ConnOptions{}
	}
	o.SASLType = client.SASLTypeAnonymous()
	conn, err := client.NewConn(t.Context(), s.conn, o)
	if err != nil {
		t.Fatalf("open a connection: %v", err)
	}
	return conn
}

func newSession(t *testing.T, c *client.Conn) *client.Session {
	t.Helper()
	s, err := c.NewSession(t.Context(), nil)
	if err != nil {
		t.Fatalf("begin a session: %v", err)
	}
	return s
}

func newSender(t *testing.T, s *client.Session, address string, o *client.SenderOptions) *client.Sender {
	t.Helper()
	sender, err := s.NewSender(t.Context(), address, o)
	if err != nil {
		t.Fatalf("attach a sender: %v", err)
	}
	return sender
}

func newReceiver(t *testing.T, s *client.Session, address string, o *client.ReceiverOptions) *client.Receiver {
	t.Helper()
	receiver, err := s.NewReceiver(t.Context(), address, o)
	if err != nil {
		t.Fatalf("attach a receiver: %v", err)
	}
	return receiver
}

// hangUp closes the client's connection and fails the test unless both sides close cleanly.
func hangUp(t *testing.T, s *served, conn *client.Conn) {
	t.Helper()
	if err := conn.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	if err := s.wait(); err != nil {
		t.Errorf("Serve: %v", err)
	}
}

// data encodes a message with a header section, as a broker would add, and one data section.
func data(body []byte) [][]byte {
	return [][]byte{AppendHeader(nil, Header{DeliveryCount: Some[uint32](0)}), AppendData(nil, body)}
}

// bodyOf returns the only data section of a delivery. Handlers call it outside the test's goroutine, so it must
// not use t.Fatal.
func bodyOf(t *testing.T, d *Delivery) []byte {
	t.Helper()
	m, err := SplitMessage(d.Message)
	if err != nil {
		t.Errorf("split a message: %v", err)
		return nil
	}
	sections, err := m.DataSections()
	if err != nil || len(sections) != 1 {
		t.Errorf("%d data sections, %v", len(sections), err)
		return nil
	}
	return sections[0]
}
