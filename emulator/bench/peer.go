package main

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"time"

	"oneeffect/emulator/amqp"
)

// window is the maximum number of unsettled messages per peer. It equals the link credit that the emulator
// grants to a sender.
const window = 1000

// peer is a minimal AMQP client with one session. It is not safe for concurrent use. To save system calls, it
// buffers outgoing frames and writes them only when it has no more input to process.
type peer struct {
	conn  net.Conn
	in    *bufio.Reader
	out   []byte // encoded frames that have not been written yet
	links uint32 // number of links attached, which is also the next handle

	received uint32 // number of transfer frames received
	sent     uint32 // number of transfer frames sent; also the next delivery-id, as each message is one frame

	credit  uint32 // remaining link-credit of the sender link
	count   uint32 // delivery-count of the link attached last
	settled int    // deliveries that the server has settled during the current send or receive
	unread  uint32 // unused link-credit of the receiver link
}

var (
	headerSASL = []byte("AMQP\x03\x01\x00\x00")
	headerAMQP = []byte("AMQP\x00\x01\x00\x00")
	// saslAnonymous is a sasl-init frame for the ANONYMOUS mechanism. Authorization follows later, through
	// $cbs.
	saslAnonymous = []byte("\x00\x00\x00\x19\x02\x01\x00\x00\x00\x53\x41\xc0\x0c\x01\xa3\x09ANONYMOUS")
)

// dialPeer opens a connection and a session, and authorizes them for the whole namespace. Cancelling ctx
// interrupts all I/O on the connection.
func dialPeer(ctx context.Context, address string) (*peer, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	p, err := newPeer(ctx, conn)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open a connection: %w", err), conn.Close())
	}
	return p, nil
}

func newPeer(ctx context.Context, conn net.Conn) (*peer, error) {
	p := &peer{conn: conn, in: bufio.NewReaderSize(conn, 64<<10)}
	context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) }) // fails only if conn is closed
	if err := p.shakeHands(); err != nil {
		return nil, err
	}
	if err := p.put(&amqp.Open{ContainerID: "bench", Hostname: "localhost"}, nil); err != nil {
		return nil, err
	}
	if err := p.put(&amqp.Begin{IncomingWindow: 5 * window, OutgoingWindow: 5 * window}, nil); err != nil {
		return nil, err
	}
	if err := await[*amqp.Begin](p); err != nil {
		return nil, err
	}
	return p, p.putToken()
}

func (p *peer) shakeHands() error {
	if _, err := p.conn.Write(append(append([]byte(nil), headerSASL...), saslAnonymous...)); err != nil {
		return err
	}
	if err := p.expect(headerSASL); err != nil {
		return err
	}
	for range 2 { // skip sasl-mechanisms and sasl-outcome; a failure closes the connection
		b, err := p.frame()
		if err != nil {
			return err
		}
		_, _ = p.in.Discard(len(b)) // cannot fail: the frame is buffered
	}
	p.out = append(p.out, headerAMQP...)
	if err := p.flush(); err != nil {
		return err
	}
	return p.expect(headerAMQP)
}

func (p *peer) expect(want []byte) error {
	got := make([]byte, len(want))
	if _, err := io.ReadFull(p.in, got); err != nil {
		return fmt.Errorf("read a protocol header: %w", err)
	}
	if string(got) != string(want) {
		return fmt.Errorf("protocol header % x, want % x", got, want)
	}
	return nil
}

// put queues a frame for the next flush.
func (p *peer) put(body amqp.Performative, payload []byte) error {
	var err error
	p.out, err = amqp.AppendFrame(p.out, amqp.Frame{Body: body, Payload: payload})
	return err
}

func (p *peer) flush() error {
	if len(p.out) == 0 {
		return nil
	}
	_, err := p.conn.Write(p.out)
	p.out = p.out[:0]
	return err
}

// frame blocks until a whole frame has arrived, and returns it without consuming it.
func (p *peer) frame() ([]byte, error) {
	head, err := p.in.Peek(4)
	if err != nil {
		return nil, err
	}
	return p.in.Peek(int(binary.BigEndian.Uint32(head)))
}

// handle reads one frame, updates the credit and settlement counters, and returns the frame's body. If no
// input is buffered, it first flushes the queued frames.
func (p *peer) handle() (amqp.Performative, error) {
	if p.in.Buffered() == 0 {
		if err := p.flush(); err != nil {
			return nil, err
		}
	}
	b, err := p.frame()
	if err != nil {
		return nil, err
	}
	f, err := amqp.DecodeFrame(b)
	if err != nil {
		return nil, err
	}
	switch body := f.Body.(type) {
	case *amqp.Flow:
		if body.Handle.Set {
			p.credit = body.LinkCredit.Value - (p.count - body.DeliveryCount.Value)
		}
	case *amqp.Transfer:
		p.received++
	case *amqp.Disposition:
		if _, ok := body.State.(amqp.Accepted); !ok {
			return nil, fmt.Errorf("unexpected delivery outcome %T %+v", body.State, body.State)
		}
		p.settled += int(body.Last.Or(body.First) - body.First + 1)
	case *amqp.Detach:
		return nil, errors.Join(errors.New("the server has detached a link"), errorOf(body.Error))
	case *amqp.Close:
		return nil, errors.Join(errors.New("the server has closed the connection"), errorOf(body.Error))
	}
	_, err = p.in.Discard(len(b))
	return f.Body, err
}

