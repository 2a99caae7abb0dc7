// Preloaded library that disturbs fdatasync for the files of one disk. While the disk's directory contains a
// file named `fault`, a positive number in it is returned as the error, and 0 delays each call by 300 ms.
// Of a disk's syncs, only those of the probe and the index go through the C library.
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

// Returns the number in the nearest file `fault` above the open file, or -1.
static int fault_of(int descriptor) {
    char link[64], path[PATH_MAX + 8] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (readlink(link, path, PATH_MAX) < 0) {
        return -1;
    }
    for (char *slash = strrchr(path, '/'); slash != nullptr; slash = strrchr(path, '/')) {
        strcpy(slash, "/fault");
        FILE *file = fopen(path, "r");
        if (file != nullptr) {
            int fault = -1;
            int count = fscanf(file, "%d", &fault);
            fclose(file);
            return count == 1 ? fault : -1;
        }
        *slash = '\0';
    }
    return -1;
}

int fdatasync(int descriptor) {
    int fault = fault_of(descriptor);
    if (fault > 0) {
        errno = fault;
        return -1;
    }
    if (fault == 0) {
        usleep(300 * 1000);
    }
    return (int)syscall(SYS_fdatasync, descriptor);
}
