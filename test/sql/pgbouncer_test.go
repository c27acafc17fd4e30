//go:build unix

package sql_test

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"os"
	osexec "os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/test/fixture"
)

// pgBouncer is a PgBouncer on loopback with the defaults of Azure's: transaction mode, and no prepared statements.
type pgBouncer struct {
	t       *testing.T
	program string
	server  *url.URL
	address string
	stop    func()
}

// newPgBouncer returns one that does not run yet. Without the program, it skips the test unless REQUIRE_POSTGRES is set.
func newPgBouncer(t *testing.T, server *url.URL) *pgBouncer {
	program, err := osexec.LookPath("pgbouncer")
	if err != nil {
		program, err = osexec.LookPath("/usr/sbin/pgbouncer")
	}
	if missing := "pgbouncer is missing: install it (Debian: apt-get install pgbouncer)"; err != nil && os.Getenv("REQUIRE_POSTGRES") != "" {
		t.Fatal(missing)
	} else if err != nil {
		t.Skip(missing)
	}
	free, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	must(t, free.Close())
	return &pgBouncer{t: t, program: program, server: server, address: free.Addr().String()}
}

// start runs PgBouncer for the users, until stop is called or the test ends.
func (b *pgBouncer) start(users ...*url.Userinfo) {
	t := b.t
	dir, err := os.MkdirTemp("/tmp", "oneeffect-pgbouncer.") // the user nobody cannot enter t.TempDir
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	var passwords strings.Builder
	for _, u := range users {
		password, _ := u.Password()
		fmt.Fprintf(&passwords, "%q %q\n", u.Username(), password)
	}
	_, port, _ := net.SplitHostPort(b.address)
	settings := fmt.Sprintf("[databases]\n* = host=%s port=%s\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %s\n", b.server.Hostname(), cmp.Or(b.server.Port(), "5432"), port) +
		"unix_socket_dir =\nauth_type = plain\nauth_file = users\npool_mode = transaction\ndefault_pool_size = 50\nmax_client_conn = 500\n"
	if b.preparesStatements() {
		settings += "max_prepared_statements = 0\n"
	}
	uid := os.Getuid()
	if uid == 0 { // PgBouncer does not run as root
		nobody, err := user.Lookup("nobody")
		must(t, err)
		uid, err = strconv.Atoi(nobody.Uid)
		must(t, err)
		settings += "user = nobody\n"
	}
	must(t, os.Chown(dir, uid, -1))
	for name, text := range map[string]string{"users": passwords.String(), "pgbouncer.ini": settings} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		must(t, os.Chown(filepath.Join(dir, name), uid, -1))
	}

	// The shell ends PgBouncer when its input closes, even if the test is killed.
	cmd, log := osexec.Command("sh", "-c", `"$0" pgbouncer.ini & read -r _; kill -KILL $!; wait`, b.program), &fixture.Log{}
	cmd.Dir, cmd.Stderr = dir, log
	input, err := cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	b.stop = sync.OnceFunc(func() {
		input.Close()
		_ = cmd.Wait() // reports the kill
	})
	t.Cleanup(b.stop)
	for end := time.Now().Add(time.Minute); !strings.Contains(log.String(), "process up"); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) || strings.Contains(log.String(), "FATAL") {
			t.Fatalf("PgBouncer did not start:\n%s", log)
		}
	}
}

// preparesStatements reports whether the program has max_prepared_statements, which is new in 1.21.
func (b *pgBouncer) preparesStatements() bool {
	version, err := osexec.CommandContext(b.t.Context(), b.program, "--version").Output()
	must(b.t, err)
	var major, minor int
	_, err = fmt.Sscanf(string(version), "PgBouncer %d.%d", &major, &minor)
	must(b.t, err)
	return major > 1 || minor >= 21
}

// source returns the address of a database behind PgBouncer, with the option that the guide gives.
func (b *pgBouncer) source(user *url.Userinfo, database string) *url.URL {
	option := inGuide(b.t, `(default_query_exec_mode=\w+)`)
	return &url.URL{Scheme: "postgres", User: user, Host: b.address, Path: database, RawQuery: "sslmode=disable&" + option}
}
