// Preloaded library that sets the wall clock of a process 30 days ahead while the directory $FAST_CLOCK_SWITCH
// has a file that is named after the id of the process.
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = (int)syscall(SYS_clock_gettime, clock, time);
    const char *directory = clock == CLOCK_REALTIME ? getenv("FAST_CLOCK_SWITCH") : nullptr;
    if (result == 0 && directory != nullptr) {
        char path[PATH_MAX];
        snprintf(path, sizeof path, "%s/%d", directory, getpid());
        if (access(path, F_OK) == 0) {
            time->tv_sec += 30 * 24 * 60 * 60;
        }
    }
    return result;
}
