/* This library supplies what Go's standard library needs and Wine 8 lacks. Every Go program for Windows loads it at its start. */
#include <windows.h>
#include <ntsecapi.h>
#include <string.h>

__declspec(dllexport) BOOL WINAPI ProcessPrng(PBYTE data, SIZE_T size) { return RtlGenRandom(data, size); }

/*
 * os.RemoveAll first tries a newer way to delete a file. An older Windows answers that it does not know that way, and Go then uses
 * the older one. Wine answers "not implemented", and Go gives up. So this function changes that answer.
 */
#define FILE_DISPOSITION_INFORMATION_EX_CLASS 64
#define NOT_IMPLEMENTED ((NTSTATUS)0xC0000002)
#define INVALID_INFO_CLASS ((NTSTATUS)0xC0000003)

static NTSTATUS (WINAPI *original)(HANDLE, void *, void *, ULONG, int);

static NTSTATUS WINAPI set_information_file(HANDLE file, void *io, void *info, ULONG size, int class)
{
	NTSTATUS status = original(file, io, info, size, class);
	return class == FILE_DISPOSITION_INFORMATION_EX_CLASS && status == NOT_IMPLEMENTED ? INVALID_INFO_CLASS : status;
}

/* Go looks NtSetInformationFile up in the export table of ntdll. That table holds offsets of 32 bits, so the test links us just above ntdll. */
BOOL WINAPI DllMain(HINSTANCE self, DWORD reason, void *reserved)
{
	char *base = (char *)GetModuleHandleA("ntdll.dll");
	ULONG_PTR offset = (char *)set_information_file - base;
	if (reason != DLL_PROCESS_ATTACH || offset > MAXDWORD)
		return TRUE;

	IMAGE_NT_HEADERS *headers = (void *)(base + ((IMAGE_DOS_HEADER *)base)->e_lfanew);
	IMAGE_EXPORT_DIRECTORY *exports = (void *)(base + headers->OptionalHeader.DataDirectory[IMAGE_DIRECTORY_ENTRY_EXPORT].VirtualAddress);
	DWORD *names = (void *)(base + exports->AddressOfNames), *functions = (void *)(base + exports->AddressOfFunctions);
	WORD *ordinals = (void *)(base + exports->AddressOfNameOrdinals);
	for (DWORD i = 0; i < exports->NumberOfNames; i++) {
		DWORD *entry = &functions[ordinals[i]], protection;
		if (strcmp(base + names[i], "NtSetInformationFile") == 0 && VirtualProtect(entry, sizeof *entry, PAGE_READWRITE, &protection)) {
			original = (void *)(base + *entry);
			*entry = offset;
			VirtualProtect(entry, sizeof *entry, protection, &protection);
		}
	}
	return TRUE;
}
