package broker

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/provision"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster/backup"
	"github.com/mqadmin/mqadmin/internal/cluster/cookie"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/presence"
	"github.com/mqadmin/mqadmin/internal/cluster/reach"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// clusterProcess implements membership.Process.
type clusterProcess struct {
	log      *logging.Logger
	id       *identity
	runState *runState
}

func (p clusterProcess) OnLeft() { p.runState.markLeft() }
func (p clusterProcess) Stop()   { p.runState.requestStop() }

// replacedDir is the subdirectory of data_dir with the entries that joins have replaced. They include secrets.
const replacedDir = "replaced"

func (p clusterProcess) SaveReplaced(name string, objects *state.View) (string, error) {
	export, err := provision.ExportView(objects, &pb.ExportManifestRequest{IncludeSecrets: true})
	if err != nil {
		return "", err
	}
	disk, dir := p.id.fs, filepath.Join(filepath.Dir(p.id.dir), replacedDir)
	if err := atomicfile.MkdirAll(disk, dir, 0o700); err != nil {
		return "", err
	}
	path := filepath.Join(dir, name+".yaml")
	if err := atomicfile.Replace(disk, path, []byte(export.GetManifest())); err != nil {
		return "", err
	}
	// The directory protects the file. Its own mode is for copies, and a disk in memory has none.
	if err := os.Chmod(path, 0o600); err != nil && !errors.Is(err, os.ErrNotExist) {
		p.log.Warn("could not restrict the permissions of a file", "error", err)
	}
	return path, nil
}

var errCutOff = fmt.Errorf("%w: this node cannot reach another node that is serving clients", session.ErrNotReady)

func (b *Broker) configureReach() {
	limit := b.cfg.Duration("netsplit_disconnect_after")
	if limit > 0 { // by then, the leader has declared a member down that is cut off from it too
		limit = max(limit, b.cfg.Duration("netsplit_grace")+time.Second)
	}
	host := reachHost{settings: b.settings, sessions: b.sessions}
	b.reach.Configure(reach.Config{Self: b.id.node, Meta: b.meta, Port: b.port, Host: host, Log: b.log.With("part", "cluster"), Limit: limit})
}

// metadataGate applies the decisions of the reach.Monitor to the metadata.
type metadataGate struct {
	port  *peer.Port
	reach *reach.Monitor
}

func (g metadataGate) isCutOff() bool { return g.reach.Service() != reach.Open }

// dial is meta.Config.Dial. A node that has withdrawn must change nothing, although it could still call the leader.
func (g metadataGate) dial(ctx context.Context, node message.NodeID) (grpc.ClientConnInterface, error) {
	if g.reach.Service() == reach.Withdrawn {
		return nil, errCutOff
	}
	return g.port.Conn(ctx, node)
}

// reachHost implements reach.Host.
type reachHost struct {
	settings *liveSettings
	sessions *session.Manager
}

func (h reachHost) ServesAlone() bool {
	s := h.settings.load()
	return s.AllowRegister || s.AllowPublish || s.AllowSubscribe || s.AllowUnsubscribe
}

func (h reachHost) EvictClients() {
	h.sessions.EvictMovableClients("the node cannot reach other nodes of its cluster")
}

// releaseFiles implements failover.Releases. Each member has a file of its own with the released incarnation, so that forgetting one
// needs no free space. A file that cannot be read releases nothing.
type releaseFiles struct {
	fs  vfs.FS
	dir string
}

func (f releaseFiles) path(node message.NodeID) string {
	return filepath.Join(f.dir, "released-"+node.String())
}

func (f releaseFiles) Record(node message.NodeID, incarnation uint32) error {
	return atomicfile.Replace(f.fs, f.path(node), fmt.Appendln(nil, incarnation))
}

func (f releaseFiles) Has(node message.NodeID, incarnation uint32) bool {
	text, err := atomicfile.Read(f.fs, f.path(node))
	return err == nil && string(text) == fmt.Sprintln(incarnation)
}

