/* Counts the process's open descriptors, on Linux. They show whether closed nodes are gone. */
#ifndef DTT_TEST_DESCRIPTORS_H
#define DTT_TEST_DESCRIPTORS_H

#include "test.h"
#include <dirent.h>

static inline int descriptors(void) {
    int count = 0;
    DIR *folder = opendir("/proc/self/fd");
    while (folder != NULL && readdir(folder) != NULL) count++;
    if (folder != NULL) closedir(folder);
    return count;
}

#endif
