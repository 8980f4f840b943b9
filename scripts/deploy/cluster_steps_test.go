package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// findPreviousCommit returns the commit of the previous release.
func findPreviousCommit(t *testing.T) string {
	t.Helper()
	heading := regexp.MustCompile(`\n## ` + regexp.QuoteMeta(peer.PreviousRelease) + ` .*\s+Commit ([0-9a-f]+)`)
	m := heading.FindStringSubmatch(readFile(t, "../../CHANGELOG.md"))
	if m == nil {
		t.Fatalf("CHANGELOG.md lacks the commit of %s", peer.PreviousRelease)
	}
	return m[1]
}

// TestOnKubernetes follows docs/guides/kubernetes.md on a real cluster. Each scenario has a namespace of its own.
func TestOnKubernetes(t *testing.T) {
	if !*usesCluster {
		t.Skip("run make soak STEPS=kubernetes")
	}
	if os.Getenv("KUBECONFIG") == "" {
		t.Fatal("set KUBECONFIG to the file of the cluster that the test may change")
	}
	t.Run("three", func(t *testing.T) {
		s := newSite(t)
		s.install(3)
		s.underLoad("helm test", s.test)
		s.underLoad("delete a pod", func() { s.deletePod("mqadmin-1", 3) })
		s.underLoad("restart all", func() { s.restartAll(3) })
		s.underLoad("scale to two", s.scaleToTwo)
		s.underLoad("uninstall and install the pair", s.reinstallPair)
		s.uninstall()
	})
	t.Run("witness", func(t *testing.T) {
		s := newSite(t)
		s.install(3, "--set=witness.enabled=true")
		s.underLoad("helm test", s.test)
		s.underLoad("delete a pod", func() { s.deletePod("mqadmin-1", 3) })
		s.underLoad("delete the witness", func() { s.deletePod("mqadmin-witness-0", 3) })
		s.underLoad("restart all", func() { s.restartAll(3) })
		s.uninstall()
	})
	t.Run("upgrade", func(t *testing.T) {
		s := newSite(t)
		s.installOldRelease()
		s.underLoad("upgrade from "+peer.PreviousRelease, func() {
			s.upgrade(selectImage(currentImage()), "--set=test.existingSecret=login")
			s.awaitCluster(3)
		})
		s.test()
		s.underLoad("uninstall and install", func() {
			s.uninstall()
			s.install(3)
		})
		s.uninstall()
	})
	t.Run("rollback", func(t *testing.T) {
		s := newSite(t)
		s.install(3)
		s.underLoad("a wrong setting without the check", s.rollBackWrongSetting)
		s.uninstall()
	})
	t.Run("operate", func(t *testing.T) {
		s := newSite(t)
		s.install(2, "--set=replicaCount=2")
		s.underLoad("a wrong setting", s.upgradeWithWrongSetting)
		s.underLoad("enlarge the volumes", s.enlargeVolumes)
		s.underLoad("add a witness", func() {
			s.upgrade("--set=witness.enabled=true")
			s.awaitCluster(3)
		})
		s.underLoad("remove the witness", func() {
			s.followRefusal("--set=witness.enabled=false")
			s.upgrade("--set=witness.enabled=false,removedPod=mqadmin-witness-0")
			s.awaitCluster(2)
		})
		var backup string
		s.underLoad("take a backup", func() { backup = s.admin("backup", "-") })
		s.restore(backup)
		s.uninstall()
	})
}

func (s *site) install(members int, flags ...string) {
	s.t.Helper()
	began := time.Now()
	flags = append(flags, "--values="+s.values, "--set=witness.volumeSize=1Gi,test.existingSecret=login", selectImage(currentImage()))
	s.helm(append([]string{"install", "mqadmin", "chart", "--wait", "--timeout=" + stepTimeout}, flags...)...)
	s.t.Logf("install: %v", time.Since(began).Round(time.Second))
	// Pods that are ready must have met, so this does not wait.
	if rows := s.admin("cluster", "show", "--format=jsonl"); strings.Count(rows, `"Running":true`) != members {
		s.t.Errorf("the pods are ready, but not all %d are linked:\n%s", members, rows)
	}
	s.awaitCluster(members)
}

// extractPreviousChart returns a directory with the chart of the previous release.
func extractPreviousChart(t *testing.T) string {
	dir := t.TempDir()
	archive := filepath.Join(dir, "old.tar")
	run(t, "git", "-C", "../..", "archive", "--output="+archive, findPreviousCommit(t), "scripts/deploy/chart", "docs/guides/monitor")
	run(t, "tar", "-C", dir, "-xf", archive)
	return filepath.Join(dir, "scripts/deploy/chart")
}

