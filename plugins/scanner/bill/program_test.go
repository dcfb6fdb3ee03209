package bill

import (
	"debug/elf"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk/scan"
)

// Gitea from conda-forge is such a program. A script has no packages inside.
func TestProgramWithoutPackagesIsUnknown(t *testing.T) {
	for data, want := range map[string]bool{
		"\x7fELF\x02\x01\x01" + string(make([]byte, 121)): true, "#!/bin/sh\n": false,
	} {
		path := filepath.Join(t.TempDir(), "server")
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		content, err := Make(scan.KindFile, path)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.HasSuffix(content.Gap(), "the program does not list its packages"); got != want {
			t.Errorf("%q: the unread files are %q", data[:4], content.Unread)
		}
	}
}

func TestGoProgramWithoutModulesHasAStandardLibrary(t *testing.T) {
	const headers, names = 64 + 56 + 3*64, "\x00.go.buildinfo\x00"
	info := "\xff Go buildinf:\x08\x02" + string(make([]byte, 16)) + "\x08go1.25.6" + string(make([]byte, 32))
	program, err := binary.Append(nil, binary.LittleEndian, struct {
		elf.Header64
		elf.Prog64
		Sections [3]elf.Section64
	}{
		elf.Header64{
			Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Type: uint16(elf.ET_EXEC), Version: 1, Phoff: 64,
			Phentsize: 56, Phnum: 1, Shoff: 64 + 56, Shentsize: 64, Shnum: 3, Shstrndx: 2,
		},
		elf.Prog64{
			Type: uint32(elf.PT_LOAD), Flags: uint32(elf.PF_R | elf.PF_W), Off: headers, Vaddr: 4096,
			Filesz: uint64(len(info)), Memsz: uint64(len(info)),
		},
		[3]elf.Section64{
			1: {Name: 1, Type: uint32(elf.SHT_PROGBITS), Addr: 4096, Off: headers, Size: uint64(len(info))},
			2: {Type: uint32(elf.SHT_STRTAB), Off: uint64(headers + len(info)), Size: uint64(len(names))},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "server")
	if err := os.WriteFile(path, append(program, info+names...), 0o600); err != nil {
		t.Fatal(err)
	}
	content, err := Make(scan.KindFile, path)
	if err != nil || len(content.Packages) != 1 || content.Packages[0].PURL != "pkg:golang/stdlib@1.25.6" ||
		len(content.Unread) == 0 {
		t.Errorf("%+v, %v", content, err)
	}
}
