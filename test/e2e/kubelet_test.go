package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/rota-dns/rota/internal/testutil/testhelp"

	"github.com/rota-dns/rota/internal/testutil/peers"
)

// This file stands in for the kubelet and the container runtime. It takes all that a pod has from the pod's spec and its image, and refuses what
// it cannot do. It does not enforce resources and seccomp profiles, does not update mounted ConfigMaps, and starts no container again.

// pod is a pod that runs on a worker.
type pod struct {
	*machine // its own network

	spec  corev1.Pod
	web   *endpoint // for the image nginx; then the fields below are not used
	log   *testhelp.Buffer
	env   []string
	user  [2]int // and its group
	ready bool   // as last reported
	*process
}

func (p *pod) path() string { return podPath(&p.spec) }

func podPath(p *corev1.Pod) string { return "/api/v1/namespaces/" + p.Namespace + "/pods/" + p.Name }

// syncPods starts the pods of the node, reports whether they are ready, and removes deleted ones.
func (w *worker) syncPods() error {
	var pods corev1.PodList
	if err := w.api.Do(http.MethodGet, "/api/v1/pods?fieldSelector=spec.nodeName="+w.name, nil, &pods); err != nil {
		return err
	}
	var errs []error
	for _, spec := range pods.Items {
		w.mu.Lock()
		p := w.running[string(spec.UID)]
		w.mu.Unlock()
		switch {
		case sleepsBeforeStop(&spec):
		case spec.DeletionTimestamp != nil:
			w.stop(string(spec.UID), syscall.SIGTERM)
			errs = append(errs, w.api.Do(http.MethodDelete, podPath(&spec)+"?gracePeriodSeconds=0", nil, nil))
		case p == nil:
			errs = append(errs, w.start(spec))
		case spec.Status.PodIP == "" || p.probe() != p.ready:
			errs = append(errs, w.reportPod(p))
		}
	}
	return errors.Join(errs...)
}

// sleepsBeforeStop reports whether a pod was deleted, and its preStop hook still sleeps.
func sleepsBeforeStop(p *corev1.Pod) bool {
	hooks := p.Spec.Containers[0].Lifecycle
	if p.DeletionTimestamp == nil || hooks == nil || hooks.PreStop == nil || hooks.PreStop.Sleep == nil {
		return false
	}
	return time.Since(p.DeletionTimestamp.Time) < time.Duration(hooks.PreStop.Sleep.Seconds-*p.DeletionGracePeriodSeconds)*time.Second
}

