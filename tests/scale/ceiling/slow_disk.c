// `slow_disk MICROSECONDS COUNTERS COMMAND...` executes a storage node that has one disk, and slows that disk down.
//
// The disk serves one read or sync at a time, and each takes MICROSECONDS, whatever its size. Only the tables of the
// index count as cached. A filter of seccomp suspends those system calls, and a child process lets them continue when
// they are due, so no byte is copied. The file COUNTERS has the number of reads, as an integer of 64 bits.
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define SUSPEND(number) \
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, number, 0, 1), BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF)

// More than a process has threads.
enum { CALLS_MAX = 1 << 16 };

static const int64_t SECOND = 1000000000;

// Ring of the suspended calls. The counters only grow.
static struct {
    uint64_t id;
    int64_t due;
} calls[CALLS_MAX];
static uint64_t arrived, released;

static int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

// Returns the descriptor on which the suspended calls of this process and its children arrive.
static int install_filter(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        SUSPEND(SYS_pread64),
        SUSPEND(SYS_preadv),
        SUSPEND(SYS_preadv2),
        SUSPEND(SYS_fdatasync),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    // Without the second flag, some kernels turn on mitigations that slow the whole process down.
    int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    int listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
    if (listener < 0) {
        err(1, "install the filter");
    }
    return listener;
}

// Lets a call continue, or fails it with `error`. The caller may have ended meanwhile.
static void respond(int listener, uint64_t id, int error) {
    struct seccomp_notif_resp response = {.id = id, .error = -error};
    response.flags = error ? 0 : SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

static bool is_cached(const struct seccomp_notif *call) {
    char link[64], path[PATH_MAX];
    snprintf(link, sizeof link, "/proc/%u/fd/%d", call->pid, (int)call->data.args[0]);
    ssize_t len = readlink(link, path, sizeof path);
    return len >= 4 && memcmp(path + len - 4, ".sst", 4) == 0;
}

static void serve(int listener, int64_t duration, int counters) {
    int64_t busy_until = 0, reads = 0;
    for (;;) {
        while (released < arrived && calls[released % CALLS_MAX].due <= now()) {
            respond(listener, calls[released++ % CALLS_MAX].id, 0);
        }
        int64_t wait = released < arrived ? calls[released % CALLS_MAX].due - now() : SECOND;
        wait = wait < 0 ? 0 : wait;
        struct pollfd input = {.fd = listener, .events = POLLIN};
        struct seccomp_notif call = {0};
        if (ppoll(&input, 1, &(struct timespec){wait / SECOND, wait % SECOND}, nullptr) <= 0 ||
            ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) < 0) {
            continue;
        }
        if (is_cached(&call)) {
            respond(listener, call.id, 0);
        } else if (call.data.nr == SYS_preadv2 && (call.data.args[5] & RWF_NOWAIT)) {
            respond(listener, call.id, EAGAIN);
        } else {
            busy_until = (busy_until > now() ? busy_until : now()) + duration;
            calls[arrived % CALLS_MAX].id = call.id;
            calls[arrived++ % CALLS_MAX].due = busy_until;
            reads += call.data.nr != SYS_fdatasync;
            if (pwrite(counters, &reads, sizeof reads, 0) < 0) {
                err(1, "count a read");
            }
        }
    }
}

int main(int count, char **arguments) {
    if (count < 4) {
        errx(2, "usage: slow_disk MICROSECONDS COUNTERS COMMAND...");
    }
    int listener = install_filter();
    pid_t child = fork();
    if (child < 0) {
        err(1, "start the disk's process");
    }
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        // A disk does not wait for the processor.
        setpriority(PRIO_PROCESS, 0, -15);
        serve(listener, atol(arguments[1]) * 1000, creat(arguments[2], 0600));
    }
    close(listener);
    execv(arguments[3], arguments + 3);
    err(1, "execute %s", arguments[3]);
}
