//go:build unix

package sql_test

import (
	"bufio"
	"fmt"
	"io"
	"net/url"
	"os"
	osexec "os/exec"
	"testing"

	"oneeffect/test/fixture"
)

// cluster is a PostgreSQL server of one test's own, which the test may stop and start.
type cluster struct {
	url      *url.URL
	t        *testing.T
	commands io.Writer
	replies  *bufio.Scanner
	bouncer  *pgBouncer // if set, it stops and starts with the server, as on Azure
}

// startCluster runs .ci/postgres, which removes the server when its input closes, even if the test is killed.
func startCluster(t *testing.T) *cluster {
	const serve = `echo "$TEST_DATABASE_URL"; while read -r command; do eval "$command" >&2 </dev/null; echo $?; done`
	cmd, stderr := osexec.Command("../../.ci/postgres", "bash", "-c", serve), &fixture.Log{}
	cmd.Env, cmd.Stderr = append(os.Environ(), "TEST_DATABASE_URL="), stderr
	commands, err := cmd.StdinPipe()
	must(t, err)
	replies, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		commands.Close()
		if err := cmd.Wait(); err != nil || stderr.String() != "" {
			t.Logf(".ci/postgres ended with %v:\n%s", err, stderr)
		}
	})
	c := &cluster{t: t, commands: commands, replies: bufio.NewScanner(replies)}
	if !c.replies.Scan() {
		t.Fatal("PostgreSQL did not start")
	}
	c.url, err = url.Parse(c.replies.Text())
	must(t, err)
	return c
}

// run runs a shell command that may use the functions and variables of .ci/postgres, and waits for it.
func (c *cluster) run(command string) {
	c.t.Helper()
	fmt.Fprintln(c.commands, command)
	if !c.replies.Scan() || c.replies.Text() != "0" {
		c.t.Fatalf("%s failed", command)
	}
}

// clientURL returns the address for the workers and the API.
func (c *cluster) clientURL() *url.URL {
	if c.bouncer != nil {
		return c.bouncer.source(c.url.User, c.url.Path)
	}
	return c.url
}

func (c *cluster) addPgBouncer() {
	c.bouncer = newPgBouncer(c.t, c.url)
	c.bouncer.start(c.url.User)
}

// stop stops the server in one of pg_ctl's modes.
func (c *cluster) stop(mode string) {
	c.run("postgres_ctl stop --mode=" + mode)
	if c.bouncer != nil {
		c.bouncer.stop()
	}
}

func (c *cluster) start() {
	c.run("postgres_ctl start")
	if c.bouncer != nil {
		c.bouncer.start(c.url.User)
	}
}

// startStandby starts a copy of c that follows it.
func (c *cluster) startStandby() *cluster {
	c.run(`printf '%s\n' wal_keep_size=256MB wal_retrieve_retry_interval=200ms >>"$work/data/postgresql.conf" && postgres_ctl reload`)
	standby := startCluster(c.t)
	standby.url.User = c.url.User
	standby.stop("immediate")
	standby.run(fmt.Sprintf(`rm -r "$work/data" && as_owner "$(dirname "$(realpath "$pg_ctl")")/pg_basebackup" -D "$work/data" -d '%s' --checkpoint=fast --no-sync`, c.url))
	standby.follow(c)
	return standby
}

// follow starts the server as a standby of primary.
func (c *cluster) follow(primary *cluster) {
	c.run(fmt.Sprintf(`echo "primary_conninfo='%s'" >>"$work/data/postgresql.auto.conf" && as_owner touch "$work/data/standby.signal"`, primary.url))
	c.start()
}
