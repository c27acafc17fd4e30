package door_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/door"
)

// The protocol's handler reads the connection from its first byte, including the bytes used for detection (door/D2).
func TestDetection_HandlerReadsFromFirstByte(t *testing.T) {
	for _, road := range roads {
		for _, piece := range []int{1, 3, 8, 100} { // bytes per write
			t.Run(fmt.Sprintf("AMQP %s in pieces of %d", road, piece), func(t *testing.T) {
				inBubble(t, func(t *testing.T, w *world) {
					const hello = "AMQP\x03\x01\x00\x00 and what follows"
					c, _ := w.come(road)
					go func() {
						for rest := hello; rest != ""; {
							n := min(piece, len(rest))
							if _, err := io.WriteString(c, rest[:n]); err != nil {
								return
							}
							rest = rest[n:]
						}
					}()
					if got := w.read(c, len(hello)); got != hello {
						t.Errorf("AMQP got %q", got)
					}
				})
			})
		}
		for _, method := range []string{"GET", "PUT", "POST", "PATCH", "DELETE", "OPTIONS", "TRACE"} {
			t.Run(method+" "+road, func(t *testing.T) {
				inBubble(t, func(t *testing.T, w *world) {
					r, err := http.NewRequestWithContext(t.Context(), method, "https://localhost/a/b", strings.NewReader("body"))
					if err != nil {
						t.Fatal(err)
					}
					if road == "plainly" {
						r.URL.Scheme = "http"
					}
					answer, err := w.client(road).Do(r)
					if err != nil {
						t.Fatal(err)
					}
					defer answer.Body.Close()
					got, err := io.ReadAll(answer.Body)
					if want := "HTTP/1.1 " + method + " /a/b body " + road; string(got) != want || err != nil {
						t.Errorf("HTTP got %q (%v), want %q", got, err, want)
					}
				})
			})
		}
	}
}

// HEAD, CONNECT and PRI requests are detected as HTTP, and reach the handler with their method intact (door/D2).
//
// These methods need raw requests. A HEAD response has no body to echo the method in, CONNECT has no path, and
// PRI starts an HTTP/2 connection without negotiation.
func TestDetection_UnusualHTTPMethods(t *testing.T) {
	for method, request := range map[string]string{
		"HEAD":    "HEAD / HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"CONNECT": "CONNECT localhost:443 HTTP/1.1\r\nHost: localhost:443\r\n\r\n",
		"PRI":     "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
	} {
		t.Run(method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				asked := make(chan string, 1)
				d, _ := served(t)
				d.HTTP = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { asked <- r.Method })
				w := start(t, d, newPipes())
				c, _ := w.come("plainly")
				w.send(c, request)
				w.read(c, len("HTTP/1.1 "))
				select {
				case got := <-asked:
					if got != method {
						t.Errorf("the server was asked to %s", got)
					}
				default:
					t.Error("something else answered")
				}
			})
		})
	}
}

// A client with an unknown protocol gets an error message (door/D1).
func TestDetection_RejectsUnknownProtocol(t *testing.T) {
	for name, test := range map[string]struct{ first, got string }{
		"a byte that nothing begins with": {"*", "2a"},
		"Kafka":                           {"\x00\x00\x00\x2c\x00\x12\x00\x03", "00 00 00 2c 00 12 00 03"},
		"almost AMQP":                     {"AMQX", "41 4d 51 58"},
		"a method of nobody":              {"BREW /tea", "42 52 45 57"},
		"TLS inside TLS":                  {"\x16\x03\x01", "16 03 01"},
	} {
		for _, road := range roads {
			if road == "plainly" && strings.HasPrefix(name, "TLS") {
				continue
			}
			t.Run(name+" "+road, func(t *testing.T) {
				inBubble(t, func(t *testing.T, w *world) {
					c, _ := w.come(road)
					begun := time.Now()
					w.send(c, test.first)
					got := w.wantCut(c)
					if !strings.HasPrefix(got, "HTTP/1.1 400 ") || !strings.Contains(got, "AMQP 1.0, TLS and HTTP/1.1") || !strings.Contains(got, test.got) {
						t.Errorf("it was told %q", got)
					}
					if took := time.Since(begun); took > time.Second {
						t.Errorf("it took %v", took)
					}
				})
			})
		}
	}
}