// start gives a pod its network and starts its container.
func (w *worker) start(spec corev1.Pod) error {
	p := &pod{spec: spec, log: &testhelp.Buffer{}}
	var command *exec.Cmd
	if spec.Spec.Containers[0].Image != "nginx" {
		var err error
		if command, err = w.container(p); err != nil {
			return fmt.Errorf("pod %s: %w", spec.Name, err)
		}
	}
	network, err := podNetwork()
	if err != nil {
		return err
	}
	w.started++
	link := fmt.Sprintf("pod%d", w.started)
	p.machine = &machine{namespace: network, name: spec.Name + " on " + w.name, addr: fmt.Sprintf("%s.%d", w.pods, w.started)}
	w.run(w.t, fmt.Sprintf("link add name %[1]s type veth peer name eth0 netns /proc/%[2]d/fd/%[3]d\naddr add %[4]s.254/32 dev %[1]s\nlink set %[1]s up\nroute add %[5]s dev %[1]s\n",
		link, os.Getpid(), p.File.Fd(), w.pods, p.addr), "ip", "-batch", "-")
	p.run(w.t, fmt.Sprintf("link set lo up\naddr add %s/32 dev eth0\nlink set eth0 up\nroute add default via %s.254 dev eth0 onlink\n", p.addr, w.pods), "ip", "-batch", "-")
	if command != nil {
		p.process = launch(w.t, p.machine, command)
	} else {
		p.web = &endpoint{t: w.t, machine: p.machine}
		if err := p.web.listen(); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running[string(spec.UID)] = p
	w.all = append(w.all, p)
	return nil
}

// podNetwork is newNamespace for a kubelet, which still works while the test cleans up.
func podNetwork() (namespace, error) {
	n, err := peers.OpenNamespace()
	return namespace(n), err
}

func (w *worker) reportPod(p *pod) error {
	ready := p.probe()
	err := w.api.Do(http.MethodPatch, p.path()+"/status", map[string]any{"status": map[string]any{
		"phase": "Running", "conditions": condition(ready), "hostIP": w.addr, "hostIPs": ipList(w.addr), "podIP": p.addr, "podIPs": ipList(p.addr),
	}}, nil)
	if err == nil {
		p.ready = ready
	}
	return err
}

// stop ends a pod with a signal.
func (w *worker) stop(uid string, signal syscall.Signal) {
	w.mu.Lock()
	p := w.running[uid]
	delete(w.running, uid)
	w.mu.Unlock()
	switch {
	case p == nil:
	case p.web != nil:
		p.web.kill()
	default:
		if pid, err := p.pid(); err == nil && syscall.Kill(pid, signal) == nil {
			select {
			case <-p.done:
			case <-time.After(time.Duration(*p.spec.Spec.TerminationGracePeriodSeconds) * time.Second):
			}
		}
		p.kill()
	}
}

// probe reports whether all probes of the pod pass.
func (p *pod) probe() bool {
	c := p.spec.Spec.Containers[0]
	dial := func(_ context.Context, network, address string) (net.Conn, error) { return p.dial(network, address) }
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		if probe == nil {
			continue
		}
		port := probe.HTTPGet.Port.IntValue()
		for _, named := range c.Ports {
			if named.Name == probe.HTTPGet.Port.StrVal && port == 0 {
				port = int(named.ContainerPort)
			}
		}
		client := http.Client{Timeout: requestLimit, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
		r, err := client.Get(fmt.Sprintf("http://%s:%d%s", p.addr, port, probe.HTTPGet.Path))
		if err != nil {
			return false
		}
		if r.Body.Close(); r.StatusCode >= http.StatusBadRequest {
			return false
		}
	}
	return true
}

// container returns the command that runs the container of a pod: as process 1, with its user, on a read-only root with its volumes.
func (w *worker) container(p *pod) (*exec.Cmd, error) {
	spec, c := p.spec.Spec, p.spec.Spec.Containers[0]
	security := spec.SecurityContext
	if len(spec.Containers)+len(spec.InitContainers) > 1 || spec.HostNetwork || len(c.EnvFrom) > 0 || security.RunAsUser == nil || security.RunAsGroup == nil ||
		slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.HostPort != 0 }) {
		return nil, errors.New("this kubelet cannot run such a pod")
	}
	image, ok := w.cluster.images.Load(c.Image)
	if !ok {
		return nil, fmt.Errorf("no registry has the image %s", c.Image)
	}
	from := image.(*containerImage)
	p.user = [2]int{int(*security.RunAsUser), int(*security.RunAsGroup)}
	p.env = append(slices.Clone(from.Env), "HOSTNAME="+p.spec.Name, "KUBERNETES_SERVICE_HOST=10.96.0.1", "KUBERNETES_SERVICE_PORT=443")
	for _, e := range c.Env {
		if f := e.ValueFrom; f != nil && (f.FieldRef == nil || f.FieldRef.FieldPath != "metadata.name") {
			return nil, fmt.Errorf("this kubelet cannot set the variable %s", e.Name)
		} else if f != nil {
			e.Value = p.spec.Name
		}
		p.env = append(p.env, e.Name+"="+e.Value)
	}
	dir, err := os.MkdirTemp(w.dir, p.spec.Name)
	if err != nil {
		return nil, err
	}
	root := filepath.Join(dir, "root")
	if out, err := exec.Command("cp", "--archive", "--link", from.root, root).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	if err := w.writeAccount(p, root); err != nil {
		return nil, err
	}
	script := fmt.Sprintf("hostname %s; cd %s; mkdir -p proc dev; touch dev/null; mount --bind . .; cd $PWD; mount -t proc proc proc; mount --bind /dev/null dev/null\n", p.spec.Name, root)
	for _, m := range c.VolumeMounts {
		v := spec.Volumes[slices.IndexFunc(spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })]
		source, err := w.volume(p, v, filepath.Join(dir, v.Name))
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		script += fmt.Sprintf("mkdir -p .%[2]s; mount --bind -o %[3]s %[1]s .%[2]s\n", source, m.MountPath, map[bool]string{true: "ro", false: "rw"}[m.ReadOnly])
	}
	if ro := c.SecurityContext.ReadOnlyRootFilesystem; ro != nil && *ro {
		script += "mount -o remount,bind,ro $PWD\n"
	}
	script += `exec "$@"`
	chroot, err := exec.LookPath("chroot")
	if err != nil {
		return nil, err
	}
	groups := strconv.Itoa(p.user[1])
	if security.FSGroup != nil {
		groups += fmt.Sprintf(",%d", *security.FSGroup)
	}
	entry, args := from.Entrypoint, from.Cmd
	if c.Command != nil {
		entry, args = c.Command, nil
	}
	if c.Args != nil {
		args = c.Args
	}
	// A process that changes its user is not killed with its parent any more. The outer namespace of processes, in which root is process 1, ends it.
	command := exec.Command("unshare", slices.Concat(
		[]string{"--pid", "--kill-child", "unshare", "--pid", "--fork", "--mount", "--uts", "sh", "-euc", script, "sh", "setpriv", "--no-new-privs", "env", "-i"}, p.env,
		[]string{chroot, fmt.Sprintf("--userspec=%d:%d", p.user[0], p.user[1]), "--groups=" + groups, root}, entry, args)...)
	command.Stdout, command.Stderr = p.log, p.log
	return command, nil
}

