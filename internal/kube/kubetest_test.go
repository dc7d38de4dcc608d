package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/rota-dns/rota/internal/kube/kubetest"
	"github.com/rota-dns/rota/internal/testutil/peers"
)

// The fake API server answers as the real one does.
func fakeWithAPIServer(t *testing.T, k *peers.KubernetesAPI) {
	client, err := Connect(k.Admin())
	if err != nil {
		t.Fatal(err)
	}
	ask := func(c API, remove func(group, resource string)) [][]string {
		return [][]string{
			transcript(t, c.ConfigMaps("default"), &corev1.ConfigMap{}, func() { remove("/api", "configmaps") }),
			transcript(t, c.Leases("default"), &coordinationv1.Lease{}, func() { remove("/apis/coordination.k8s.io", "leases") }),
		}
	}
	want := ask(client, func(group, resource string) {
		k.Do(http.MethodDelete, group+"/v1/namespaces/default/"+resource+"/compared", nil, nil)
	})
	fake := kubetest.NewServer()
	got := ask(fake.Client(), func(_, resource string) { fake.Delete(resource, "default", "compared") })
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-real +fake:\n%s", diff)
	}
}

// transcript sends requests for an object with the name "compared", and describes the answers.
func transcript[T kubetest.Object, L metav1.ListInterface](t *testing.T, all Objects[T, L], blank T, remove func()) (out []string) {
	t.Helper()
	const name = "compared"
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	versions := map[string]int{} // numbered as they appear
	note := func(o T, err error) T {
		if status, ok := errors.AsType[*apierrors.StatusError](err); ok {
			out = append(out, fmt.Sprintf("%d: status %d, conflict %t", len(out), status.Status().Code, apierrors.IsConflict(err)))
			return o
		}
		if v := o.GetResourceVersion(); versions[v] == 0 {
			versions[v] = len(versions) + 1
		}
		out = append(out, fmt.Sprintf("%d: %v, version %d, error %v", len(out), o.GetLabels(), versions[o.GetResourceVersion()], err))
		return o
	}
	labelled := func(o T, step string) T {
		o = o.DeepCopyObject().(T)
		o.SetName(name)
		o.SetLabels(map[string]string{"step": step})
		return o
	}
	create := func(o T, step string) T { return note(all.Create(ctx, labelled(o, step), metav1.CreateOptions{})) }
	update := func(o T, step string) T { return note(all.Update(ctx, labelled(o, step), metav1.UpdateOptions{})) }
	patch := func(o T, step string, dryRun ...string) {
		text := fmt.Appendf(nil, `{"metadata": {"resourceVersion": %q, "labels": {"step": %q}}}`, o.GetResourceVersion(), step)
		note(all.Patch(ctx, name, types.MergePatchType, text, metav1.PatchOptions{DryRun: dryRun}))
	}
	list, err := all.List(ctx, metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	blank.SetName("not-watched")
	note(all.Create(ctx, blank, metav1.CreateOptions{}))
	note(all.Get(ctx, name, metav1.GetOptions{}))
	first := create(blank, "first")
	create(blank, "exists")
	second := update(first, "second")
	update(second, "second")
	update(first, "stale")
	patch(first, "stale")
	patch(second, "dry", metav1.DryRunAll)
	patch(second, "patched")
	update(blank, "no-version")
	remove()
	update(second, "deleted")
	patch(second, "deleted")
	create(second, "with-version")
	update(blank, "deleted-and-no-version")
	create(blank, "again")
	update(second, "other-uid")
	update(note(all.Get(ctx, name, metav1.GetOptions{})), "last")
	for _, from := range []string{list.GetResourceVersion(), second.GetResourceVersion()} {
		w, err := all.Watch(ctx, metav1.ListOptions{ResourceVersion: from, FieldSelector: "metadata.name=" + name})
		if err != nil {
			t.Fatal(err)
		}
		for e := range w.ResultChan() {
			out = append(out, string(e.Type))
			if o, ok := e.Object.(T); !ok || note(o, nil).GetLabels()["step"] == "last" {
				break
			}
		}
		w.Stop()
	}
	return out
}

func TestFakeClientCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := kubetest.NewServer()
		c := s.Client()
		list := func(c API) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := c.Nodes().List(ctx, metav1.ListOptions{})
			return err
		}
		w, err := c.Nodes().Watch(t.Context(), metav1.ListOptions{ResourceVersion: "1"})
		if err != nil {
			t.Fatal(err)
		}
		c.SetConnection(kubetest.Silent)
		s.Put(n1)
		if err, other := list(c), list(s.Client()); !errors.Is(err, context.DeadlineExceeded) || other != nil {
			t.Errorf("silent: %v; another client: %v", err, other)
		}
		begun := time.Now()
		time.AfterFunc(time.Hour, func() { c.SetConnection(kubetest.Connected) })
		if e := <-w.ResultChan(); e.Type != watch.Added || time.Since(begun) != time.Hour {
			t.Errorf("%q after %v", e.Type, time.Since(begun))
		}
		c.SetConnection(kubetest.Refused)
		if err := list(c); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("refused: %v", err)
		}
		c.SetConnection(kubetest.Connected)
		if e, open := <-w.ResultChan(); open {
			t.Errorf("the watch goes on with %v", e)
		}
	})
}
