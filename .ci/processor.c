// Refuses processors below x86-64-v2, for which .ci/rocksdb compiles. A check in `main` would be too late:
// RocksDB's static initializers already end the process with an illegal instruction.

#ifdef __x86_64__
#include <cpuid.h>
#include <stdio.h>
#include <stdlib.h>

// 101 is the earliest priority that programs may use.
__attribute__((constructor(101))) static void check_processor(void) {
    const unsigned required = bit_SSE3 | bit_SSSE3 | bit_SSE4_1 | bit_SSE4_2 | bit_POPCNT | bit_CMPXCHG16B;
    unsigned eax, ebx, ecx, edx;
    if (__get_cpuid(1, &eax, &ebx, &ecx, &edx) && (ecx & required) == required) {
        return;
    }
    fputs("cairn: this processor is too old: cairn needs x86-64-v2 (Intel Nehalem 2008, AMD Bulldozer 2011, or "
          "later); in a virtual machine, select the CPU type `host`\n",
          stderr);
    _Exit(1);
}
#endif