func errorOf(e *amqp.Error) error {
	if e == nil {
		return nil
	}
	return e
}

// await handles frames until one of type T arrives.
func await[T amqp.Performative](p *peer) error {
	for {
		body, err := p.handle()
		if err != nil {
			return err
		}
		if _, ok := body.(T); ok {
			return nil
		}
	}
}

// attach attaches a sender or receiver link and waits for the server's attach. Like the SDK, a receiver uses
// rcv-settle-mode second, so the server confirms every settlement.
func (p *peer) attach(role amqp.Role, address, reply string) error {
	a := amqp.Attach{Name: "link " + strconv.Itoa(int(p.links)), Handle: p.links, Role: role, Source: &amqp.Source{}, Target: &amqp.Target{Address: reply}}
	if role == amqp.RoleSender {
		a.Target.Address = address
		a.InitialDeliveryCount = amqp.Some[uint32](0)
	} else {
		a.Source.Address = address
		a.RcvSettleMode = amqp.Some(amqp.ReceiveSecond)
	}
	p.links++
	p.count, p.credit = 0, 0
	if err := p.put(&a, nil); err != nil {
		return err
	}
	if err := await[*amqp.Attach](p); err != nil {
		return fmt.Errorf("attach to %s: %w", address, err)
	}
	return nil
}

// give sets the link-credit of the most recently attached link, which must be a receiver.
func (p *peer) give(credit uint32) error {
	p.unread = credit
	return p.put(&amqp.Flow{
		NextIncomingID: amqp.Some(p.received), IncomingWindow: 5 * window, NextOutgoingID: p.sent, OutgoingWindow: 5 * window,
		Handle: amqp.Some(p.links - 1), DeliveryCount: amqp.Some(p.count), LinkCredit: amqp.Some(credit),
	}, nil)
}

// transfer queues a message on the most recently attached link, which must be a sender.
func (p *peer) transfer(message []byte) error {
	var tag [8]byte
	binary.BigEndian.PutUint64(tag[:], uint64(p.sent))
	err := p.put(&amqp.Transfer{
		Handle: p.links - 1, DeliveryID: amqp.Some(p.sent), DeliveryTag: tag[:], MessageFormat: amqp.Some[uint32](0),
	}, message)
	p.sent++
	p.count++
	p.credit--
	return err
}

// putToken sends a shared access signature for the whole namespace to $cbs.
func (p *peer) putToken() error {
	if err := errors.Join(p.attach(amqp.RoleReceiver, "$cbs", "tokens"), p.give(1)); err != nil {
		return err
	}
	if err := p.attach(amqp.RoleSender, "$cbs", ""); err != nil {
		return err
	}
	for p.credit == 0 {
		if err := await[*amqp.Flow](p); err != nil {
			return err
		}
	}
	const resource = "sb://localhost/"
	expiry := strconv.FormatInt(time.Now().Add(time.Hour).Unix(), 10)
	mac := hmac.New(sha256.New, []byte(sasKey))
	mac.Write([]byte(url.QueryEscape(resource) + "\n" + expiry))
	token := "SharedAccessSignature sr=" + url.QueryEscape(resource) +
		"&sig=" + url.QueryEscape(base64.StdEncoding.EncodeToString(mac.Sum(nil))) + "&se=" + expiry + "&skn=RootManageSharedAccessKey"
	m, err1 := amqp.AppendProperties(nil, amqp.Properties{MessageID: "token", ReplyTo: amqp.Some("tokens")})
	m, err2 := amqp.AppendMap(m, amqp.KindApplicationProperties, amqp.Map{
		{Key: "operation", Value: "put-token"}, {Key: "type", Value: "servicebus.windows.net:sastoken"}, {Key: "name", Value: resource},
	})
	m, err3 := amqp.AppendValue(m, token)
	if err := errors.Join(err1, err2, err3, p.transfer(m)); err != nil {
		return err
	}
	if err := await[*amqp.Transfer](p); err != nil { // The reply's status is not checked: a rejected token makes the next attach fail.
		return fmt.Errorf("put a token: %w", err)
	}
	p.settled = 0
	return nil
}

// close sends a close frame and waits for the server to close the connection.
func (p *peer) close() error {
	err := p.put(&amqp.Close{}, nil)
	if err == nil {
		err = p.flush()
	}
	for err == nil {
		var b []byte
		if b, err = p.frame(); err == nil {
			_, err = p.in.Discard(len(b))
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return errors.Join(err, p.conn.Close())
}
