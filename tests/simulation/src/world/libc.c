// Replaces the functions of the C library through which libraries would make two runs differ. They change only in a
// process that has CAIRN_SIM_SEED in its environment.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <sched.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const char *seed;
// False on RocksDB's background threads, which must neither draw from the seed nor see time stand still.
static __thread int is_simulation_thread;
static uint64_t random_state;
static struct timespec start;
static const struct timespec date = {.tv_sec = 1700000000};
static int (*system_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void read_seed(void) {
    system_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    system_clock_gettime(CLOCK_MONOTONIC, &start);
    seed = getenv("CAIRN_SIM_SEED");
    is_simulation_thread = seed != nullptr;
    random_state = seed ? strtoull(seed, nullptr, 10) : 0;
}

// Seeds ids, keys, hash maps, `select!` and openraft's timeouts. The generator is SplitMix64.
ssize_t getrandom(void *buffer, size_t len, unsigned flags) {
    if (!is_simulation_thread) return syscall(SYS_getrandom, buffer, len, flags);
    for (size_t at = 0; at < len; at += 8) {
        uint64_t bits = random_state += 0x9e3779b97f4a7c15;
        bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9;
        bits = (bits ^ bits >> 27) * 0x94d049bb133111eb;
        bits ^= bits >> 31;
        memcpy((char *)buffer + at, &bits, len - at < 8 ? len - at : 8);
    }
    return len;
}

// Stops `std::time::Instant`, by which the HTTP/2 library forgets cancelled streams. Also stops `SystemTime`, because
// each new value of the header `Date` makes a response longer, and can add a packet.
int clock_gettime(clockid_t clock, struct timespec *time) {
    if (is_simulation_thread && clock == CLOCK_MONOTONIC) {
        *time = start;
        return 0;
    }
    if (is_simulation_thread && clock == CLOCK_REALTIME) {
        *time = date;
        return 0;
    }
    return system_clock_gettime ? system_clock_gettime(clock, time) : syscall(SYS_clock_gettime, clock, time);
}

// Reports one core, so that thread pools have the same size on every machine.
int sched_getaffinity(pid_t process, size_t len, cpu_set_t *cores) {
    CPU_ZERO_S(len, cores);
    if (!seed) return syscall(SYS_sched_getaffinity, process, len, cores) < 0 ? -1 : 0;
    CPU_SET_S(0, len, cores);
    return 0;
}

// Records the synced length of a write-ahead log for `databases.rs`, as the length of a file in the working directory.
// That file is named after the log's path, with `_` for `/`.
static int record_sync(int file) {
    char link[32], path[PATH_MAX] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t len = readlink(link, path, sizeof path - 1);
    if (len < 4 || strcmp(path + len - 4, ".log") != 0) return 0;
    for (char *slash = path; (slash = strchr(slash, '/'));) *slash = '_';
    struct stat status;
    int record = open(path, O_WRONLY | O_CREAT, 0600);
    if (record < 0 || fstat(file, &status) != 0 || ftruncate(record, status.st_size) != 0) abort();
    return close(record);
}

int fsync(int file) { return seed ? record_sync(file) : syscall(SYS_fsync, file); }

int fdatasync(int file) { return seed ? record_sync(file) : syscall(SYS_fdatasync, file); }
