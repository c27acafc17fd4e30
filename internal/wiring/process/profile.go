package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/message"
)

var profileServers Shared[string, net.Addr]

// Profile serves pprof on the address of -pprof, if set, until ctx is cancelled. The address
// must be on loopback, because profiles expose memory contents. The workers of a process share the listener.
func (s *Settings) Profile(ctx context.Context, log *slog.Logger) error {
	if s.profile == "" {
		return nil
	}
	address, release, err := profileServers.Acquire(s.profile, func() (net.Addr, func() error, error) {
		listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", s.profile)
		if err != nil {
			return nil, nil, fmt.Errorf("listen for profiles: %w (choose another address with -pprof)", err)
		}
		at, err := netip.ParseAddrPort(listener.Addr().String())
		if err != nil || !at.Addr().IsLoopback() {
			return nil, nil, errors.Join(fmt.Errorf("-pprof %s is not a loopback address: profiles expose memory contents, so use 127.0.0.1:6060 and connect through a tunnel", s.profile), listener.Close())
		}
		return listener.Addr(), serveUntilStopped(listener, profiles()), nil
	})
	if err != nil {
		return err
	}
	log.LogAttrs(ctx, slog.LevelInfo, "profiles", slog.String("address", "http://"+address.String()+"/debug/pprof/"))
	<-ctx.Done()
	return release()
}

// profiles serves the /debug/pprof endpoints for go tool pprof and go tool trace. Importing net/http/pprof
// instead would add its routes to http.DefaultServeMux in every program that uses the library.
func profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/{$}", func(w http.ResponseWriter, _ *http.Request) {
		for _, p := range pprof.Profiles() {
			fmt.Fprintf(w, "/debug/pprof/%s?debug=1\n", p.Name())
		}
		fmt.Fprint(w, "/debug/pprof/profile?seconds=30\n/debug/pprof/trace?seconds=1\n")
	})
	mux.HandleFunc("/debug/pprof/cmdline", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		fmt.Fprint(w, strings.Join(os.Args, "\x00"))
	})
	mux.Handle("/debug/pprof/profile", recording("30", pprof.StartCPUProfile, pprof.StopCPUProfile))
	mux.Handle("/debug/pprof/trace", recording("1", trace.Start, trace.Stop))
	mux.HandleFunc("/debug/pprof/{name}", snapshot)
	return mux
}

func snapshot(w http.ResponseWriter, r *http.Request) {
	profile := pprof.Lookup(r.PathValue("name"))
	switch {
	case profile == nil:
		http.NotFound(w, r)
		return
	case r.FormValue("seconds") != "":
		http.Error(w, "this profile is a snapshot: fetch it twice without seconds, and compare with go tool pprof -base", http.StatusBadRequest)
		return
	case r.FormValue("gc") == "1":
		runtime.GC()
	}
	debug, _ := strconv.Atoi(r.FormValue("debug")) // 0 selects the binary format
	_ = profile.WriteTo(w, debug)                  // fails only if the client has gone
}

// recording streams a CPU profile or an execution trace for the requested number of seconds.
func recording(defaultSeconds string, start func(io.Writer) error, stop func()) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		length, err := time.ParseDuration(cmp.Or(r.FormValue("seconds"), defaultSeconds) + "s")
		if err != nil || length <= 0 {
			http.Error(w, "seconds must be a positive number", http.StatusBadRequest)
			return
		}
		// Extend the server's write timeout, which could cut a long recording short.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(length + time.Minute))
		if err := start(w); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		defer stop()
		_ = message.Pause(r.Context(), length) // ends early if the client has gone
	}
}
