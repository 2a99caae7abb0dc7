// Symbols that glibc 2.28 lacks, but that RocksDB and mimalloc use when they are compiled with newer headers.
// This file is compiled with the headers of 2.28. Its symbols are hidden, so a newer glibc still uses its own.

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#pragma GCC visibility push(hidden)

// Since 2.30.
pid_t gettid(void) { return syscall(SYS_gettid); }

// Since 2.32. Zero is always correct: C++ then counts references atomically.
char __libc_single_threaded = 0;

// Since 2.38. The originals also accept binary numbers such as 0b101, which RocksDB does not write.
#define FORWARD(type, name) \
    type __isoc23_##name(const char *text, char **end, int base) { return name(text, end, base); }
FORWARD(long, strtol)
FORWARD(long long, strtoll)
FORWARD(unsigned long, strtoul)
FORWARD(unsigned long long, strtoull)

int __isoc23_sscanf(const char *text, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int count = vsscanf(text, format, arguments);
    va_end(arguments);
    return count;
}
