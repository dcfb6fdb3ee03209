package agent

import (
	"strings"
	"testing"
)

// kernelPanic is the console of a guest whose first process has ended.
const kernelPanic = `sh: can't open '/run/instar/seed/run': No such file or directory
[    7.074192] Kernel panic - not syncing: Attempted to kill init! exitcode=0x00000200
[    7.076115] CPU: 0 PID: 1 Comm: sh Not tainted 6.1.0-48-cloud-amd64 #1  Debian 6.1.172-1
[    7.077175] Hardware name: QEMU Standard PC (i440FX + PIIX, 1996), BIOS 1.16.2-debian-1.16.2-1 04
[    7.078672] Call Trace:
[    7.080131]  <TASK>
[    7.080719]  dump_stack_lvl+0x44/0x5c
[    7.081802]  panic+0x118/0x2f4
[    7.082921]  do_exit.cold+0x15/0x15
[    7.083933]  do_group_exit+0x2d/0x80
[    7.084485]  __x64_sys_exit_group+0x14/0x20
[    7.085149]  do_syscall_64+0x55/0x80
[    7.086936]  entry_SYSCALL_64_after_hwframe+0x6e/0xd8
[    7.087435] RIP: 0033:0x461189
[    7.088023] Code: 00 49 c7 c0 e0 ff ff ff be e7 00 00 00 ba 3c 00 00 00 eb 12 0f 1f 44 00 00 89 d
[    7.088719] RSP: 002b:00007ffe157e4928 EFLAGS: 00000202 ORIG_RAX: 00000000000000e7
[    7.090126] RAX: ffffffffffffffda RBX: 00007ffe157e5f00 RCX: 0000000000461189
[    7.091068] RDX: 000000000000003c RSI: 00000000000000e7 RDI: 0000000000000002
[    7.092470] RBP: 0000000000000001 R08: ffffffffffffffe0 R09: 00000000000000bc
[    7.095261] R10: 00000000ffffffff R11: 0000000000000202 R12: 00007ffe157e4d68
[    7.096298] R13: 0000000000000001 R14: 0000000000000000 R15: 0000000000000002
[    7.098078]  </TASK>
[    7.099156] Kernel Offset: 0x30600000 from 0xffffffff81000000`

func TestKernelDumpDoesNotHideTheCause(t *testing.T) {
	t.Parallel()
	got := lastOf(strings.Split(kernelPanic, "\n"), lastLinesMax)
	if len(got) != 5 || !strings.HasPrefix(got[0], "sh: can't open") || !strings.Contains(got[1], "Kernel panic") {
		t.Errorf("the last lines are:\n%s", strings.Join(got, "\n"))
	}
}
