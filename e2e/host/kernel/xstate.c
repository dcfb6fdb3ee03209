// A library that is preloaded into User-Mode Linux 6.12, so that it also runs on a processor with AMX.
//
// That kernel keeps only the first part of a process's floating-point state, up to AVX-512. The real kernel takes the
// state back only as a whole, so every process would die at its start: "ptrace set fp regs failed, errno = 14".
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/uio.h>

static long (*real_ptrace)(int request, int pid, void *address, void *data);

__attribute__((constructor)) static void find_ptrace(void) { real_ptrace = dlsym(RTLD_NEXT, "ptrace"); }

// Pads the state with zeros. No process of a guest may use AMX, so nothing is lost.
long ptrace(int request, int pid, void *address, void *data) {
	// The real kernel reads only what it needs of this. The caller has one thread, and a small stack.
	static char whole[1 << 16];

	if (request != PTRACE_SETREGSET || address != (void *)NT_X86_XSTATE)
		return real_ptrace(request, pid, address, data);

	const struct iovec *part = data;
	memcpy(whole, part->iov_base, part->iov_len);
	return real_ptrace(request, pid, address, &(struct iovec){whole, sizeof whole});
}
