package client

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// Who may not use the service gets the node that he runs in this folder, whether or not the configuration says where the service is.
func TestOwnNodeBesideAService(t *testing.T) {
	testhelp.Root(t, "only root can run a service that others may not use")
	const ordinary = 12345
	service := filepath.Join(t.TempDir(), "service")
	nodeAt(t, service)
	t.Chdir(t.TempDir())
	nodeAt(t, localData)
	if err := errors.Join(os.Chown(".", ordinary, ordinary), os.Chown(localData, ordinary, ordinary), os.Chown(filepath.Join(localData, "api.sock"), ordinary, ordinary)); err != nil {
		t.Fatal(err)
	}
	o := Options{ServiceDir: service, Getenv: func(string) string { return "" }}
	asked := func() (dir Directory, err error) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			runtime.LockOSThread() // and ends with this goroutine: the user is the thread's
			if _, _, e := syscall.RawSyscall(syscall.SYS_SETRESUID, ordinary, ordinary, ordinary); e != 0 {
				err = e
				return
			}
			dir, err = o.DataDirectory()
		}()
		<-done
		return dir, err
	}
	if dir, err := asked(); dir.Path != localData || dir.Doubt != "" || err != nil {
		t.Errorf("without a configuration: %+v, %v", dir, err)
	}
	if err := errors.Join(os.WriteFile(localConfig, []byte("node: {data_dir: "+service+"}\n"), 0o644), os.Chown(localConfig, ordinary, ordinary)); err != nil {
		t.Fatal(err)
	}
	if dir, err := asked(); dir.Path != localData || dir.Doubt != "" || err != nil {
		t.Errorf("beside its configuration: %+v, %v", dir, err)
	}
	if dir, err := o.DataDirectory(); dir.Path != service || err != nil { // root, who may use it; the folder's owner is a stranger to him
		t.Errorf("root: %+v, %v", dir, err)
	}
	if err := os.RemoveAll(localData); err != nil {
		t.Fatal(err)
	}
	if dir, err := asked(); dir.Path != service || err != nil {
		t.Errorf("without a node of his own: %+v, %v", dir, err)
	}
}