func (f releaseFiles) Forget(node message.NodeID) error {
	if err := f.fs.Remove(f.path(node)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(f.fs, f.dir)
}

func (b *Broker) newRotator() *cookie.Rotator {
	listOthers := func() []peer.Member { return listOtherMembers(b.meta, b.id.node) }
	return cookie.New(cookie.Config{Port: b.port, ListOthers: listOthers, Read: b.cookies.read, Logger: b.log.With("part", "peer")})
}

func listOtherMembers(store *meta.Store, self message.NodeID) (others []peer.Member) {
	for _, m := range store.Members() {
		if m.ID != self {
			others = append(others, peer.Member{ID: m.ID, Name: m.Name, Address: m.Address})
		}
	}
	return others
}

// cookieSource reads the cookie for the steps of a rotation.
type cookieSource struct {
	live     *config.Live
	sys      *System
	reloader reloader
	last     atomic.Pointer[derivedSecret] // see deriveSecret
}

// read returns the cookie with which this node would start now.
func (c *cookieSource) read() (cookie.Configured, error) {
	next, err := c.reloader.read()
	if err != nil {
		return cookie.Configured{}, err
	}
	return cookie.Configured{
		Secret: c.deriveSecret(next.String(config.CookieKey)), Source: next.CookieSource(), Adopt: func() { c.live.AdoptCookie(next) },
	}, nil
}

// derivedSecret is a cookie with its secret.
type derivedSecret struct {
	cookie string
	secret peer.Secret
}

// deriveSecret remembers its last result, because the derivation is slow on purpose, and each step of a rotation reads the cookie.
func (c *cookieSource) deriveSecret(text string) peer.Secret {
	last := c.last.Load()
	if last == nil || last.cookie != text {
		last = &derivedSecret{text, c.sys.Secret(text)}
		c.last.Store(last)
	}
	return last.secret
}

// newConsoleSecret returns the secret that signs logins to the console. Members with a good cookie have the same one. It follows the
// cookie, so that nobody can sign a login with a previous one.
func newConsoleSecret(port *peer.Port) func() [32]byte {
	random := sha256.Sum256([]byte(rand.Text()))
	return func() [32]byte {
		secret := port.Secret()
		if secret.IsShort() { // it could be guessed from its signatures
			return random
		}
		return secret.Derive("console")
	}
}

// openBackups creates the node's part in backups and restores.
func (b *Broker) openBackups() error {
	b.backups = backup.New(backup.Config{
		Clock: b.clock,
		Self:  b.id.node, Version: version.String(), Meta: b.meta, Port: b.port, Store: b.store, Queues: b.queues, Copies: b.holder,
		QueueOptions: func() queue.Options { return b.settings.load().Options }, Reconciled: b.cluster.Reconciled(),
		FS: b.sys.Disk.FS(), Dir: b.cfg.String("data_dir"), MinFreeBytes: b.cfg.Bytes("message_store.min_free_space"),
		Groups: b.groups, Policy: func() string { return string(b.settings.routing.Load().Policy) },
		Upgrade: b.upgrader.newConverter(b.meta), Logger: b.log.With("part", "backup"),
	})
	return nil
}

func (b *Broker) newAnnouncer() *presence.Announcer {
	return presence.New(presence.Config{
		Clock: b.clock,
		Self:  b.id.node, Name: b.name, Metadata: b.meta, IsLinked: b.port.IsUp,
		KnowsAllRegistrations: func() bool { return b.cluster.Failover.KnowsAllRegistrations() },
		Publish:               func(m *message.Message, done func(error)) { b.sessions.Publish(m, true, done) },
		Logger:                b.log.With("part", "presence"),
	})
}

// followPresence applies presence_events, now and after each change.
func followPresence(live *config.Live, a *presence.Announcer) {
	var mu sync.Mutex // keeps the first call from overwriting a later value
	apply := func(_, _ *config.Config) {
		mu.Lock()
		defer mu.Unlock()
		a.SetEnabled(live.Config().Flag("presence_events"))
	}
	live.Follow(apply)
	apply(nil, nil)
}