func (s *site) installOldRelease() {
	s.helm("install", "mqadmin", extractPreviousChart(s.t), "--values="+s.values, selectImage(oldImage()), "--wait", "--timeout="+stepTimeout)
	s.awaitCluster(3)
}

// upgrade has more time than other steps, because older brokers wait for the DNS cache after each restart.
func (s *site) upgrade(flags ...string) {
	s.t.Helper()
	s.helm(append([]string{"upgrade", "mqadmin", "chart", "--reuse-values", "--wait", "--timeout=290s"}, flags...)...)
}

// awaitCluster also waits for the rule of the definitions, without which the load is denied.
func (s *site) awaitCluster(members int) {
	s.t.Helper()
	s.admin("cluster", "wait", "--members="+strconv.Itoa(members), "--timeout="+stepTimeout)
	s.await(func() error {
		_, err := s.try("", "kubectl", "exec", "mqadmin-0", "--", "mqadmin", "acl", "check", "user=soak", "topic=mqadmin-bench/a", "access=write")
		return err
	})
}

func (s *site) test() {
	if log := s.helm("test", "mqadmin", "--logs", "--timeout="+stepTimeout); !strings.Contains(log, "is OK") || !strings.Contains(log, "acknowledged") {
		s.t.Errorf("helm test has not run both tests:\n%s", log)
	}
}

// deletePod fails if the new pod has waited for the DNS cache, which keeps the former address for up to 30 seconds.
func (s *site) deletePod(pod string, members int) {
	s.kubectl("delete", "pod", pod, "--timeout="+stepTimeout)
	s.await(func() error {
		_, err := s.try("", "kubectl", "wait", "pod/"+pod, "--for=condition=Ready", "--timeout=1m")
		return err
	})
	var times []time.Time
	const query = `{.status.containerStatuses[?(@.name=="broker")].state.running.startedAt} {.status.conditions[?(@.type=="Ready")].lastTransitionTime}`
	for text := range strings.FieldsSeq(s.kubectl("get", "pod", pod, "--output=jsonpath="+query)) {
		at, err := time.Parse(time.RFC3339, text)
		if err != nil {
			s.t.Fatal(err)
		}
		times = append(times, at)
	}
	took := times[1].Sub(times[0])
	s.t.Logf("%s is ready %v after the start of its broker", pod, took)
	log := s.kubectl("logs", "--selector=statefulset.kubernetes.io/pod-name", "--tail=-1")
	if took > 20*time.Second || strings.Contains(log, "check the firewall") {
		s.t.Errorf("%s was shut out:\n%s", pod, log)
	}
	s.awaitCluster(members)
}

func (s *site) restartAll(members int) {
	s.kubectl("rollout", "restart", "statefulset")
	for set := range strings.FieldsSeq(s.kubectl("get", "statefulset", "--output=name")) {
		s.kubectl("rollout", "status", set, "--timeout="+stepTimeout)
	}
	s.awaitCluster(members)
}

// followRefusal expects the chart to refuse an upgrade, and runs the kubectl commands that it prints.
func (s *site) followRefusal(flags ...string) {
	s.t.Helper()
	_, refusal := s.try("", "helm", append([]string{"upgrade", "mqadmin", "chart", "--reuse-values"}, flags...)...)
	matches := regexp.MustCompile(`run "(kubectl [^"]+)"|\n  (kubectl .+)`).FindAllStringSubmatch(fmt.Sprint(refusal), -1)
	if matches == nil {
		s.t.Fatalf("the upgrade has printed no commands: %v", refusal)
	}
	for _, m := range matches {
		if out, err := exec.CommandContext(s.t.Context(), "sh", "-c", m[1]+m[2]).CombinedOutput(); err != nil {
			s.t.Fatalf("%s: %v: %s", m[1]+m[2], err, out)
		}
	}
}

func (s *site) scaleToTwo() {
	s.followRefusal("--set=replicaCount=2")
	s.admin("set", "allow_register_during_netsplit=on", "allow_publish_during_netsplit=on", "allow_subscribe_during_netsplit=on",
		"allow_unsubscribe_during_netsplit=on", "--persist")
	s.upgrade("--set=replicaCount=2,removedPod=mqadmin-2")
	s.kubectl("delete", "pvc", "data-mqadmin-2", "--timeout=30s") // it outlasts its pod
	s.awaitCluster(2)
}