// pid returns the id of the container's process, which is below two processes of unshare.
func (p *pod) pid() (int, error) {
	pid := p.cmd.Process.Pid
	for range 2 {
		out, err := exec.Command("pgrep", "--parent", strconv.Itoa(pid)).Output()
		if err == nil {
			pid, err = strconv.Atoi(strings.TrimSpace(string(out)))
		}
		if err != nil {
			return 0, fmt.Errorf("pod %s does not run: %w", p.name, err)
		}
	}
	return pid, nil
}

// exec runs a command in the container, as `kubectl exec` does.
func (p *pod) exec(args ...string) (string, error) {
	pid, err := p.pid()
	if err != nil {
		return "", err
	}
	c := exec.Command("nsenter", append([]string{
		fmt.Sprint("--target=", pid), "--mount", "--uts", "--net", "--pid", "--root", "--wd", fmt.Sprint("--setuid=", p.user[0]), fmt.Sprint("--setgid=", p.user[1]),
	}, args...)...)
	c.Env = p.env
	out, err := c.CombinedOutput()
	return string(out), err
}

// writeAccount writes the files that every pod has: a token of its account, and where to ask for names.
func (w *worker) writeAccount(p *pod, root string) error {
	var token authenticationv1.TokenRequest
	var ca corev1.ConfigMap
	in := "/api/v1/namespaces/" + p.spec.Namespace
	if err := errors.Join(
		w.api.Do(http.MethodPost, in+"/serviceaccounts/"+p.spec.Spec.ServiceAccountName+"/token", map[string]any{}, &token),
		w.api.Do(http.MethodGet, in+"/configmaps/kube-root-ca.crt", nil, &ca),
	); err != nil {
		return err
	}
	const account = "var/run/secrets/kubernetes.io/serviceaccount/"
	return writeFiles(root, 0o644, map[string][]byte{
		account + "token": []byte(token.Status.Token), account + "ca.crt": []byte(ca.Data["ca.crt"]), account + "namespace": []byte(p.spec.Namespace),
		"etc/resolv.conf": fmt.Appendf(nil, "search %s.svc.cluster.local svc.cluster.local cluster.local\nnameserver %s\noptions ndots:5\n", p.spec.Namespace, w.cluster.control.addr),
	})
}