func TestDetection_RejectsDisabledProtocol(t *testing.T) {
	for _, first := range []string{"AMQP\x00\x01\x00\x00", "\x16\x03\x01\x02\x00"} {
		synctest.Test(t, func(t *testing.T) {
			d, _ := served(t)
			d.AMQP, d.TLS = nil, nil
			w := start(t, d, newPipes())
			c, _ := w.come("plainly")
			w.send(c, first)
			if got := w.wantCut(c); !strings.Contains(got, "This port accepts HTTP/1.1, ") {
				t.Errorf("it was told %q", got)
			}
		})
	}
}

// A client that does not identify its protocol in time is disconnected (door/D1).
func TestDetection_TimesOut(t *testing.T) {
	for name, hesitate := range map[string]func(w *world) net.Conn{
		"says nothing":       func(w *world) net.Conn { return w.dial() },
		"stops at AM":        func(w *world) net.Conn { c := w.dial(); w.send(c, "AM"); return c },
		"stops at OPTIONS":   func(w *world) net.Conn { c := w.dial(); w.send(c, "OPTIONS"); return c },
		"stops in the hello": func(w *world) net.Conn { c := w.dial(); w.send(c, "\x16\x03\x01\x02\x00\x01"); return c },
		"sends byte by byte": func(w *world) net.Conn {
			c := w.dial()
			go func() {
				for _, b := range "OPT" {
					time.Sleep(3 * time.Second)
					if _, err := io.WriteString(c, string(b)); err != nil {
						return
					}
				}
			}()
			return c
		},
		"is silent under TLS": func(w *world) net.Conn { c, _ := w.come("over TLS"); return c },
		"stops at A under TLS": func(w *world) net.Conn {
			c, _ := w.come("over TLS")
			w.send(c, "A")
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				begun := time.Now()
				if got := w.wantCut(hesitate(w)); strings.Contains(got, "HTTP") {
					t.Errorf("it was told %q", got)
				}
				if took := time.Since(begun); took != 10*time.Second {
					t.Errorf("it was cut after %v", took)
				}
			})
		})
	}
}

func TestDetection_SlowClientDoesNotBlockOthers(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		begun := time.Now()
		for range 100 {
			w.send(w.dial(), "\x16\x03\x01")
		}
		c, _ := w.come("plainly")
		w.send(c, "AMQP")
		if w.read(c, 4) != "AMQP" || time.Since(begun) > 0 {
			t.Errorf("it took %v", time.Since(begun))
		}
	})
}

func TestDetection_ClearsDeadline(t *testing.T) {
	for _, road := range roads {
		inBubble(t, func(t *testing.T, w *world) {
			c, _ := w.come(road)
			w.send(c, "AMQP")
			w.read(c, 4)
			time.Sleep(time.Hour)
			w.send(c, "still here")
			if got := w.read(c, 10); got != "still here" {
				t.Errorf("%s: %q", road, got)
			}
		})
	}
}

// HTTP is always HTTP/1.1, so a handler that aborts drops the whole connection (door/D3).
func TestHTTP_AbortDropsConnection(t *testing.T) {
	for _, road := range roads {
		inBubble(t, func(t *testing.T, w *world) {
			// Over TLS, this client also offers HTTP/2, which the server must not select.
			c, _ := w.come(road)
			w.send(c, "GET /abort HTTP/1.1\r\nHost: localhost\r\n\r\n")
			if got := w.wantCut(c); got != "" {
				t.Errorf("%s: %q came", road, got)
			}
		})
	}
}

