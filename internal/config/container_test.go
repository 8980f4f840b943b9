package config

import (
	"errors"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

const (
	eula       = "DOCKER_VERNEMQ_ACCEPT_EULA=yes"
	goodCookie = "DOCKER_VERNEMQ_DISTRIBUTED_COOKIE=0123456789abcdef"
	podDomain  = ".mq-headless.iot.svc.cluster.local"
	// withoutConsole are the listeners of the image's file.
	withoutConsole = "http=127.0.0.1:8888 tcp=0.0.0.0:1883 vmq=127.0.0.1:44053"
)

// setup is a container of the image, and what the broker should make of it.
type setup struct {
	env   []string
	files disk

	values    map[string]string
	listeners string // all of them, if not empty
	warning   string
	err       string
}

func mounted(points ...string) string {
	text := "20 1 0:30 / / rw - overlay overlay rw\n"
	for _, p := range points {
		text += "21 20 8:1 /volume " + p + " rw - ext4 /dev/sda1 rw\n"
	}
	return text
}

// withStat lets the configuration find the files of d and their directories.
func (d disk) withStat() Options {
	o, tree := d.options(), fstest.MapFS{}
	for name := range d {
		tree[strings.TrimPrefix(name, "/")] = &fstest.MapFile{Mode: 0o600}
	}
	o.Stat = func(name string) (fs.FileInfo, error) { return tree.Stat(strings.TrimPrefix(name, "/")) }
	return o
}

func (s setup) check(t *testing.T) {
	t.Helper()
	image, err := os.ReadFile("../../scripts/image/files/broker.conf")
	if err != nil {
		t.Fatal(err)
	}
	files := disk{
		"/proc/net/route": "Iface Destination Gateway Flags RefCnt Use Metric Mask\n" +
			"eth0 0000090A 00000000 0001 0 0 0 00FFFFFF\n" +
			"eth1 00000000 0100000A 0003 0 0 0 00000000\n",
		"/etc/hosts": "# hosts\n127.0.0.1 localhost\n10.9.0.7\tmq-1" + podDomain + "\tmq-1\n",
	}
	maps.Copy(files, s.files)
	o := files.withStat()
	o.Environ = s.env
	o.Addresses = func(device string) ([]net.Addr, error) {
		ip := map[string]string{"eth0": "10.9.0.7", "eth1": "10.0.0.7"}[device]
		if ip == "" {
			return nil, errors.New("no such interface")
		}
		return []net.Addr{&net.IPNet{IP: net.ParseIP("2001:db8::7"), Mask: net.CIDRMask(64, 128)}, &net.IPNet{IP: net.ParseIP(ip), Mask: net.CIDRMask(24, 32)}}, nil
	}
	c, err := Parse("/etc/mqadmin/broker.conf", image, o)
	s.compare(t, c, err)
}

func (s setup) compare(t *testing.T, c *Config, err error) {
	t.Helper()
	if err != nil || s.err != "" {
		if err == nil || s.err == "" || !strings.Contains(err.Error(), s.err) {
			t.Fatalf("error %v, want %q", err, s.err)
		}
		return
	}
	for key, want := range s.values {
		if got := c.String(key); got != want {
			t.Errorf("%s = %q, want %q", key, got, want)
		}
	}
	var listeners []string
	for _, l := range c.Listeners() {
		listeners = append(listeners, l.Type+"="+l.Address)
	}
	if d := cmp.Diff(strings.Fields(s.listeners), listeners); s.listeners != "" && d != "" {
		t.Error(d)
	}
	if s.warning != "" && !slices.ContainsFunc(c.Warnings(), func(w Warning) bool { return strings.Contains(w.String(), s.warning) }) {
		t.Errorf("no warning with %q in %v", s.warning, c.Warnings())
	}
}

func TestContainerListeners(t *testing.T) {
	const plain = "http=0.0.0.0:8890 " + withoutConsole
	for name, s := range map[string]setup{
		"users alone change nothing": {env: []string{"DOCKER_VERNEMQ_USER_ANN=a"}, listeners: plain, values: map[string]string{"nodename": "broker@127.0.0.1"}},
		"turned off":                 {env: []string{eula, "BROKER_CONTAINER__VERNEMQ_DIR="}, listeners: withoutConsole},
		"single node": {
			env: []string{eula}, values: map[string]string{"nodename": "VerneMQ@10.0.0.7"}, warning: cookieVariable,
			listeners: "http=0.0.0.0:8890 http=127.0.0.1:8888 http=10.0.0.7:8888 tcp=0.0.0.0:1883 vmq=127.0.0.1:44053 ws=10.0.0.7:8080",
		},
		"loopback listener of the chart": {
			env:       []string{goodCookie, "DOCKER_VERNEMQ_LISTENER__TCP__LOCALHOST=127.0.0.1:1883", "DOCKER_VERNEMQ_LISTENER__TCP__LOCALHOST__MOUNTPOINT=a"},
			listeners: "http=0.0.0.0:8890 http=127.0.0.1:8888 http=10.0.0.7:8888 tcp=10.0.0.7:1883 tcp=127.0.0.1:1883 vmq=0.0.0.0:44053 ws=10.0.0.7:8080",
		},
		"defaults give way": {
			env:       []string{"DOCKER_VERNEMQ_LISTENER__HTTP__METRICS=0.0.0.0:8888", "DOCKER_VERNEMQ_LISTENER__TCP__OTHER=0.0.0.0:8080"},
			listeners: "http=0.0.0.0:8890 http=0.0.0.0:8888 tcp=0.0.0.0:1883 tcp=0.0.0.0:8080 vmq=127.0.0.1:44053",
		},
		"chosen interface": {
			env:       []string{goodCookie, "DOCKER_NET_INTERFACE=eth0"},
			listeners: "http=0.0.0.0:8890 http=127.0.0.1:8888 http=10.9.0.7:8888 tcp=10.9.0.7:1883 vmq=10.9.0.7:44053 ws=10.9.0.7:8080",
		},
		"chosen address":    {env: []string{eula, "DOCKER_IP_ADDRESS=10.9.0.8"}, values: map[string]string{"nodename": "VerneMQ@10.9.0.8"}},
		"bad address":       {env: []string{eula, "DOCKER_IP_ADDRESS=mq"}, err: "DOCKER_IP_ADDRESS: expected an IP address"},
		"missing interface": {env: []string{eula, "DOCKER_NET_INTERFACE=eth9"}, err: `no interface "eth9"`},
		"no shell":          {env: []string{eula}, warning: "no shell"},
		"API key":           {env: []string{eula, "API_KEY=a"}, warning: "api-key add"},
		"quotes and blanks": {env: []string{"DOCKER_VERNEMQ_ALLOW_ANONYMOUS='on' "}, values: map[string]string{"allow_anonymous": "on"}},
	} {
		t.Run(name, s.check)
	}
}

func TestContainerConsole(t *testing.T) {
	const modules = imageConsole + ".http_modules"
	for name, s := range map[string]setup{
		"only the console": {env: []string{"MQADMIN_USER_ANN=a"}, values: map[string]string{modules: "[console]", consoleURLKey: "http://127.0.0.1:8890"}},
		"another port": {
			env: []string{"BROKER_CONTAINER__CONSOLE_PORT=9000"}, listeners: "http=0.0.0.0:9000 " + withoutConsole,
			values: map[string]string{consoleURLKey: "http://127.0.0.1:9000"},
		},
		"published port":    {env: []string{"BROKER_CONSOLE__URL=http://mq:81/"}, values: map[string]string{consoleURLKey: "http://mq:81/"}},
		"URL with a path":   {env: []string{"BROKER_CONSOLE__URL=http://mq/console"}, err: "a URL without a path"},
		"URL with a user":   {env: []string{"BROKER_CONSOLE__URL=http://ann@mq"}, err: "a URL without a path"},
		"host alone":        {env: []string{"BROKER_CONSOLE__URL=mq:8890"}, err: "a URL without a path"},
		"invalid port":      {env: []string{"BROKER_CONTAINER__CONSOLE_PORT=65536"}, err: consolePortKey},
		"turned off":        {env: []string{"BROKER_CONTAINER__CONSOLE_PORT=0"}, listeners: withoutConsole},
		"witness":           {env: []string{"BROKER_CLUSTER__ROLE=witness"}, listeners: withoutConsole},
		"port of the admin": {env: []string{"BROKER_ADMIN__LISTENER=0.0.0.0:8890"}, listeners: withoutConsole},
		"port of a listener": {
			env: []string{"BROKER_LISTENER__WS__DEFAULT=0.0.0.0:8890"}, listeners: withoutConsole + " ws=0.0.0.0:8890",
		},
		"listener of the same name": {
			env: []string{"BROKER_LISTENER__HTTP__CONSOLE=127.0.0.1:81"}, listeners: "http=127.0.0.1:81 " + withoutConsole,
			values: map[string]string{modules: ""},
		},
		"options without a listener": {
			env: []string{"BROKER_LISTENER__HTTP__CONSOLE__HTTP_MODULES=[vmq_status_http]"}, listeners: withoutConsole, warning: "has no effect",
		},
		"console of the operator": {
			env:       []string{"BROKER_LISTENER__HTTP__DEFAULT=0.0.0.0:8888", "BROKER_LISTENER__HTTP__DEFAULT__HTTP_MODULES=[console]"},
			listeners: "http=0.0.0.0:8888 tcp=0.0.0.0:1883 vmq=127.0.0.1:44053", values: map[string]string{consoleURLKey: ""},
		},
	} {
		t.Run(name, s.check)
	}
}

func TestUsersFromVariables(t *testing.T) {
	environ := []string{"MQADMIN_USER_ANN=a=b", "DOCKER_VERNEMQ_USER_ann=old", "DOCKER_VERNEMQ_USER_BOB=c", "MQADMIN_USER_=d", "BROKER_USER_QUOTA__X=5"}
	if d := cmp.Diff(map[string]string{"ann": "a=b", "bob": "c"}, DockerUsers(environ)); d != "" {
		t.Error(d)
	}
}

func TestContainerCluster(t *testing.T) {
	const node, pods = "DOCKER_VERNEMQ_DISCOVERY_NODE=vmq0", "DOCKER_VERNEMQ_DISCOVERY_KUBERNETES=1"
	seeds := "mq-0" + podDomain
	for _, n := range "12345678" {
		seeds += ", mq-" + string(n) + podDomain + "?"
	}
	for name, s := range map[string]setup{
		"no cookie":                {env: []string{node}, err: cookieVariable},
		"no cookie in a pod":       {env: []string{pods, "MY_POD_NAME=mq-1"}, err: cookieVariable},
		"public cookie":            {env: []string{node, cookieVariable + "=vmq"}, err: cookieVariable},
		"public cookie in a file":  {env: []string{node}, files: disk{"/vernemq/etc/vernemq.conf": "distributed_cookie = vmq\n"}, err: cookieVariable},
		"public cookie in vm.args": {env: []string{node}, files: disk{"/vernemq/etc/vm.args": "-setcookie vmq\n"}, err: cookieVariable},
		"cookie in vm.args": {
			env: []string{node}, files: disk{"/vernemq/etc/vm.args": "-name VerneMQ@10.0.0.99\n-setcookie secret\n"},
			values: map[string]string{CookieKey: "secret", "nodename": "VerneMQ@10.0.0.7", clusterListener: "0.0.0.0:44053"}, warning: "named after its IP address",
		},
		"compose": {
			env:    []string{node, goodCookie, "DOCKER_VERNEMQ_COMPOSE=1", "DOCKER_VERNEMQ_NODENAME=vmq1"},
			values: map[string]string{seedsKey: "vmq0", "nodename": "VerneMQ@vmq1"},
		},
		"empty seed": {env: []string{"DOCKER_VERNEMQ_DISCOVERY_NODE="}, values: map[string]string{seedsKey: ""}},
		"swarm": {
			env:    []string{node, goodCookie, "DOCKER_VERNEMQ_SWARM=1", "HOSTNAME=mq-1"},
			values: map[string]string{seedsKey: "tasks.vmq0", "nodename": "VerneMQ@10.9.0.7"}, warning: "remains a member",
		},
		"pod": {
			env:    []string{pods, goodCookie, "MY_POD_NAME=mq-1"},
			values: map[string]string{seedsKey: seeds, "nodename": "VerneMQ@mq-1" + podDomain}, warning: "label selectors",
		},
		"pod with its own domain": {
			env:    []string{pods, goodCookie, "HOSTNAME=mq-1", "DOCKER_VERNEMQ_KUBERNETES_SUBDOMAIN=nodes", "DOCKER_VERNEMQ_KUBERNETES_CLUSTER_NAME=k8s.example"},
			values: map[string]string{"nodename": "VerneMQ@mq-1.nodes.iot.svc.k8s.example"},
		},
		"pod of a deployment": {env: []string{pods, "MY_POD_NAME=mq-5d4f-x7b2c"}, values: map[string]string{seedsKey: ""}, warning: "will not join a cluster"},
	} {
		t.Run(name, s.check)
	}
}

func TestContainerFiles(t *testing.T) {
	const mounts, passwords = "/proc/self/mountinfo", "vmq_passwd.password_file"
	for name, s := range map[string]setup{
		"no volume": {env: []string{eula}, values: map[string]string{"data_dir": "/var/lib/mqadmin", passwords: "/vernemq/etc/vmq.passwd"}},
		"volumes": {
			files:  disk{mounts: mounted("/vernemq/data", "/vernemq/log"), "/vernemq/data/msgstore/1": ""},
			values: map[string]string{"message_store.directory": "/vernemq/data/mqadmin/messages", "log_dir": "/vernemq/log"}, warning: "mqadmin migrate",
		},
		"data of an earlier release": {
			files:  disk{mounts: mounted("/vernemq/data"), "/var/lib/mqadmin/meta/node.id": "", "/var/lib/mqadmin/vmq.passwd": ""},
			values: map[string]string{"data_dir": "/var/lib/mqadmin", passwords: "/var/lib/mqadmin/vmq.passwd"}, warning: "is not used",
		},
		"part of the data": {files: disk{mounts: mounted("/vernemq/data/msgstore")}, warning: "mount a volume at /vernemq/data itself"},
		"own directory":    {env: []string{"BROKER_DATA_DIR=/d"}, files: disk{mounts: mounted("/vernemq/data")}, values: map[string]string{"data_dir": "/d"}},
		"users":            {env: []string{eula, "DOCKER_VERNEMQ_USER_ANN=a"}, values: map[string]string{passwords: "/var/lib/mqadmin/vmq.passwd"}},
		"relative path": {
			env:    []string{"DOCKER_VERNEMQ_VMQ_DIVERSITY__SCRIPT_DIR=./share/lua"},
			values: map[string]string{"vmq_diversity.script_dir": "/vernemq/share/lua"},
		},
		"file that VerneMQ's image has used": {
			files: disk{"/vernemq/etc/vernemq.conf": "nodename = VerneMQ@127.0.0.1\ndistributed_cookie = vmq\nlog.console = file\nvmq_acl.acl_file = ./etc/a.acl\n" +
				"listener.tcp.default = 127.0.0.1:1883\nlistener.vmq.clustering = 0.0.0.0:44053\n" +
				"########## Start ##########\nallow_anonymous=on\nlistener.ws.default = 10.0.0.99:8080\n########## End ##########\n"},
			values:    map[string]string{"nodename": "VerneMQ@10.0.0.7", "allow_anonymous": "off", "log.console": "console", "vmq_acl.acl_file": "/vernemq/etc/a.acl"},
			listeners: "http=0.0.0.0:8890 http=127.0.0.1:8888 http=10.0.0.7:8888 tcp=0.0.0.0:1883 vmq=127.0.0.1:44053 ws=10.0.0.7:8080",
			warning:   "only an environment variable",
		},
		"local file": {
			env:    []string{"DOCKER_VERNEMQ_ALLOW_ANONYMOUS=on"},
			files:  disk{"/vernemq/etc/vernemq.conf.local": "listener.tcp.a = ###IPADDRESS###:1884\n", "/vernemq/etc/vernemq.conf": "nonsense"},
			values: map[string]string{"allow_anonymous": "off"}, listeners: "tcp=10.0.0.7:1884 vmq=127.0.0.1:44053", warning: "is ignored",
		},
	} {
		t.Run(name, s.check)
	}
}

func TestOnlyThePasswordFileOfTheImageIsOptional(t *testing.T) {
	const passwords = "vmq_passwd.password_file = /data/vmq.passwd\n"
	const image = passwords + "container.vernemq_dir = /vernemq\n"
	for name, test := range map[string]struct {
		conf, env, want string
		files           disk
	}{
		"no container": {conf: passwords},
		"image":        {conf: image, want: "/data/vmq.passwd"},
		"as VerneMQ":   {conf: image, env: eula, want: "/vernemq/etc/vmq.passwd"},
		"variable":     {conf: image, env: "BROKER_VMQ_PASSWD__PASSWORD_FILE=/data/vmq.passwd"},
		"vernemq.conf": {conf: image, files: disk{"/vernemq/etc/vernemq.conf": passwords}},
	} {
		o := test.files.withStat()
		o.Environ = append(strings.Fields(test.env), "DOCKER_IP_ADDRESS=10.0.0.7")
		c, err := Parse("/etc/mqadmin/broker.conf", []byte(test.conf), o)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := c.OptionalPasswordFile(); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