func writeFiles(dir string, mode fs.FileMode, files map[string][]byte) error {
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, content, mode), os.Chmod(path, mode)); err != nil {
			return err
		}
	}
	return nil
}

// volume returns the directory of a volume, with the owners and modes that Kubernetes gives to it. Only that of a claim is not dir.
func (w *worker) volume(p *pod, v corev1.Volume, dir string) (string, error) {
	in, mode, writable := "/api/v1/namespaces/"+p.spec.Namespace, fs.FileMode(0o777), true
	var err error
	switch {
	case v.EmptyDir != nil:
	case v.PersistentVolumeClaim != nil:
		var claim corev1.PersistentVolumeClaim
		if err := w.api.Do(http.MethodGet, in+"/persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName, nil, &claim); err != nil {
			return "", err
		}
		dir = filepath.Join(w.cluster.disks, string(claim.UID))
		if _, err := os.Stat(dir); err == nil { // an earlier pod had it
			return dir, applyFSGroup(dir, p.spec.Spec.SecurityContext.FSGroup, writable)
		}
		if claim.Spec.StorageClassName != nil { // a disk with a new file system; the default class is like local-path of k3s and kind
			mode, err = 0o755, os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700)
		}
	case v.ConfigMap != nil:
		var m corev1.ConfigMap
		writable, err = false, w.api.Do(http.MethodGet, in+"/configmaps/"+v.ConfigMap.Name, nil, &m)
		for name, text := range m.Data {
			err = errors.Join(err, writeFiles(dir, fs.FileMode(*v.ConfigMap.DefaultMode), map[string][]byte{name: []byte(text)}))
		}
	case v.Secret != nil:
		var s corev1.Secret
		writable, err = false, w.api.Do(http.MethodGet, in+"/secrets/"+v.Secret.SecretName, nil, &s)
		err = errors.Join(err, writeFiles(dir, fs.FileMode(*v.Secret.DefaultMode), s.Data))
	case v.Projected != nil && !slices.ContainsFunc(v.Projected.Sources, func(s corev1.VolumeProjection) bool { return s.Secret == nil }):
		writable = false
		for _, source := range v.Projected.Sources {
			var s corev1.Secret
			err = errors.Join(err, w.api.Do(http.MethodGet, in+"/secrets/"+source.Secret.Name, nil, &s))
			for _, item := range source.Secret.Items {
				err = errors.Join(err, writeFiles(dir, fs.FileMode(*cmp.Or(item.Mode, v.Projected.DefaultMode)), map[string][]byte{item.Path: s.Data[item.Key]}))
			}
		}
	default:
		return "", errors.New("this kubelet cannot make such a volume")
	}
	return dir, errors.Join(err, os.MkdirAll(dir, mode), os.Chmod(dir, mode), applyFSGroup(dir, p.spec.Spec.SecurityContext.FSGroup, writable))
}

// applyFSGroup gives all files to a group and adds permissions for it, as SetVolumeOwnership of the kubelet does.
func applyFSGroup(dir string, group *int64, writable bool) error {
	if group == nil {
		return nil
	}
	return filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		mode := info.Mode() | 0o440
		if writable {
			mode |= 0o660
		}
		if info.IsDir() {
			mode |= 0o110 | fs.ModeSetgid
		}
		return errors.Join(os.Chown(path, -1, int(*group)), os.Chmod(path, mode))
	})
}