// Connections beyond the limit wait to be accepted (door/D4).
func TestServe_LimitsConnections(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var cuts []func()
		for i := range door.Connections {
			c, cut := w.come("plainly")
			first := "AMQP"
			if i == 0 {
				first = "GET /held HTTP/1.1\r\nHost: localhost\r\n\r\n"
			}
			w.send(c, first)
			cuts = append(cuts, cut)
		}
		synctest.Wait()
		for _, leaves := range cuts[:2] { // close one HTTP connection, then one AMQP connection
			came := make(chan struct{})
			go func() {
				defer close(came)
				w.send(w.dial(), "AMQP")
			}()
			synctest.Wait()
			select {
			case <-came:
				t.Error("one more came in than there is room for")
			default:
			}
			leaves()
			<-came
		}
	})
}

// When Serve returns, all its goroutines have exited (door/D5). synctest fails the test if a goroutine leaks.
func TestServe_ShutdownLeaksNothing(t *testing.T) {
	for name, busy := range map[string]func(w *world){
		"nothing":            func(*world) {},
		"silence":            func(w *world) { w.dial() },
		"half a hello":       func(w *world) { w.send(w.dial(), "\x16\x03\x01\x02\x00\x01") },
		"silence under TLS":  func(w *world) { w.come("over TLS") },
		"AMQP":               func(w *world) { c, _ := w.come("plainly"); w.send(c, "AMQP"); w.read(c, 4) },
		"AMQP over TLS":      func(w *world) { c, _ := w.come("over TLS"); w.send(c, "AMQP"); w.read(c, 4) },
		"half a request":     func(w *world) { w.send(w.dial(), "GET /held HTT") },
		"a request":          func(w *world) { w.send(w.dial(), "GET /held HTTP/1.1\r\nHost: localhost\r\n\r\n") },
		"a request over TLS": func(w *world) { c, _ := w.come("over TLS"); w.send(c, "GET /held HTTP/1.1\r\nHost: localhost\r\n\r\n") },
		"a WebSocket":        func(w *world) { w.webSocket("plainly", "amqp") },
		"a secure WebSocket": func(w *world) { w.webSocket("over TLS", "amqp") },
		"a refusal":          func(w *world) { c := w.dial(); w.send(c, "*"); w.read(c, 4) },
		"all of a refusal unread": func(w *world) {
			w.send(w.dial(), "*")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				busy(w)
				synctest.Wait()
				begun := time.Now()
				w.shut()
				// The limit allows 1 s for shutdownGrace and 5 s for sending the TLS close_notify alert, plus a margin.
				if took := time.Since(begun); took > 7*time.Second {
					t.Errorf("it took %v to end", took)
				}
			})
		})
	}
}

func TestServe_RetriesOnlyTemporaryAcceptErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := served(t)
		l := newPipes()
		for range 3 {
			l.fails <- &net.OpError{Op: "accept", Err: syscall.EMFILE}
		}
		w := start(t, d, l)
		begun := time.Now()
		c, _ := w.come("plainly")
		w.send(c, "AMQP")
		w.read(c, 4)
		if took := time.Since(begun); took != 35*time.Millisecond {
			t.Errorf("it took %v to recover", took)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		d, _ := served(t)
		l := newPipes()
		broken := errors.New("broken")
		l.fails <- broken
		ctx, end := context.WithCancelCause(t.Context())
		d.Serve(ctx, l, func(err error) { end(err) })
		if cause := context.Cause(ctx); !errors.Is(cause, broken) {
			t.Errorf("it said %v", cause)
		}
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("the listener is still open: %v", err)
		}
	})
	synctest.Test(t, func(t *testing.T) { // shut down during the accept backoff
		d, _ := served(t)
		l := newPipes()
		for range cap(l.fails) {
			l.fails <- syscall.ENFILE
		}
		w := start(t, d, l)
		synctest.Wait()
		w.shut()
	})
}
