// Keeps the statics of conda-forge's RocksDB alive at exit, as -fno-c++-static-destructors does in .ci/rocksdb.
// Destroying them would abort a process in which a thread is still closing a database.
//
// C++ registers each destructor with this function, and the definition in a program precedes that of glibc. It
// also disables atexit(3), which Cairn does not use.

int __cxa_atexit(void (*destructor)(void *), void *object, void *library) {
    (void)destructor;
    (void)object;
    (void)library;
    return 0;
}
