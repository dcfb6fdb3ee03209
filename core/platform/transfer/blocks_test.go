package transfer_test

import (
	"os"
	"testing"

	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
)

func TestPullReceivesOnlyChangedBlocksOfLargeFiles(t *testing.T) {
	p, content := newPair(t), noise(3<<20+17)
	tree := volumedirtest.Tree{T: t, Dir: p.from}
	for _, name := range []string{"changed", "grown", "shrunk", "renamed"} {
		tree.Write(name, content)
	}
	mark, err := transfer.PullAhead(t.Context(), p.dial, p.to, volumedir.Mark{}, nil)
	must(t, err)

	tree.Write("changed", content[:1<<20-2]+"edge"+content[1<<20+2:])
	tree.Write("grown", content+noise(20_000))
	tree.Write("shrunk", content[:2<<20+1])
	must(t, os.Rename(tree.Path("renamed"), tree.Path("recycled")))

	p.pullExactly(t, mark)
	if p.received > 100_000 {
		t.Errorf("it has received %d bytes for six blocks", p.received)
	}
}

// One hole must not leave a table to rsync's search. That it follows the rename shows that the file goes in blocks.
func TestPullSendsLargeFilesWithHolesInBlocks(t *testing.T) {
	p, content := newPair(t), noise(3<<20)
	tree := volumedirtest.Tree{T: t, Dir: p.from}
	tree.Write("table", content)
	must(t, os.Truncate(tree.Path("table"), 8<<20))
	mark, err := transfer.PullAhead(t.Context(), p.dial, p.to, volumedir.Mark{}, nil)
	must(t, err)

	must(t, os.Truncate(tree.Path("table"), 2<<20+5))
	must(t, os.Truncate(tree.Path("table"), 9<<20+1))
	must(t, os.Rename(tree.Path("table"), tree.Path("renamed")))
	p.pullExactly(t, mark)

	uses, err := volumedir.Size(p.to)
	must(t, err)
	if p.received > 100_000 || uses >= 3<<20 {
		t.Errorf("it has received %d bytes for one block, and uses %d for 2 MiB", p.received, uses)
	}
}
