package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// concealIn is the program of TestConcealedFiles in its sandbox.
func concealIn(dir string) {
	err := errors.Join(ConcealAll([]string{dir + "/link", dir + "/data/licence"}),
		Conceal(dir+"/app/wal", []string{dir + "/app/wal/kept"}), Conceal(dir+"/app/rows", nil), Conceal("/usr", nil))
	fmt.Println(err)
}

func TestConcealedFiles(t *testing.T) {
	s := create(t)
	dir := onDisk(t)
	own, err := os.Executable()
	must(t, err)
	must(t, exec.Command("sh", "-ec", `cd $0; cp $1 test; mkdir -p app/wal data; ln -s app link
		for f in app/program app/rows app/wal/segment app/wal/kept data/rows data/licence; do echo text >$f; done`,
		dir, own).Run())

	list := "cd " + dir + "; find link/ data -type f -size +0 | sort"
	got := output(t, s, Command{Args: shell(dir + "/test conceal " + dir + "; test -d /var/lib; " + list)})
	if got != "<nil>\ndata/licence\nlink/program\nlink/wal/kept\n" {
		t.Errorf("the sandbox sees:\n%s", got)
	}

	onMachine, err := exec.Command("sh", "-ec", list).Output()
	if err != nil || len(strings.Fields(string(onMachine))) != 6 {
		t.Errorf("the machine has:\n%s%v", onMachine, err)
	}
	if !errors.Is(Conceal(dir, nil), errOutside) {
		t.Error("a directory of the machine was concealed")
	}
}
