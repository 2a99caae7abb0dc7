// Preloaded library that records which task a thread runs, and which locks it holds, whenever it gets SIGPROF.
//
// A sample is one line in the file $SAMPLER_OUTPUT, with tabs between its fields:
//
// - the monotonic clock, the process, the thread, and the thread's CPU time since its last sample, in nanoseconds;
// - the words of tokio's context of the thread, one of which is the id of the running task;
// - the call stack, innermost first, as offsets in the executable;
// - for each lock that the thread holds, its address and the name of its type.
//
// $SAMPLER_CONTEXT and $SAMPLER_LOCKS give the offset and the size of two thread-local variables of the executable.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <link.h>
#include <linux/perf_event.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define THREAD_LOCAL static __thread __attribute__((tls_model("initial-exec")))

enum { FRAMES_MAX = 400, NAME_LEN_MAX = 200, MUTEXES = 31 };

// The low bits of the first word of Rust's RwLock while a writer has it. That word of a free Mutex is 0.
static const uint32_t WRITE_LOCKED = (1u << 30) - 1;

// Entry of the table in crates/runtime/src/locks/holder.rs.
struct taken_lock {
    const void *lock, *holder;
    const char *name;
    size_t name_len;
};

// Thread-local variable of the executable. Its distance from `last_cpu_time` is the same in all threads.
struct variable {
    intptr_t distance;
    size_t size;
};

struct line {
    size_t len;
    char text[8192];
};

static int output;
static uintptr_t load_address, thread_locals;
static struct variable context, taken_locks;
THREAD_LOCAL uint64_t last_cpu_time;
// Mutexes of the C library that the thread has taken lately, by a hash of their address. RocksDB uses them.
THREAD_LOCAL pthread_mutex_t *taken_mutexes[MUTEXES];

int pthread_mutex_lock(pthread_mutex_t *mutex) {
    static int (*next)(pthread_mutex_t *);
    if (next == nullptr) {
        next = dlsym(RTLD_NEXT, "pthread_mutex_lock");
    }
    taken_mutexes[(uintptr_t)mutex % MUTEXES] = mutex;
    return next(mutex);
}

static uint64_t nanoseconds(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return time.tv_sec * 1000000000ull + time.tv_nsec;
}

// Appends to a line. A byte is always left for the line break.
static void append(struct line *line, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    size_t room = sizeof line->text - line->len;
    size_t len = vsnprintf(line->text + line->len, room, format, arguments);
    line->len += len < room ? len : room - 1;
    va_end(arguments);
}

// Copies memory that may have been unmapped.
static bool peek(const void *address, void *copy, size_t len) {
    struct iovec from = {(void *)address, len}, to = {copy, len};
    return address != nullptr && process_vm_readv(getpid(), &to, 1, &from, 1, 0) == (ssize_t)len;
}

static const void *address_of(struct variable variable) {
    return (const void *)((intptr_t)&last_cpu_time + variable.distance);
}

static void append_held_locks(struct line *line) {
    const struct taken_lock *table = address_of(taken_locks);
    for (const struct taken_lock *entry = table; entry < table + taken_locks.size / sizeof *table; entry++) {
        uint32_t state;
        const void *holder;
        if (!peek(entry->lock, &state, sizeof state) || state == 0) {
            continue;
        }
        if (!peek(entry->holder, &holder, sizeof holder) || holder != table || entry->name == nullptr) {
            continue;
        }
        char name[NAME_LEN_MAX + 1] = {0};
        memcpy(name, entry->name, entry->name_len < NAME_LEN_MAX ? entry->name_len : NAME_LEN_MAX);
        if (strstr(name, "::rwlock::") == nullptr || (state & WRITE_LOCKED) == WRITE_LOCKED) {
            append(line, "\t%lx %s", (uintptr_t)entry->lock, name);
        }
    }
    for (int index = 0; index < MUTEXES; index++) {
        pthread_mutex_t mutex;
        if (peek(taken_mutexes[index], &mutex, sizeof mutex) && mutex.__data.__lock != 0 &&
            mutex.__data.__owner == gettid()) {
            append(line, "\t%lx pthread_mutex_t", (uintptr_t)taken_mutexes[index]);
        }
    }
}

static void take_sample(int number) {
    (void)number;
    uint64_t cpu_time = nanoseconds(CLOCK_THREAD_CPUTIME_ID) - last_cpu_time;
    int interrupted_errno = errno;
    struct line line;
    line.len = 0;
    append(&line, "%lu %d %d %lu\t", nanoseconds(CLOCK_MONOTONIC), getpid(), gettid(), cpu_time);
    const uint64_t *words = address_of(context);
    for (size_t index = 0; index < context.size / sizeof *words; index++) {
        append(&line, "%lx ", words[index]);
    }
    append(&line, "\t");
    void *frames[FRAMES_MAX];
    int depth = backtrace(frames, FRAMES_MAX);
    for (int index = 0; index < depth; index++) {
        append(&line, "%lx ", (uintptr_t)frames[index] - load_address);
    }
    append_held_locks(&line);
    line.text[line.len++] = '\n';
    if (write(output, line.text, line.len) < 0) {
        abort();
    }
    errno = interrupted_errno;
    // The time of this function is part of no sample.
    last_cpu_time = nanoseconds(CLOCK_THREAD_CPUTIME_ID);
}

// The first object of a process is its executable.
static int note_executable(struct dl_phdr_info *object, size_t size, void *unused) {
    (void)size, (void)unused;
    load_address = object->dlpi_addr;
    thread_locals = (uintptr_t)object->dlpi_tls_data;
    return 1;
}

static struct variable find_variable(const char *name) {
    size_t offset = 0, size = 0;
    sscanf(getenv(name), "%zu %zu", &offset, &size);
    return (struct variable){thread_locals + offset - (uintptr_t)&last_cpu_time, size};
}

__attribute__((constructor)) static void install(void) {
    const char *path = getenv("SAMPLER_OUTPUT");
    if (path == nullptr) {
        return;
    }
    output = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
    dl_iterate_phdr(note_executable, nullptr);
    context = find_variable("SAMPLER_CONTEXT");
    taken_locks = find_variable("SAMPLER_LOCKS");
    // The first call loads the unwinder, which a signal handler must not do.
    void *frame;
    backtrace(&frame, 1);
    sigaction(SIGPROF, &(struct sigaction){.sa_handler = take_sample, .sa_flags = SA_RESTART}, nullptr);
}

// Called by the measuring process: sends SIGPROF to a thread after each `period` nanoseconds of its CPU time, until the
// returned descriptor is closed. Returns -1 after an error. The timers of POSIX would only fire at the kernel's ticks.
int interrupt_thread(pid_t thread, int period) {
    struct perf_event_attr timer = {
        .size = sizeof timer,
        .type = PERF_TYPE_SOFTWARE,
        .config = PERF_COUNT_SW_TASK_CLOCK,
        .sample_period = period,
    };
    int event = syscall(SYS_perf_event_open, &timer, thread, -1, -1, PERF_FLAG_FD_CLOEXEC);
    if (event >= 0) {
        fcntl(event, F_SETOWN_EX, &(struct f_owner_ex){F_OWNER_TID, thread});
        fcntl(event, F_SETSIG, SIGPROF);
        fcntl(event, F_SETFL, O_ASYNC);
    }
    return event;
}
