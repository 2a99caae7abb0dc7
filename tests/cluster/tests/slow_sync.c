// Preloaded library that simulates a slow disk: fdatasync takes 800 ms longer while the file
// $SLOW_SYNC_SWITCH exists.
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int descriptor) {
    const char *path = getenv("SLOW_SYNC_SWITCH");
    if (path != nullptr && access(path, F_OK) == 0) {
        usleep(800 * 1000);
    }
    return (int)syscall(SYS_fdatasync, descriptor);
}
