//go:build unix

package sql_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

// moment is where the proxy holds the end of a transaction.
type moment string

const (
	beforeCommit   moment = "before the server gets COMMIT"
	afterCommit    moment = "before the response to COMMIT arrives"
	beforeRollback moment = "before the server gets ROLLBACK"
)

// trap holds the first transaction that has sent its marker and reaches its moment.
type trap struct {
	marker   []byte
	at       moment
	sprung   atomic.Bool
	client   chan string // receives the application_name of the transaction
	timedOut atomic.Bool // the server has ended the transaction because it was idle
	forward  chan bool   // releases it; false cuts the connection
}

// commitProxy forwards PostgreSQL's protocol, without TLS, from a loopback port to a cluster.
type commitProxy struct {
	server   atomic.Pointer[url.URL] // gets the new connections, like a name in DNS
	address  string
	trap     atomic.Pointer[trap]
	refused  atomic.Int32 // connections that the server did not accept
	clients  sync.Map     // has the names of those that have connected to a server
	readOnly atomic.Int32 // statements that a standby has rejected
}

func startProxy(t *testing.T, server *url.URL) *commitProxy {
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	p := &commitProxy{address: listener.Addr().String()}
	p.server.Store(server)
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { p.serve(t.Context(), client) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})
	return p
}

// source returns the data source name for a client.
func (p *commitProxy) source(client string) string {
	through := *p.server.Load()
	through.Host = p.address
	through.RawQuery += "&application_name=" + client
	return through.String()
}

// arm replaces the trap.
func (p *commitProxy) arm(marker string, at moment) *trap {
	next := &trap{marker: []byte(marker), at: at, client: make(chan string, 1), forward: make(chan bool, 1)}
	p.trap.Store(next)
	return next
}

// hold reports whether the connection continues.
func (tr *trap) hold(ctx context.Context, client string) bool {
	if tr.sprung.Swap(true) {
		return true
	}
	tr.client <- client
	select {
	case forward := <-tr.forward:
		return forward
	case <-ctx.Done():
		return false
	}
}

func (p *commitProxy) serve(ctx context.Context, client net.Conn) {
	defer client.Close()
	server, err := (&net.Dialer{}).DialContext(ctx, "tcp", p.server.Load().Host)
	if err != nil {
		p.refused.Add(1)
		return
	}
	closeBoth := func() {
		client.Close()
		server.Close()
	}
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()

	first, err := readFrame(client, 0)
	if err != nil {
		return
	}
	var startup pgproto3.StartupMessage
	_ = startup.Decode(first[4:]) // fails for a request to cancel a statement, which has no name
	name := startup.Parameters["application_name"]
	p.clients.Store(name, nil)
	if _, err := server.Write(first); err != nil {
		return
	}

	var committing atomic.Pointer[trap] // waits for the response to COMMIT
	var holding atomic.Pointer[trap]    // holds a request
	var responses sync.WaitGroup
	defer responses.Wait()
	responses.Go(func() {
		defer closeBoth()
		copyFrames(client, server, func(frame []byte) bool {
			const idleInTransactionTimeout, readOnlyTransaction = "C25P03\x00", "C25006\x00"
			if frame[0] == 'E' && bytes.Contains(frame, []byte(readOnlyTransaction)) {
				p.readOnly.Add(1)
			}
			if tr := holding.Load(); tr != nil && frame[0] == 'E' && bytes.Contains(frame, []byte(idleInTransactionTimeout)) {
				tr.timedOut.Store(true)
			}
			tr := committing.Swap(nil)
			return tr == nil || !isFrame(frame, 'C', "COMMIT") || tr.hold(ctx, name)
		})
	})
	defer closeBoth()
	var marked *trap
	copyFrames(server, client, func(frame []byte) bool {
		if tr := p.trap.Load(); tr != nil && bytes.Contains(frame, tr.marker) {
			marked = tr
		}
		commit, rollback := isFrame(frame, 'Q', "commit"), isFrame(frame, 'Q', "rollback")
		if marked == nil || !commit && !rollback {
			return true
		}
		tr := marked
		marked = nil
		switch {
		case commit && tr.at == afterCommit:
			committing.Store(tr)
		case commit && tr.at == beforeCommit, rollback && tr.at == beforeRollback:
			holding.Store(tr)
			return tr.hold(ctx, name)
		}
		return true
	})
}

// copyFrames copies messages until a connection fails or pass rejects one.
func copyFrames(to, from net.Conn, pass func(frame []byte) bool) {
	for r := bufio.NewReader(from); ; {
		frame, err := readFrame(r, 1)
		if err != nil || !pass(frame) {
			return
		}
		if _, err := to.Write(frame); err != nil {
			return
		}
	}
}

// readFrame reads a message: its type, which a client's first message lacks, then a length that counts itself.
func readFrame(r io.Reader, typeBytes int) ([]byte, error) {
	header := make([]byte, typeBytes+4)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, err
	}
	frame := bytes.NewBuffer(header)
	_, err := io.CopyN(frame, r, int64(binary.BigEndian.Uint32(header[typeBytes:]))-4)
	return frame.Bytes(), err
}

func isFrame(frame []byte, kind byte, text string) bool {
	return frame[0] == kind && string(frame[5:]) == text+"\x00"
}