func (s *site) reinstallPair() {
	s.uninstall()
	s.install(2, "--set=replicaCount=2")
}

// listBrokers returns the names and ids of the pods of the StatefulSets.
func (s *site) listBrokers() []string {
	const query = `{range .items[*]}{.metadata.name}/{.metadata.uid} {end}`
	return strings.Fields(s.kubectl("get", "pods", "--selector=statefulset.kubernetes.io/pod-name", "--output=jsonpath="+query))
}

func (s *site) uninstall() {
	began := time.Now()
	s.helm("uninstall", "mqadmin")
	s.await(func() error {
		if pods := s.listBrokers(); len(pods) > 0 {
			return fmt.Errorf("these pods remain: %s", pods)
		}
		return nil
	})
	took := time.Since(began).Round(time.Second)
	s.t.Logf("uninstall: %v", took)
	if took > time.Minute {
		s.t.Error("the pods have not ended within a minute")
	}
}

func (s *site) upgradeWithWrongSetting() {
	before := s.listBrokers()
	_, err := s.try("", "helm", "upgrade", "mqadmin", "chart", "--reuse-values", "--set=settings.max_ofline_messages=1", "--timeout="+stepTimeout)
	if log := s.kubectl("logs", "job/mqadmin-check"); err == nil || !strings.Contains(log, "max_ofline_messages") {
		s.t.Errorf("the upgrade has not refused the setting: %v\n%s", err, log)
	}
	if after := s.listBrokers(); !slices.Equal(before, after) {
		s.t.Errorf("the pods were %s, and are now %s", before, after)
	}
	s.admin("node", "safe-to-stop", "--wait")
}

// rollBackWrongSetting restarts a broker while the update is stuck, and the config map of that broker's pod no longer exists.
func (s *site) rollBackWrongSetting() {
	awaitRestart := func(pod string) {
		s.await(func() error {
			const query = `--output=jsonpath={.status.containerStatuses[?(@.name=="broker")].restartCount}`
			count, err := s.try("", "kubectl", "get", "pod", pod, query)
			if err == nil && (count == "" || count == "0") {
				return fmt.Errorf("the broker of %s has not restarted", pod)
			}
			return err
		})
	}
	s.helm("upgrade", "mqadmin", "chart", "--reuse-values", "--set=settings.max_ofline_messages=1,skipSettingsCheck=true")
	awaitRestart("mqadmin-2")
	_, _ = s.try("", "kubectl", "exec", "mqadmin-1", "--", "mqadmin", "node", "stop", "--yes") // the command may end with its container
	awaitRestart("mqadmin-1")
	s.kubectl("wait", "pod/mqadmin-1", "--for=condition=Ready", "--timeout="+stepTimeout)
	s.helm("rollback", "mqadmin", "--wait", "--timeout="+stepTimeout)
	s.awaitCluster(3)
}

func (s *site) enlargeVolumes() {
	class := s.kubectl("get", "pvc", "data-mqadmin-0", "--output=jsonpath={.spec.storageClassName}")
	if s.kubectl("get", "storageclass", class, "--output=jsonpath={.allowVolumeExpansion}") != "true" {
		s.t.Logf("not tested, because the storage class %s cannot enlarge volumes", class)
		return
	}
	const larger = "--set=persistentVolume.size=2Gi"
	before := s.listBrokers()
	s.followRefusal(larger)
	s.upgrade(larger)
	sizes := s.kubectl("get", "pvc", "--output=jsonpath={.items[*].spec.resources.requests.storage}")
	if after := s.listBrokers(); sizes != "2Gi 2Gi" || !slices.Equal(before, after) {
		s.t.Errorf("the claims have %s; the pods were %s, and are now %s", sizes, before, after)
	}
}

// restore loads a backup that was taken under load. The load has deleted its sessions since, so the cluster accepts it.
func (s *site) restore(backup string) {
	inPod := []string{"exec", "--stdin", "mqadmin-0", "--", "mqadmin"}
	s.run(backup, "kubectl", append(inPod, "backup", "verify", "-")...)
	s.run(backup, "kubectl", append(inPod, "restore", "-")...)
	if sessions := s.admin("session", "show", "--client_id"); strings.Count(sessions, "bench-") != 7 {
		s.t.Errorf("the restore has not brought back the sessions of the load:\n%s", sessions)
	}
}
